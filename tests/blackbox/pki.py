"""A certificate authority for tests, made with another library than the broker's."""

import datetime

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding


def in_days(days):
    return datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=days)


def put(path, content, mode=0o600):
    """Replaces a file in one step; returns its name."""
    new = path.with_suffix(".new")
    new.write_bytes(content)
    new.chmod(mode)
    new.replace(path)
    return str(path)


class Issued:
    """A certificate with its key. Without an issuer it is a root authority."""

    def __init__(self, subject, issuer=None, days=30, names=("localhost",), key=None, is_authority=False):
        self.key = key or ec.generate_private_key(ec.SECP256R1())
        self.name = x509.Name.from_rfc4514_string(subject)
        self.serial = x509.random_serial_number()
        signer = issuer or self
        names = [x509.UniformResourceIdentifier(name) if "://" in name else x509.DNSName(name) for name in names]
        self.certificate = (
            x509.CertificateBuilder(signer.name, self.name, self.key.public_key(), self.serial)
            .not_valid_before(in_days(-9)).not_valid_after(in_days(days))
            .add_extension(x509.BasicConstraints(is_authority or not issuer, None), True)
            .add_extension(x509.SubjectAlternativeName(names), False)
            .sign(signer.key, hashes.SHA256()))
        self.public = self.certificate.public_bytes(Encoding.PEM)
        self.private = self.key.private_bytes(Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
        self.pem = self.private + self.public

    def revocations(self, *revoked, encoding=Encoding.PEM):
        """This authority's revocation list."""
        made = x509.CertificateRevocationListBuilder().issuer_name(self.name).last_update(in_days(-1)).next_update(in_days(1))
        for one in revoked:
            made = made.add_revoked_certificate(x509.RevokedCertificateBuilder(one.serial).revocation_date(in_days(-1)).build())
        return made.add_extension(x509.CRLNumber(1), False).sign(self.key, hashes.SHA256()).public_bytes(encoding)
