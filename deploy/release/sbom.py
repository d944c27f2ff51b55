"""The third-party code inside the program, as a CycloneDX 1.5 document and as license texts."""
import base64
import hashlib
import json
import re
import shutil
import time
import tomllib
import uuid
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import quote

from project import ROOT, run

LICENSE_FILE = re.compile(r"(licen[cs]e|copying|copyright|notice)(?!.*\.(rs|js)$)", re.IGNORECASE)


@dataclass
class Component:
    registry: str
    name: str
    version: str
    license: str = ""
    hashes: dict = field(default_factory=dict)
    folder: Path | None = None

    @property
    def purl(self):
        return f"pkg:{self.registry}/{quote(self.name)}@{quote(self.version)}"

    def entry(self, kind="library"):
        entry = {"type": kind, "bom-ref": self.purl, "purl": self.purl, "name": self.name, "version": self.version}
        if self.license:
            # Old crates write MIT/Apache-2.0, which is not an SPDX expression.
            entry["licenses"] = [{"expression": re.sub(r"\s*/\s*", " OR ", self.license)}]
        if self.hashes:
            entry["hashes"] = [{"alg": algorithm, "content": content} for algorithm, content in self.hashes.items()]
        return entry


def crates(target):
    """The linked crates. `cargo metadata` alone would add those of tests and of unused features."""
    listed = run("cargo", "tree", "--locked", "--package=rapidmq", "--edges=normal,no-proc-macro", "--prefix=none", "--target", target.triple)
    linked = set(re.findall(r"(?m)^(\S+) v(\S+)", listed))
    checksums = {(one["name"], one["version"]): one.get("checksum") for one in tomllib.loads((ROOT / "Cargo.lock").read_text())["package"]}
    found = [Component("generic", "rust-std", run("rustc", "--version").split()[1], "MIT OR Apache-2.0")]
    for crate in json.loads(run("cargo", "metadata", "--locked", "--format-version=1", "--filter-platform", target.triple))["packages"]:
        key = crate["name"], crate["version"]
        if crate["source"] and key in linked:
            found.append(Component("cargo", *key, crate["license"] or "", {"SHA-256": checksums[key]}, Path(crate["manifest_path"]).parent))
    return found


def console_packages(work):
    """The npm packages of the console. They are downloaded for their license texts."""
    for name in ("package.json", "package-lock.json"):
        shutil.copy(ROOT / "console" / name, work)
    run("npm", "ci", "--omit=dev", "--omit=optional", "--ignore-scripts", "--no-audit", "--no-fund", "--prefer-offline", cwd=work)
    found = []
    for path, one in json.loads((work / "package-lock.json").read_text())["packages"].items():
        if path and (work / path / "package.json").exists():
            hashes = {"SHA-512": base64.b64decode(one["integrity"].removeprefix("sha512-")).hex()}
            found.append(Component("npm", path.rpartition("node_modules/")[2], one["version"], one.get("license", ""), hashes, work / path))
    return found


def document(release, subject, kind, components):
    """The SBOM of the file `subject`."""
    digest = hashlib.sha256(subject.read_bytes()).hexdigest()
    root = Component("generic", "rapidmq", release.version, "Apache-2.0", {"SHA-256": digest})
    components = sorted(components, key=lambda one: one.purl)
    return json.dumps({
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_URL, f"{root.purl}?checksum=sha256:{digest}").urn,
        "version": 1,
        "metadata": {
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(release.epoch)),
            "component": root.entry(kind),
            "properties": [{"name": "rapidmq:commit", "value": release.commit}],
        },
        "components": [one.entry() for one in components],
        "dependencies": [{"ref": root.purl, "dependsOn": [one.purl for one in components]}],
    }, indent=2) + "\n"


def notices(components):
    """A list of all components, then each license text once."""
    components = sorted(components, key=lambda one: one.purl)
    users = {}
    for one in components:
        # The second level has the licenses of C libraries that a crate carries.
        for path in sorted([*one.folder.glob("*"), *one.folder.glob("*/*")]) if one.folder else []:
            if LICENSE_FILE.match(path.name) and path.is_file():
                users.setdefault(path.read_text("utf-8", "replace").strip(), set()).add(one.name)
    parts = ["RapidMQ contains these libraries:\n\n" + "\n".join(f"{one.name} {one.version}: {one.license}" for one in components)]
    parts += [f"==== {', '.join(sorted(names))}\n\n{text}" for text, names in users.items()]
    return "\n\n".join(parts) + "\n"
