"""Compiles the program, checks it, and separates its symbols."""
import os
import re
import shutil
import sys
from pathlib import Path

from project import GLIBC, ROOT, Failure, run

GLIBC_LIBRARY = re.compile(r"(libc|libm|libdl|libpthread|librt|ld-linux-[\w-]+)\.so\.\d")


def sysroot():
    return Path(run("rustc", "--print", "sysroot").strip())


def has_toolchain(target):
    return (sysroot() / "lib/rustlib" / target.triple / "lib").is_dir()


def build(source, target, epoch):
    """Compiles without a network and without the caller's variables, and returns the program.

    Every input is mounted at a fixed path. Flags that remap paths would not reach generated sources or zig's own runtime.
    """
    cache = source / "target/release-build"
    tools = install_linker(cache / "tools")
    (cache / "build").mkdir(exist_ok=True)
    run("cargo", "fetch", "--locked", cwd=source)
    rust_commit = re.search(r"commit-hash: (\w+)", run("rustc", "-vV"))[1]
    variables = {
        "PATH": "/usr/src/rust/bin:/usr/src/tools/bin:/usr/src/tools/ziglang:/usr/bin:/bin",
        "HOME": "/usr/src/build/home",
        "CARGO_HOME": "/usr/src/cargo",
        "CARGO_TARGET_DIR": "/usr/src/build",
        "SOURCE_DATE_EPOCH": epoch,
        # rustc names the standard library's files differently when the component rust-src is installed.
        "RUSTFLAGS": f"--remap-path-prefix=/usr/src/rust/lib/rustlib/src/rust=/rustc/{rust_commit} -Clink-arg=-Wl,--build-id=sha1",
    }
    run("bwrap", "--die-with-parent", "--unshare-net", "--unshare-pid", "--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc",
        "--tmpfs", "/tmp", "--tmpfs", "/usr/src",
        "--ro-bind", source, "/usr/src/rapidmq",
        "--ro-bind", sysroot(), "/usr/src/rust",
        "--ro-bind", tools, "/usr/src/tools",
        "--bind", cargo_home(), "/usr/src/cargo",
        "--bind", cache / "build", "/usr/src/build",
        "--chdir", "/usr/src/rapidmq", "env", "-i", *(f"{name}={value}" for name, value in variables.items()),
        "cargo-zigbuild", "zigbuild", "--frozen", "--release", "--target", target.triple + ("" if target.is_static else f".{GLIBC}"),
        stderr=None)
    program = cache / "build" / target.triple / "release/rapidmq"
    check_portable(program, target)
    return program


def cargo_home():
    return Path(os.environ.get("CARGO_HOME", Path.home() / ".cargo"))


def install_linker(folder):
    wanted, stamp = ROOT / "deploy/release/requirements.txt", folder / "requirements.txt"
    if not stamp.exists() or stamp.read_text() != wanted.read_text():
        # cargo does not notice another linker, so its results go too.
        shutil.rmtree(folder.parent, ignore_errors=True)
        run(sys.executable, "-m", "pip", "install", "--no-deps", "--only-binary=:all:", "--no-compile", "--target", folder, "-r", wanted)
        shutil.copy(wanted, stamp)
    return folder


def libraries(program):
    """The shared libraries that an ELF file names."""
    return re.findall(r"\(NEEDED\).*\[(.+)\]", run("readelf", "--dynamic", program))


def interpreter(program):
    return re.search(r"interpreter: (.+)\]", run("readelf", "--program-headers", program))[1]


def glibc_needed(program):
    """The oldest glibc that runs the program, but none older than the one that is promised."""
    versions = re.findall(r"Name: GLIBC_([\d.]+)", run("readelf", "--version-info", program))
    return max([GLIBC, *versions], key=lambda version: [int(part) for part in version.split(".")])


def check_portable(program, target):
    needs = [name for name in libraries(program) if target.is_static or not GLIBC_LIBRARY.fullmatch(name)]
    if (glibc := glibc_needed(program)) != GLIBC:
        needs.append(f"glibc {glibc}")
    if needs:
        raise Failure(f"the program for {target.triple} is not portable", f"it needs {', '.join(needs)}",
                      "find the dependency that links this, and link it statically or remove it")


def split(program, stripped, symbols):
    """Writes the program without symbols, and the symbols. Rust's objcopy reads every architecture, unlike the system's."""
    objcopy = Path(run("rustc", "--print", "target-libdir").strip()).parent / "bin/rust-objcopy"
    env = {"LD_LIBRARY_PATH": str(sysroot() / "lib")}
    run(objcopy, "--only-keep-debug", "--compress-debug-sections=zlib", program, symbols, env=env)
    run(objcopy, "--strip-all", "--remove-section=.gnu_debuglink", f"--add-gnu-debuglink={symbols}", program, stripped, env=env)
    symbols.chmod(0o644)
    stripped.chmod(0o755)
