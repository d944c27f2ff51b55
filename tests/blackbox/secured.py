"""A broker with logins, and its users."""

import json

from broker import Broker, wait_until


class Secured(Broker):
    """Every user has the password of `admin`."""

    def __init__(self, data, flags=()):
        super().__init__(data, flags=["--login", "--set", "group.initial-rebalance-delay=0", *flags])
        self.password_file = self.data / "admin-password"

    def run(self, *words, user="admin"):
        """Runs a verb as a user; returns the completed process."""
        return self.cli(*words, "--as", user, "--password-file", self.password_file)

    def admin(self, *words):
        """Runs a verb that must succeed; returns its output."""
        done = self.run(*words)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def create_user(self, user):
        """Returns the user's settings for librdkafka."""
        self.admin("user", "create", user, "--new-password-file", self.password_file)
        return self.settings(user)

    def settings(self, user):
        return {"bootstrap.servers": self.address, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "SCRAM-SHA-256",
                "sasl.username": user, "sasl.password": self.password_file.read_text().strip()}

    def audited(self, *filters):
        """The events that match, once there is one."""
        return wait_until(f"the audit log has {filters}", lambda: json.loads(self.admin("audit", "query", *filters, "-o", "json")))
