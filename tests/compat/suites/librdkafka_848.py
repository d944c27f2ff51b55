"""The tests of the newest librdkafka with consumer groups of KIP-848."""

import functools

import librdkafka
from librdkafka import SETTINGS, VERSION, prepare  # noqa: F401

run = functools.partial(librdkafka.run, TEST_CONSUMER_GROUP_PROTOCOL="consumer")
