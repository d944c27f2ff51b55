"""The tests of librdkafka 1.9.2, the last version before 2.0."""

import functools

import librdkafka
from librdkafka import SETTINGS, run  # noqa: F401

VERSION = "1.9.2"
prepare = functools.partial(librdkafka.prepare, "node-rdkafka@2.14.6", VERSION)
