"""The archive, the deb and the rpm. Their common files are a table with names below a prefix such as /usr."""
import hashlib
import shutil
import textwrap
import time
from email.utils import formatdate

import binary
import tree
from project import DESCRIPTION, ROOT, SUMMARY, run

PACKAGE = ROOT / "deploy/package"
ZSH = "share/zsh/site-functions/_rapidmq"
LICENSE = "share/licenses/rapidmq/LICENSE"
NOTICES = "share/licenses/rapidmq/THIRD-PARTY.txt"


def shared_files(program, work):
    """The files that are the same for every target. `program` must run on this machine."""
    run("env", "-i", program, "man", work / "man")
    completions = {"bash": "share/bash-completion/completions/rapidmq", "fish": "share/fish/vendor_completions.d/rapidmq.fish", "zsh": ZSH}
    return {
        **{f"share/man/man1/{page.name}.gz": tree.compressed(page) for page in (work / "man").iterdir()},
        **{name: run("env", "-i", program, "completions", shell) for shell, name in completions.items()},
        "share/doc/rapidmq/changelog.gz": tree.compressed(ROOT / "CHANGELOG.md"),
        LICENSE: ROOT / "LICENSE",
    }


def archive(release, target, files, output):
    stem = release.stem(target)
    (output / f"{stem}.tar.gz").write_bytes(tree.compressed(tree.archive(tree.below(stem, files), release.epoch), level=6))


def deb(release, target, files, work, output):
    version = f"{release.package_version}-{release.revision}"
    values = template_values(release, files) | {
        "VERSION": version,
        "ARCHITECTURE": target.architecture,
        "DESCRIPTION": textwrap.indent(DESCRIPTION, " "),
        "YEAR": time.gmtime(release.epoch).tm_year,
    }
    entry = (f"rapidmq ({version}) stable; urgency=medium\n\n  * The changes are listed in changelog.gz.\n\n"
             f" -- {release.maintainer}  {formatdate(release.epoch).replace('-0000', '+0000')}\n")
    files = with_service(files)
    del files[LICENSE]
    files |= {
        "share/zsh/vendor-completions/_rapidmq": files.pop(ZSH),
        "share/doc/rapidmq/THIRD-PARTY.txt.gz": tree.compressed(files.pop(NOTICES)),
        "share/doc/rapidmq/changelog.Debian.gz": tree.compressed(entry),
        "share/doc/rapidmq/copyright": tree.filled(PACKAGE / "deb/copyright", values),
        "share/lintian/overrides/rapidmq": PACKAGE / "deb/lintian-overrides",
    }
    files = {f"usr/{name}": tree.as_bytes(files[name]) for name in sorted(files)}
    values["SIZE"] = sum(len(content) // 1024 + 1 for content in files.values())
    control = {name: tree.filled(PACKAGE / "deb" / name, values) for name in ("control", "postinst", "prerm", "postrm", "templates")}
    control["md5sums"] = "".join(f"{hashlib.md5(content).hexdigest()}  {name}\n" for name, content in files.items())
    folder = tree.write(work / "deb", files | tree.below("DEBIAN", control), release.epoch)
    # Every dpkg and rpm reads gzip, and its output does not depend on the number of threads.
    run("dpkg-deb", "--root-owner-group", "-Zgzip", "-z6", "--build", folder, output, env={"SOURCE_DATE_EPOCH": str(release.epoch)})


def rpm(release, target, files, work, output):
    values = template_values(release, files) | {"DATE": time.strftime("%a %b %d %Y", time.gmtime(release.epoch))}
    values = {name: str(value).replace("%", "%%") for name, value in values.items()}
    spec = tree.filled(PACKAGE / "rpm/rapidmq.spec", values)
    folder = tree.write(work / "rpm", {"rapidmq.spec": spec} | tree.below("tree/usr", with_service(files)), release.epoch)
    macros = {"_topdir": folder, "_dbpath": folder / "database", "_buildhost": "localhost", "_binary_payload": "w6.gzdio",
              "_binary_filedigest_algorithm": 8, "use_source_date_epoch_as_buildtime": 1, "clamp_mtime_to_source_date_epoch": 1}
    run("rpmbuild", "-bb", "--target", f"{target.cpu}-linux", *(f"--define={name} {value}" for name, value in macros.items()),
        folder / "rapidmq.spec", env={"SOURCE_DATE_EPOCH": str(release.epoch), "HOME": str(folder), "RAPIDMQ_TREE": str(folder / "tree")})
    [package] = folder.glob("RPMS/*/*.rpm")
    shutil.copy(package, output)


def with_service(files):
    return files | {"lib/systemd/system/rapidmq.service": PACKAGE / "rapidmq.service", "share/rapidmq/rapidmq.toml": PACKAGE / "rapidmq.toml"}


def template_values(release, files):
    return {
        "VERSION": release.package_version,
        "REVISION": release.revision,
        "MAINTAINER": release.maintainer,
        "SUMMARY": SUMMARY,
        "DESCRIPTION": DESCRIPTION,
        "GLIBC": binary.glibc_needed(files["bin/rapidmq"]),
        "INSTALL": (PACKAGE / "install.sh").read_text().strip(),
    }
