"""The checksums of a release and their signature."""
import hashlib
import shutil
from pathlib import Path

from project import Failure, run


def find_key(named):
    """The secret key. Without a named one, it is the user's own, which the first release creates."""
    key = named or Path.home() / ".config/rapidmq/release.key"
    public = key.with_suffix(".pub")
    if not named and not key.exists():
        key.parent.mkdir(parents=True, exist_ok=True)
        run("minisign", "-G", "-W", "-s", key, "-p", public)
        print(f"created the signing key {key} without a password; --key FILE names another")
    for path in (key, public):
        if not path.is_file():
            raise Failure("the release cannot be signed", f"{path} is missing",
                          f"put both halves of the key there, or make a new key: minisign -G -s {key} -p {public}")
    return key


def checksums(folder):
    return {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in sorted(folder.iterdir())}


def sign(release, key, folder):
    sums, public = folder / "SHA256SUMS", folder / "minisign.pub"
    sums.write_text("".join(f"{digest}  {name}\n" for name, digest in checksums(folder).items()))
    shutil.copyfile(key.with_suffix(".pub"), public)
    # The default comment has the current time. The terminal stays attached for the password.
    run("minisign", "-S", "-s", key, "-m", sums, "-t", f"rapidmq {release.version} {release.commit}", stdout=None, stderr=None)
    run("minisign", "-V", "-p", public, "-m", sums)
