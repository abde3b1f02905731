"""Seeded Avro schemas with every type and logical type.

`write` makes the schemas and their records, as plain JSON and in Avro's JSON encoding. `check` decodes the topics with fastavro.
"""

import datetime
import decimal
import io
import json
import os
import pathlib
import random
import struct
import sys
import uuid

import fastavro
from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

decimal.getcontext().prec = 100
# Only some versions of fastavro convert these, and a timedelta cannot hold every duration, so their bytes are compared.
for reader in ["fixed-duration", "fixed-uuid", "bytes-big-decimal"]:
    fastavro.read.LOGICAL_READERS.pop(reader, None)
RECORDS = 20
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.UTC)
LOCAL_EPOCH = EPOCH.replace(tzinfo=None)
# The underlying type, the range of the numbers, and what fastavro makes of one. It leaves nanoseconds as they are.
TIMES = {
    "date": ("int", -(10**5), 10**5, lambda n: (EPOCH + datetime.timedelta(days=n)).date()),
    "time-millis": ("int", 0, 86_399_999, lambda n: (EPOCH + datetime.timedelta(milliseconds=n)).time()),
    "time-micros": ("long", 0, 86_399_999_999, lambda n: (EPOCH + datetime.timedelta(microseconds=n)).time()),
    "timestamp-millis": ("long", -(10**12), 10**13, lambda n: EPOCH + datetime.timedelta(milliseconds=n)),
    "timestamp-micros": ("long", -(10**15), 10**16, lambda n: EPOCH + datetime.timedelta(microseconds=n)),
    "timestamp-nanos": ("long", -(2**63), 2**63 - 1, int),
    "local-timestamp-millis": ("long", -(10**12), 10**13, lambda n: LOCAL_EPOCH + datetime.timedelta(milliseconds=n)),
    "local-timestamp-micros": ("long", -(10**15), 10**16, lambda n: LOCAL_EPOCH + datetime.timedelta(microseconds=n)),
    "local-timestamp-nanos": ("long", -(2**63), 2**63 - 1, int),
}
KINDS = [
    "null",
    "boolean",
    "int",
    "long",
    "float",
    "double",
    "bytes",
    "string",
    "enum",
    "fixed",
    "decimal",
    "fixed-decimal",
    "big-decimal",
    "uuid",
    "fixed-uuid",
    "duration",
]


def same(value):
    """A value as plain JSON, in Avro's JSON encoding, and as fastavro returns it."""
    return json.dumps(value), json.dumps(value), value


def binary(value, plain=None, decoded=None):
    encoded = json.dumps(value.decode("latin-1"))
    return plain or encoded, encoded, value if decoded is None else decoded


def integer(rng, low, high):
    return rng.choice([low, high, 0, rng.randint(low, high), rng.randint(low, high)])


def decimal_value(rng, precision, scale, size=None, has_own_scale=False):
    unscaled = integer(rng, 1 - 10**precision, 10**precision - 1)
    number = decimal.Decimal(unscaled).scaleb(-scale)
    content = unscaled.to_bytes(size or (unscaled + (unscaled < 0)).bit_length() // 8 + 1, "big", signed=True)
    plain = rng.choice([f"{number:f}", f'"{number:f}"'])
    if not has_own_scale:
        return binary(content, plain, number)
    out = io.BytesIO()
    fastavro.schemaless_writer(out, "bytes", content)
    fastavro.schemaless_writer(out, "int", scale)
    return binary(out.getvalue(), plain)


def scalar(rng, kind, name):
    """A schema, and a function that returns a random value of it."""
    precision = rng.randint(1, 38)
    scale = rng.randint(0, precision)
    digits = {"logicalType": "decimal", "precision": precision, "scale": scale}
    fixed = {"type": "fixed", "name": name, "size": 16}
    if kind in TIMES:
        underlying, low, high, convert = TIMES[kind]
        return {"type": underlying, "logicalType": kind}, lambda: (str(n := integer(rng, low, high)), str(n), convert(n))
    return {
        "null": (kind, lambda: same(None)),
        "boolean": (kind, lambda: same(rng.random() < 0.5)),
        "int": (kind, lambda: same(integer(rng, -(2**31), 2**31 - 1))),
        "long": (kind, lambda: same(integer(rng, -(2**63), 2**63 - 1))),
        "float": (kind, lambda: same(struct.unpack("f", struct.pack("f", rng.gauss() * 10 ** rng.randint(-30, 30)))[0])),
        "double": (kind, lambda: same(rng.gauss() * 10.0 ** rng.randint(-300, 300))),
        "bytes": (kind, lambda: binary(rng.randbytes(rng.randint(0, 9)))),
        "string": (kind, lambda: same("".join(rng.choices('a1 "\\\n\u00e9\u4e16\U0001f600', k=rng.randint(0, 9))))),
        "enum": ({"type": "enum", "name": name, "symbols": list("ABC")}, lambda: same(rng.choice("ABC"))),
        "fixed": (fixed, lambda: binary(rng.randbytes(16))),
        "decimal": ({"type": "bytes"} | digits, lambda: decimal_value(rng, precision, scale)),
        "fixed-decimal": (fixed | digits, lambda: decimal_value(rng, precision, scale, 16)),
        "big-decimal": ({"type": "bytes", "logicalType": kind}, lambda: decimal_value(rng, precision, scale, has_own_scale=True)),
        "uuid": ({"type": "string", "logicalType": kind}, lambda: (*same(str(one := uuid.UUID(bytes=rng.randbytes(16))))[:2], one)),
        "fixed-uuid": (fixed | {"logicalType": "uuid"}, lambda: binary(one := rng.randbytes(16), f'"{uuid.UUID(bytes=one)}"')),
        "duration": (fixed | {"size": 12, "logicalType": kind}, lambda: binary(rng.randbytes(12))),
    }[kind]


def an_array(items):
    return *("[" + ",".join(item[form] for item in items) + "]" for form in (0, 1)), [item[2] for item in items]


def an_object(fields):
    texts = ("{" + ",".join(f'"{key}":{value[form]}' for key, value in fields.items()) + "}" for form in (0, 1))
    return *texts, {key: value[2] for key, value in fields.items()}


def record(name, fields):
    schema = {"type": "record", "name": name, "fields": [{"name": key, "type": field[0]} for key, field in fields.items()]}
    return schema, lambda: an_object({key: field[1]() for key, field in fields.items()})


def nested(rng, inner, name):
    schema, value = inner
    kind = rng.choice(["array", "map", "record"] + ["union"] * 2 * (schema != "null" and not isinstance(schema, list)))
    if kind == "array":
        return {"type": kind, "items": schema}, lambda: an_array([value() for _ in range(rng.randint(0, 3))])
    if kind == "map":
        return {"type": kind, "values": schema}, lambda: an_object({f"k{key}": value() for key in range(rng.randint(0, 3))})
    if kind == "record":
        return record(name, {"inner": inner})
    branch = schema if isinstance(schema, str) else schema.get("name", schema["type"])

    def of_union():
        plain, encoded, decoded = value()
        return same(None) if rng.random() < 0.3 else (plain, f'{{"{branch}":{encoded}}}', decoded)

    return rng.sample(["null", schema], 2), of_union


def case(seed):
    rng, fields = random.Random(seed), {}
    for index, kind in enumerate(rng.sample(KINDS + list(TIMES), len(KINDS) + len(TIMES))):
        field = scalar(rng, kind, f"shop.Scalar{index}")
        for level in range(rng.randint(0, 3)):
            field = nested(rng, field, f"shop.Level{level}Of{index}")
        fields[f"f{index}"] = field
    schema, value = record("shop.Root", fields)
    return schema, [value() for _ in range(RECORDS)]


def write(seed, schema, records):
    pathlib.Path(f"{seed}.avsc").write_text(json.dumps(schema))
    for index, form in enumerate(["plain", "encoded"]):
        pathlib.Path(f"{form}-{seed}.json").write_text("\n".join(one[index] for one in records))


def check(seed, schema, records):
    consumer = Consumer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "group.id": "check", "enable.auto.commit": False})
    for form in ["plain", "encoded"]:
        consumer.assign([TopicPartition(f"{form}-{seed}", 0, OFFSET_BEGINNING)])
        for message, (plain, _, expected) in zip(consumer.consume(RECORDS, 30), records, strict=True):
            datum = io.BytesIO(message.value())
            assert datum.read(5) == struct.pack(">bi", 0, seed)
            decoded = fastavro.schemaless_reader(datum, schema)
            assert (decoded, datum.read()) == (expected, b""), (form, seed, plain, decoded)
    consumer.close()


for seed in range(int(sys.argv[2])):
    {"write": write, "check": check}[sys.argv[1]](seed, *case(seed))
