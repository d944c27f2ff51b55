"""Writes files and archives whose bytes depend on neither the clock, the user nor the file system."""
import gzip
import io
import os
import re
import tarfile
from pathlib import Path


def write(folder, files, epoch):
    """Writes {name: path, text or bytes}. Programs and scripts become executable."""
    for name, content in files.items():
        content, path = as_bytes(content), folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
        path.chmod(mode(content))
    for path in [folder, *folder.rglob("*")]:
        if path.is_dir():
            path.chmod(0o755)
        os.utime(path, (epoch, epoch))
    return folder


def archive(files, epoch):
    """The same kind of table as the bytes of a tar file."""
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w") as tar:
        for name in sorted(files):
            content, entry = as_bytes(files[name]), tarfile.TarInfo(name)
            entry.size, entry.mode, entry.mtime = len(content), mode(content), epoch
            tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def below(prefix, files):
    return {f"{prefix}/{name}": content for name, content in files.items()}


def compressed(content, level=9):
    return gzip.compress(as_bytes(content), level, mtime=0)


def filled(template, values):
    """The text of a file, with a value for every @NAME@."""
    return re.sub(r"@([A-Z]+)@", lambda found: str(values[found[1]]), template.read_text())


def as_bytes(content):
    if isinstance(content, Path):
        return content.read_bytes()
    return content.encode() if isinstance(content, str) else content


def mode(content):
    return 0o755 if content.startswith((b"\x7fELF", b"#!")) else 0o644
