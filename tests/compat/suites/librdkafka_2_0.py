"""The tests of librdkafka 2.0.2, the version in Debian 12 and its kcat."""

import functools

import librdkafka
from librdkafka import SETTINGS, run  # noqa: F401

VERSION = "2.0.2"
prepare = functools.partial(librdkafka.prepare, "node-rdkafka@2.15.0", VERSION)
