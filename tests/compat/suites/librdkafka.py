"""librdkafka's own tests, which its npm package carries: ordering, errors, groups, transactions, administration."""

import functools
import os
import re

from suite import FAILED, OUT, PASSED, SKIPPED, call, once

import apache

VERSION = "2.16.0"
# Where it is from, in the version that has that librdkafka.
PACKAGE = "@confluentinc/kafka-javascript@1.11.1"
SETTINGS = {"topic.num-partitions": "4", "topic.clamp-replication-factor": "true"}
# This test ends at its first failure, which hides what comes behind: each part is run by itself.
ADMIN = "0081"
ADMIN_PARTS = ["unclean_destroy", "CreateTopics", "DeleteTopics", "CreatePartitions", "Acls", "AlterConfigs", "DescribeConfigs",
               "DeleteRecords", "ListConsumerGroups", "DescribeConsumerGroups", "DescribeTopics", "DescribeCluster", "DeleteGroups",
               "GroupOffsets", "ListOffsets", "UserScram"]
# The tests call these scripts of a Kafka distribution, which run these classes.
SCRIPTS = {"kafka-topics.sh": "org.apache.kafka.tools.TopicCommand", "kafka-acls.sh": "org.apache.kafka.tools.AclCommand",
           "kafka-run-class.sh": ""}
# Some tests use nearly all of their time limit with any broker.
CONFIG = "bootstrap.servers=127.0.0.1:9092\ntest.timeout.multiplier=3\n"


def prepare(package=PACKAGE, version=VERSION):
    """Builds library and tests; their folder."""
    def build(folder):
        call("npm", "pack", "--silent", package, cwd=folder)
        call("tar", "-xzf", *folder.glob("*.tgz"), "--strip-components=3", "package/deps/librdkafka", cwd=folder)
        scripts = [folder / "configure", folder / "lds-gen.py", *(folder / "mklove/modules").iterdir()]
        call("chmod", "+x", *scripts)
        call("./configure", "--disable-curl", "--disable-sasl", "--disable-optimization", "--disable-debug-symbols", cwd=folder)
        call("make", f"-j{os.cpu_count()}", "libs", cwd=folder)
        call("make", f"-j{os.cpu_count()}", "-C", "tests", "build", cwd=folder)

    home = once(OUT / f"librdkafka-{version}", build)
    (home / "bin").mkdir(exist_ok=True)
    for name, main in SCRIPTS.items():
        (home / "bin" / name).write_text(f'#!/bin/sh\nexec java {" ".join(apache.CHEAP)} -cp "{apache.libs()}/*:$CLASSPATH" {main} "$@"\n')
    call("chmod", "+x", home / "tests/java/run-class.sh", *(home / "bin").iterdir())
    call("ln", "-sfn", apache.libs(), home / "libs")
    (home / "tests/test.conf").write_text(CONFIG)
    return home / "tests"


def outcomes(text):
    """The outcome of each test. One that began and did not end failed."""
    results = dict.fromkeys(re.findall(r"=== Running test (\S+) ===", text), FAILED)
    words = {"PASSED": PASSED, "SKIPPED": SKIPPED}
    return results | {test: words[word] for test, word in re.findall(r"=== Test (\S+) (PASSED|SKIPPED) ===", text)}


def run_once(bench, tests, *flags, **switches):
    """Starts the program with the tests once; what each did."""
    switches |= {"KAFKA_PATH": str(tests.parent), "BROKERS": "127.0.0.1:9092", "TEST_KAFKA_VERSION": "4.2.0",
                 "LD_LIBRARY_PATH": "../src:../src-cpp"}
    return outcomes(bench.run("./test-runner", "-p1", "-E", "-L", *flags, cwd=tests, env={**os.environ, **switches}))


def run(bench, tests, left_out, **switches):
    """Runs those that need a broker, then those that want to create every topic themselves; what each did."""
    begin = functools.partial(run_once, bench, tests, **switches)

    def finish(*flags):
        """Some failures end the program. It is started again until no number is left."""
        ran = {}
        while (done := begin(*flags, TESTS_SKIP=",".join([*left_out, ADMIN, *(test[:4] for test in ran)]))).keys() - ran.keys():
            ran |= done
        return ran

    results = finish()
    # An older version lacks some parts, and would pass them without doing anything.
    source = (tests / "0081-admin.c").read_text()
    for part in (part for part in ADMIN_PARTS if re.search(rf"do_test_\w*{part}", source)):
        done = begin(TESTS=ADMIN, SUBTESTS=part)
        results |= {f"{test}/{part}": result for test, result in done.items() if test.startswith(ADMIN)}
    bench.broker.kill()
    bench.flags += ["--set", "topic.auto-create=false"]
    bench.start()
    return results | finish("-s", "noautocreate")
