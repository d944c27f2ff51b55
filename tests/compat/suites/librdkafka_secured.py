"""The tests of the newest librdkafka that need ACLs or a login."""

from librdkafka import ADMIN, CONFIG, VERSION, prepare, run_once  # noqa: F401

# The tests of ACLs connect without a login, and deny things to every user.
SETTINGS = {"listener.open.address": "127.0.0.1:9092", "listener.open.login": "none", "acl.allow-if-none": "true",
            "listener.sasl.address": "127.0.0.1:9093", "listener.sasl.login": "sasl",
            "topic.num-partitions": "4", "topic.clamp-replication-factor": "true"}
# The other parts of these tests need no login, or need share groups.
WITH_LOGIN = {ADMIN: "Acls", "0135": "do_test:"}


def run(bench, tests, left_out):
    """Runs them; what each did."""
    password = (bench.home / "rapidmq-data/admin-password").read_text().strip()
    config = bench.home / "login.conf"
    config.write_text(CONFIG.replace("9092", "9093") + "security.protocol=sasl_plaintext\nsasl.mechanism=SCRAM-SHA-256\n"
                      f"sasl.username=admin\nsasl.password={password}\n")
    results = {}
    for number, part in WITH_LOGIN.items():
        results |= run_once(bench, tests, TESTS=number, SUBTESTS=part, RDKAFKA_TEST_CONF=str(config))
    for number in ("0109", "0115", "0119"):
        results |= run_once(bench, tests, TESTS=number)
    return results
