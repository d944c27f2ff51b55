"""Makes all files of a release from the current commit. docs/releasing.md describes them."""
import argparse
import os
import platform
import re
import shutil
import sys
import tempfile
import tomllib
from pathlib import Path

import binary
import image
import packages
import sbom
import signature
from project import ROOT, TARGETS, Failure, Release, Target, run

OUTPUT = ROOT / "target/packages"
HOST = Target(platform.machine())
TOOLS = ("buildah", "bwrap", "cargo", "dpkg-deb", "git", "minisign", "npm", "readelf", "rpmbuild")


def main():
    args = parse()
    os.umask(0o022)
    sys.stdout.reconfigure(line_buffering=True)
    check(args)
    release, key = describe(args.revision), signature.find_key(args.key)
    # /tmp is often in memory, and a build needs gigabytes.
    with tempfile.TemporaryDirectory(prefix="rapidmq-release-", dir=os.environ.get("TMPDIR", "/var/tmp")) as work:
        made = (make_twice if args.twice else make)(release, key, args.binary, Path(work))
        if args.output == OUTPUT and OUTPUT.exists():
            shutil.rmtree(OUTPUT)
        shutil.copytree(made, args.output, dirs_exist_ok=True)
    print(f"RapidMQ {release.version} is in {args.output}:")
    for path in sorted(args.output.iterdir()):
        print(f"{path.stat().st_size:>13,}  {path.name}")


def parse():
    def path(text):
        return Path(text).absolute()

    parser = argparse.ArgumentParser(prog="scripts/release", description=__doc__)
    parser.add_argument("--output", type=path, default=OUTPUT, metavar="DIR", help="an empty folder; without it, target/packages is replaced")
    parser.add_argument("--key", type=path, metavar="FILE", help="the secret minisign key NAME.key, with NAME.pub beside it")
    parser.add_argument("--binary", type=path, metavar="FILE", help="package this program instead of compiling one")
    parser.add_argument("--revision", type=int, default=1, metavar="N", help="the revision of the deb and the rpm (default: 1)")
    parser.add_argument("--twice", action="store_true", help="build in two fresh clones, and fail if any byte differs")
    args = parser.parse_args()
    if args.revision < 0:
        parser.error("--revision must be 0 or more")
    return args


def check(args):
    """Refuses now what would otherwise fail after minutes of compiling."""
    if missing := [tool for tool in TOOLS if not shutil.which(tool)]:
        raise Failure("tools are missing", f"PATH lacks {', '.join(missing)}", "install Rust and Node.js, then run scripts/setup --release")
    if args.output != OUTPUT and args.output.exists() and (not args.output.is_dir() or any(args.output.iterdir())):
        raise Failure(f"{args.output} is not an empty folder", "two releases must not mix", "remove it, or name another with --output DIR")
    if args.binary and not (args.binary.is_file() and os.access(args.binary, os.X_OK)):
        raise Failure(f"{args.binary} cannot be packaged", "it is not an executable file", "name a build of rapidmq, or leave --binary out")
    if not args.binary and (changes := run("git", "status", "--porcelain").rstrip()):
        raise Failure("the checkout is not clean", f"a release must match its commit, and these files differ:\n{changes}",
                      "commit them, or try the packaging alone with --binary FILE")


def describe(revision):
    version = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
    entry = re.search(rf"(?ms)^## {re.escape(version)}(?: [^\n]*)?\n(.*?)(?=^## |\Z)", (ROOT / "CHANGELOG.md").read_text())
    if not entry or not entry[1].strip():
        raise Failure(f"CHANGELOG.md has no entry for {version}", "the release notes come from it", f"list the changes under `## {version}`")
    commit, epoch, maintainer = run("git", "log", "-1", "--no-show-signature", "--format=%H%n%ct%n%an <%ae>").splitlines()
    return Release(version, revision, commit, int(epoch), maintainer, f"# RapidMQ {version}\n\n{entry[1].strip()}\n")


def make(release, key, given, work):
    output = work / "output"
    output.mkdir()
    console = sbom.console_packages(work)
    programs = {HOST: given} if given else {target: binary.build(ROOT, target, release.epoch) for target in available_targets()}
    if (found := run(programs[HOST], "--version").strip()) != f"rapidmq {release.version}":
        raise Failure(f"{programs[HOST]} is not rapidmq {release.version}", f"it says: {found}", "name a build of this checkout")
    shared = packages.shared_files(programs[HOST], work)
    for target, program in programs.items():
        print(f"packaging {target.triple}")
        components = sbom.crates(target) + console
        stripped = output / release.stem(target)
        binary.split(program, stripped, Path(f"{stripped}.debug"))
        Path(f"{stripped}.cdx.json").write_text(sbom.document(release, stripped, "application", components))
        files = shared | {"bin/rapidmq": stripped, packages.NOTICES: sbom.notices(components)}
        packages.archive(release, target, files, output)
        if target.is_static:
            continue
        packages.deb(release, target, files, work / target.cpu, output)
        packages.rpm(release, target, files, work / target.cpu, output)
        components += image.build(release, target, files, work / target.cpu, output)
        Path(f"{stripped}.image.cdx.json").write_text(sbom.document(release, Path(f"{stripped}.image.tar"), "container", components))
    for name in ("compose.yaml", "compose.cluster.yaml", "seccomp.json"):
        shutil.copyfile(ROOT / "deploy/container" / name, output / name)
    (output / "RELEASE-NOTES.md").write_text(release.notes)
    signature.sign(release, key, output)
    return output


def available_targets():
    targets = [target for target in TARGETS if binary.has_toolchain(target)]
    for target in TARGETS:
        if target not in targets:
            print(f"not built: {target.triple}, because the toolchain lacks it; add it with: rustup target add {target.triple}")
        elif not target.is_static:
            image.library_folder(target)
    return targets


def make_twice(release, key, given, work):
    """The two builds differ in their path, time, time zone and umask. They share only downloads."""
    outputs = []
    for name, zone, umask in (("first", "UTC", "022"), ("second/at another path", "EAST-14", "077")):
        clone = work / name
        shell = ("sh", "-c", f'umask {umask} && exec "$@"', "sh")
        run(*shell, "git", "clone", "--quiet", "--shared", "--no-checkout", ROOT, clone)
        run(*shell, "git", "checkout", "--quiet", "--detach", release.commit, cwd=clone)
        run(*shell, clone / "scripts/release", "--key", key, "--revision", release.revision, *(["--binary", given] if given else []),
            env={"TZ": zone}, cwd=clone, stdout=None, stderr=None)
        outputs.append(clone / OUTPUT.relative_to(ROOT))
    first, second = map(signature.checksums, outputs)
    if different := sorted({name for name, _ in first.items() ^ second.items()}):
        kept = Path(tempfile.mkdtemp(prefix="rapidmq-different-", dir=work.parent))
        for output, name in zip(outputs, ("first", "second")):
            output.rename(kept / name)
        raise Failure("the release is not reproducible", f"these files differ: {', '.join(different)}",
                      f"find the cause with: diffoscope {kept}/first {kept}/second")
    print(f"both builds of {release.commit[:12]} have the same {len(first)} files, byte for byte")
    return outputs[0]


if __name__ == "__main__":
    try:
        main()
    except Failure as failure:
        sys.exit(str(failure))
