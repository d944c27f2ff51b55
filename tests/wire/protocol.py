"""Kafka's messages as dictionaries, encoded and decoded by the message files in the kafka-clients jar.

This codec shares nothing with the broker's. It decodes strictly: a null where none is allowed, or a byte too many, is an error.
"""

import functools
import io
import json
import re
import struct
import uuid
import zipfile

from clients import JAVA_LIBS

NUMBERS = {"bool": ">?", "int8": ">b", "int16": ">h", "uint16": ">H", "int32": ">i", "int64": ">q", "float64": ">d"}
NO_ID = uuid.UUID(int=0)
EMPTY = {"string": "", "bytes": b"", "records": None, "uuid": NO_ID, "bool": False}


def span(text):
    """The versions that a text such as `3+` or `0-2` means."""
    if text == "none":
        return range(0)
    first, _, last = text.replace("+", "-32767").partition("-")
    return range(int(first), int(last or first) + 1)


class Field:
    """One field of a message. Its name is in snake case."""

    def __init__(self, spec, shared):
        self.name = re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", spec["name"]).lower()
        self.is_array = spec["type"].startswith("[]")
        self.kind = spec["type"].removeprefix("[]")
        self.versions = span(spec.get("versions") or spec["taggedVersions"])
        self.nullable = span(spec.get("nullableVersions", "none"))
        self.tag = int(spec["tag"]) if "tag" in spec else None
        self.fields = [Field(inner, shared) for inner in spec.get("fields") or shared.get(self.kind, [])]
        self.default = self._default(str(spec.get("default", "")))

    def _default(self, text):
        if text == "null":
            return None
        if self.is_array or self.fields:
            return [] if self.is_array else {}
        if not text:
            return EMPTY.get(self.kind, 0)
        return text if self.kind == "string" else text.lower() == "true" if self.kind == "bool" else int(text, 0)


def unsigned(value):
    """An unsigned varint."""
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + unsigned(value >> 7)


def take(source, count):
    data = source.read(count)
    assert len(data) == count, "the message ends too early"
    return data


def take_number(source, form):
    return struct.unpack(form, take(source, struct.calcsize(form)))[0]


def take_unsigned(source):
    byte = take(source, 1)[0]
    return byte if byte < 0x80 else byte & 0x7F | take_unsigned(source) << 7


class Codec:
    """Structures in one version. Fields of other versions are left out, so one dictionary serves every version."""

    def __init__(self, version, is_flexible):
        self.version, self.is_flexible = version, is_flexible

    def encode(self, fields, values):
        unknown = values.keys() - {field.name for field in fields}
        assert not unknown, f"there is no field {unknown}"
        present = [field for field in fields if self.version in field.versions]
        data = b"".join(self._field(field, values.get(field.name, field.default)) for field in present if field.tag is None)
        if not self.is_flexible:
            return data
        tagged = sorted((field.tag, self._field(field, values[field.name]))
                        for field in present if field.tag is not None and field.name in values)
        return data + unsigned(len(tagged)) + b"".join(unsigned(tag) + unsigned(len(body)) + body for tag, body in tagged)

    def _length(self, value, form):
        length = -1 if value is None else len(value)
        return unsigned(length + 1) if self.is_flexible else struct.pack(form, length)

    def _field(self, field, value):
        if field.is_array:
            return self._length(value, ">i") + b"".join(self._item(field, item) for item in value or [])
        if field.fields and self.version in field.nullable:
            return b"\xff" if value is None else b"\x01" + self._item(field, value)
        return self._item(field, value)

    def _item(self, field, value):
        if field.fields:
            return self.encode(field.fields, value)
        if field.kind in NUMBERS:
            return struct.pack(NUMBERS[field.kind], value)
        if field.kind == "uuid":
            return value.bytes
        data = value.encode() if isinstance(value, str) else value
        return self._length(data, ">h" if field.kind == "string" else ">i") + (data or b"")

    def decode(self, fields, source):
        present = [field for field in fields if self.version in field.versions]
        values = {field.name: self._take_field(field, source) for field in present if field.tag is None}
        for _ in range(take_unsigned(source) if self.is_flexible else 0):
            tag, body = take_unsigned(source), io.BytesIO(take(source, take_unsigned(source)))
            values |= {field.name: self._take_field(field, body) for field in present if field.tag == tag}
        return values

    def _take_length(self, field, source, form):
        length = take_unsigned(source) - 1 if self.is_flexible else take_number(source, form)
        assert length >= 0 or self.version in field.nullable, f"{field.name} must not be null"
        return length

    def _take_field(self, field, source):
        if field.is_array:
            count = self._take_length(field, source, ">i")
            return None if count < 0 else [self._take_item(field, source) for _ in range(count)]
        if field.fields and self.version in field.nullable and take_number(source, ">b") < 0:
            return None
        return self._take_item(field, source)

    def _take_item(self, field, source):
        if field.fields:
            return self.decode(field.fields, source)
        if field.kind in NUMBERS:
            return take_number(source, NUMBERS[field.kind])
        if field.kind == "uuid":
            return uuid.UUID(bytes=take(source, 16))
        length = self._take_length(field, source, ">h" if field.kind == "string" else ">i")
        data = None if length < 0 else take(source, length)
        return data.decode() if field.kind == "string" and data is not None else data


class Api:
    """The request and the response of one API key."""

    def __init__(self, request, response):
        self.name, self.key = request["name"].removesuffix("Request"), request["apiKey"]
        valid = span(request["validVersions"])
        self.versions = valid[:-1] if request.get("latestVersionUnstable") else valid
        self.flexible = span(request.get("flexibleVersions", "none"))
        self.request, self.response = self._fields(request), self._fields(response)

    @staticmethod
    def _fields(message):
        shared = {entry["name"]: entry["fields"] for entry in message.get("commonStructs", [])}
        return [Field(spec, shared) for spec in message.get("fields", [])]

    def codec(self, version):
        return Codec(version, version in self.flexible)

    def _response_header(self, version):
        # The client does not know the broker's versions yet when it reads an ApiVersions response.
        return Codec(version, version in self.flexible and self.name != "ApiVersions")

    def _body_version(self, version, error_code):
        return 0 if self.name == "ApiVersions" and error_code == 35 else version

    def encode_request(self, version, correlation, client_id, values):
        name = struct.pack(">h", -1) if client_id is None else struct.pack(">h", len(client_id)) + client_id
        codec = self.codec(version)
        return struct.pack(">hhi", self.key, version, correlation) + name + codec.encode([], {}) + codec.encode(self.request, values)

    def encode_response(self, version, correlation, values):
        body = self.codec(self._body_version(version, values.get("error_code"))).encode(self.response, values)
        return struct.pack(">i", correlation) + self._response_header(version).encode([], {}) + body

    def decode_response(self, version, correlation, frame):
        source = io.BytesIO(frame)
        assert take_number(source, ">i") == correlation, "the response belongs to another request"
        self._response_header(version).decode([], source)
        values = self.codec(self._body_version(version, int.from_bytes(frame[4:6], "big"))).decode(self.response, source)
        assert not source.read(), f"{self.name} {version} has bytes after its end"
        return values


def decode_request(frame):
    """(API, version, correlation id, client id, values)."""
    source = io.BytesIO(frame)
    key, version, correlation, length = struct.unpack(">hhih", take(source, 10))
    client_id = None if length < 0 else take(source, length)
    api = apis()[key]
    api.codec(version).decode([], source)
    return api, version, correlation, client_id, api.codec(version).decode(api.request, source)


@functools.cache
def apis():
    """Every API, by name and by key."""
    with zipfile.ZipFile(max(JAVA_LIBS.glob("kafka-clients-*.jar"))) as jar:
        def read(name):
            return json.loads(re.sub(r"^\s*//.*", "", jar.read(name).decode(), flags=re.M))
        found = [Api(read(name), read(name.replace("Request.", "Response."))) for name in jar.namelist() if name.endswith("Request.json")]
    return {name: api for api in found for name in (api.name, api.key)}


def structures(value):
    """Every dictionary in a message, outer ones first."""
    if isinstance(value, dict):
        yield value
    if isinstance(value, (dict, list)):
        for inner in value.values() if isinstance(value, dict) else value:
            yield from structures(inner)


def every(message, name):
    """The values of all fields with this name."""
    return [inner[name] for inner in structures(message) if name in inner]
