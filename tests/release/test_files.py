"""The program, its symbols, the archive, the SBOM, the signature, and the script that makes them."""

import hashlib
import json
import os
import re
import shutil
import tarfile
from pathlib import Path

import pytest

from broker import ROOT
from machine import TOOLS, Machine, documented, run

compiled = pytest.mark.skipif("TEST_BIN" in os.environ, reason="scripts/release did not compile this program")

VALIDATE = """
import sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
sys.exit(JsonStrictValidator(SchemaVersion.V1_5).validate_str(sys.stdin.read()))
"""


@pytest.fixture
def clone(tmp_path):
    run("git", "clone", "--shared", ROOT, tmp_path / "clone")
    yield tmp_path / "clone"
    shutil.rmtree(tmp_path)


def script(clone, *args, **options):
    return run(clone / "scripts/release", "--key", TOOLS / "test.key", *args, env={**os.environ, "TMPDIR": str(clone.parent)}, **options)


def commit(clone):
    run("git", "-c", "user.name=a", "-c", "user.email=a@example.com", "commit", "--all", "--message=change", cwd=clone)


@compiled
def test_the_program_serves_with_tls_and_logins_on_glibc_2_28(release, program, tmp_path):
    with Machine(tmp_path, release=release, glibc=TOOLS / "glibc/x86_64-conda-linux-gnu/sysroot") as machine:
        old = "env LD_BIND_NOW=1 /mnt/glibc/lib64/ld-2.28.so --library-path /mnt/glibc/lib64"
        rapidmq = f"{old} /mnt/release/{program.name}"
        machine.sh(f"cd; {rapidmq} certs dev; systemd-run --unit=rapidmq --same-dir -p Type=notify {rapidmq} serve --tls certs --login")
        libraries = re.findall(r"/\S+\.so\S*", machine.sh(f"cat /proc/{machine.service('MainPID')}/maps"))
        assert {Path(name).parts[2] for name in libraries} == {"glibc"}
        kcat = "kcat -q -F certs/kcat.conf -X sasl.password=$(cat rapidmq-data/admin-password) -b 127.0.0.1 -t hello"
        assert machine.sh(f"cd; seq 1000 | {kcat} -P -z zstd; {kcat} -C -e | wc -l") == "1000"


@compiled
def test_program_and_symbols_hold_no_path_of_this_machine(program, tmp_path):
    run("objcopy", "--decompress-debug-sections", f"{program}.debug", tmp_path / "symbols")
    content = program.read_bytes() + (tmp_path / "symbols").read_bytes()
    assert content.count(b"/usr/src/cargo/registry") > 0
    assert [path for path in (f"{ROOT}/", "/.cargo/", "/.rustup/", "/release-build/") if path.encode() in content] == []


@compiled
def test_the_symbols_are_separate_and_give_line_numbers(program):
    # .debug_gdb_scripts is loaded with the program, and only names a script for gdb.
    assert not re.search(r"\.symtab|\.debug_(?!gdb_scripts)", run("readelf", "--wide", "--sections", program))
    assert len({re.search(r"Build ID: \w+", run("readelf", "--notes", path))[0] for path in (program, f"{program}.debug")}) == 1
    address = re.search(r"(?m)^(\w+) [tT] rapidmq::main\b", run("nm", "--demangle", f"{program}.debug"))[1]
    assert re.match(r"/usr/src/rapidmq/src/main\.rs:\d+", run("addr2line", "--exe", program, address))


def test_the_program_is_hardened(program):
    headers = run("readelf", "--wide", "--program-headers", "--dynamic", program)
    assert "Position-Independent" in headers and "GNU_RELRO" in headers and "BIND_NOW" in headers
    assert re.search(r"GNU_STACK.* RW ", headers) and not re.search("RPATH|RUNPATH", headers)


@pytest.mark.parametrize("way", [0, 1], ids=["file", "archive"])
def test_the_single_file_and_the_archive_serve(machine, way):
    machine.sh(documented("install.md")[way])
    machine.sh("systemd-run --uid=nobody -p Type=notify rapidmq dev; rapidmq produce hello x")
    assert machine.sh("rapidmq consume hello -o start -n 1") == "x"


def test_verification_notices_a_changed_file_and_changed_checksums(release, tmp_path):
    verify = ("bash", "-ec", *documented("install.md"))
    checked = set(re.findall(r"(?m)^(\S+): OK$", run(*verify, cwd=release)))
    proof = {"SHA256SUMS", "SHA256SUMS.minisig", "minisign.pub"}
    assert checked | proof == set(os.listdir(release))
    for name in proof:
        shutil.copy(release / name, tmp_path)
    (tmp_path / "compose.yaml").write_text("changed")
    assert "compose.yaml: FAILED" in run(*verify, cwd=tmp_path, fails=True)
    run("sh", "-c", "sha256sum compose.yaml >SHA256SUMS", cwd=tmp_path)
    assert "Signature verification failed" in run(*verify, cwd=tmp_path, fails=True)


@pytest.mark.parametrize("ending, subject", [(".cdx.json", ""), (".image.cdx.json", ".image.tar")])
def test_the_sbom_is_valid_and_names_the_code_inside(program, ending, subject):
    text = Path(f"{program}{ending}").read_text()
    run(TOOLS / "python/bin/python", "-c", VALIDATE, input=text)
    sbom = json.loads(text)
    assert sbom["metadata"]["component"]["hashes"][0]["content"] == hashlib.sha256(Path(f"{program}{subject}").read_bytes()).hexdigest()
    names = {one["name"] for one in sbom["components"]}
    assert names >= {"aws-lc-sys", "zstd-sys", "react", "@tanstack/react-query"} and not names & {"proptest", "vite", "typescript"}
    assert ("libc6" in names) == bool(subject)
    # Panic messages name the folders of the crates that are really there.
    linked = set(re.findall(r"/registry/src/[\w.-]+/([\w.+-]+)/", program.read_text("latin-1")))
    assert len(linked) > 50 and linked <= {f"{one['name']}-{one['version']}" for one in sbom["components"]}


def test_the_archive_has_the_licenses_of_the_libraries(program):
    with tarfile.open(f"{program}.tar.gz") as tar:
        text = tar.extractfile(f"{program.name}/share/licenses/rapidmq/THIRD-PARTY.txt").read().decode()
    assert {"aws-lc-sys", "zstd-sys", "tokio", "react"} <= set(", ".join(re.findall(r"(?m)^==== (.*)", text)).split(", "))


def test_packaging_gives_the_same_bytes_twice(clone, program):
    assert "byte for byte" in script(clone, "--twice", "--binary", program)


def test_a_difference_between_two_builds_is_reported(clone):
    (clone / "scripts/release").write_text("#!/bin/sh\nmkdir -p target/packages; cd target/packages; echo >same; pwd >path; umask >mode\n")
    commit(clone)
    shutil.copy(ROOT / "scripts/release", clone / "scripts")
    assert "these files differ: mode, path\n" in script(clone, "--twice", "--binary", "/bin/true", fails=True)


def test_bad_input_is_refused_with_a_remedy(clone):
    def check(expected, *args):
        said = script(clone, *args, fails=True)
        assert expected in said and "\n  fix: " in said

    check("is not an empty folder", "--output", clone)
    check("/nowhere.key is missing", "--key", "/nowhere.key")
    check("it is not an executable file", "--binary", clone / "README.md")
    check("/bin/true is not rapidmq", "--binary", "/bin/true")
    (clone / "CHANGELOG.md").write_text("# Changelog\n\n## 0.0.1\n\nOld.\n")
    check("the checkout is not clean")
    commit(clone)
    check("CHANGELOG.md has no entry")
