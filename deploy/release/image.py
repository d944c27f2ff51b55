"""The container image: the program, the libraries that it names, and their licenses."""
import hashlib
import json
import platform
import tarfile
from pathlib import Path

import binary
import packages
import tree
from project import ROOT, SUMMARY, Failure, run
from sbom import Component


def build(release, target, files, work, output):
    """Writes the image, and returns the system packages that it has files of."""
    libraries = closure(files["bin/rapidmq"], target)
    owners = sorted({owner(path, target) for path in libraries.values()})
    root = libraries | {f"usr/{name}": files[name] for name in ("bin/rapidmq", packages.LICENSE, packages.NOTICES)}
    root |= {f"usr/share/licenses/{name}/copyright": Path(f"/usr/share/doc/{name}/copyright") for name in owners}
    context = tree.write(work / "image", tree.below("root", root), release.epoch)
    for name, mode in (("root/tmp", 0o1777), ("root/var/lib", 0o755), ("volume/rapidmq", 0o770)):
        (context / name).mkdir(parents=True)
        (context / name).chmod(mode)
    labels = {"title": "RapidMQ", "description": SUMMARY, "version": release.version, "revision": release.commit, "licenses": "Apache-2.0"}
    # The OCI format has no field for a health check.
    run("buildah", "--root", work / "storage", "--runroot", work / "run", "--storage-driver=vfs", "build", "--format=docker",
        "--isolation=chroot", "--layers=false", "--identity-label=false", f"--timestamp={release.epoch}",
        f"--platform=linux/{target.architecture}", *(f"--label=org.opencontainers.image.{name}={value}" for name, value in labels.items()),
        "--file", ROOT / "deploy/container/Containerfile", "--tag", f"docker-archive:{work}/image.tar", context)
    # It is not compressed, because the skopeo of Debian 12 cannot read it then.
    (output / f"{release.stem(target)}.image.tar").write_bytes(tree.archive(normalized(work / "image.tar", release), release.epoch))
    return [component(name, target) for name in owners]


def library_folder(target):
    folder = Path(f"/lib/{target.cpu}-linux-gnu")
    if not (folder / "libc.so.6").exists():
        name = target.architecture
        raise Failure(f"the image for {name} cannot be made", f"it takes its C library from {folder}, and there is none",
                      f"sudo dpkg --add-architecture {name} && sudo apt-get update && sudo apt-get install libc6:{name}")
    return folder


def closure(program, target):
    """The loader and all libraries that it loads, as {name in the image: file on this machine}."""
    folder, loader = library_folder(target), Path(binary.interpreter(program))
    found, waiting = {str(loader)[1:]: folder / loader.name}, binary.libraries(program)
    while waiting:
        path = folder / waiting.pop()
        if path not in found.values():
            found[str(path)[1:]] = path
            waiting += binary.libraries(path)
    return found


def owner(library, target):
    return run("dpkg-query", "--search", f"*/lib/{target.cpu}-linux-gnu/{library.name}").partition(":")[0]


def component(name, target):
    version = run("dpkg-query", "--show", "--showformat=${Version}", f"{name}:{target.architecture}")
    return Component(f"deb/{platform.freedesktop_os_release()['ID']}", name, version)


def normalized(path, release):
    """The files of the image without the random name of buildah's working container."""
    with tarfile.open(path) as tar:
        [manifest] = json.load(tar.extractfile("manifest.json"))
        config = json.load(tar.extractfile(manifest["Config"]))
        layers = {name: tar.extractfile(name).read() for name in manifest["Layers"]}
    config = {key: config[key] for key in ("architecture", "os", "created", "config", "rootfs")}
    config["config"].pop("Hostname", None)
    config["history"] = [{"created": config["created"], "created_by": "scripts/release"} for _ in layers]
    text = json.dumps(config, sort_keys=True)
    name = hashlib.sha256(text.encode()).hexdigest() + ".json"
    manifest = {"Config": name, "RepoTags": [f"rapidmq:{release.version}", "rapidmq:latest"], "Layers": list(layers)}
    return layers | {name: text, "manifest.json": json.dumps([manifest])}
