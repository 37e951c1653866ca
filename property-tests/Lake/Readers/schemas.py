"""Random schemas in the three formats, records with the odd values of every type, and their bytes.

A value is held as a table must give it back. Dates are days since 1970, times are microseconds, and decimals are
unscaled. The encoders follow the formats' specifications, and share no code with the broker.
"""
import json
import math
import struct
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from random import Random
from typing import Any, Iterable

DAY = 86_400_000_000
FIRST_DAY, LAST_DAY = -719_162, 2_932_896
EPOCH = datetime(1970, 1, 1)
REALS = [0.0, -0.0, 2.5, -1.5, 16_777_216.0, math.inf, -math.inf, math.nan]
TIMES = [0, 1, -1, 999, -1001, -DAY, DAY - 1, 1_700_000_000_123_456, -2_000_000_000_000_001]

# Bounds of text and bytes are cut at 32 bytes. No character follows U+10FFFF, and a surrogate follows U+D7FF.
ODD: dict[str, list[Any]] = {
    "boolean": [False, True],
    "int": [0, 1, -1, 128, 2**31 - 1, -(2**31)],
    "long": [0, -1, 2**31, 2**53 + 1, 2**63 - 1, -(2**63)],
    "float": REALS + [0.10000000149011612, 2.0**-149, 3.4028234663852886e38],
    "double": REALS + [0.1, 5e-324, -1.7976931348623157e308, 1e21],
    "date": [0, -1, 59, -365, 19_999, FIRST_DAY, LAST_DAY],
    "time": [0, 1, 999, 43_200_000_000, DAY - 1],
    "timestamp": TIMES + [FIRST_DAY * DAY, LAST_DAY * DAY + DAY - 1],
    "local": TIMES,
    "string": ["", " ", "a", "Z", "null", "a/b=c%2F #?+", "'\"\\\n", "é", "\uffff", "😀", "a" * 32, "a" * 33,
               "a" * 40 + "b", "a" * 31 + "€uro", "a" * 31 + "\x7fz", "日本" * 9, "\ud7ff" * 12, "\U0010ffff" * 9],
    "binary": [b"", b"\0", b"a", b"\x7f", b"\x80", b"\xff", b"a" * 33, b"a" + b"\xff" * 40, b"\xff" * 33],
}


@dataclass
class Field:
    """A field of a schema, with the kind of its column, the schema's name for its type, and its possible values."""

    kind: str
    source: str = ""
    values: list[Any] = field(default_factory=list)
    parts: list["Field"] = field(default_factory=list)
    name: str = ""
    precision: int = 0
    scale: int = 0
    is_added: bool = False
    is_widened: bool = False


def plain(kind: str, *sources: str) -> list[Field]:
    return [Field(kind, source, ODD[kind]) for source in sources]


def decimal(source: str, precision: int, scale: int) -> Field:
    most = 10**precision - 1
    values = [0, 5, -5, 128, -450, most, -most, most // 7, min(most, 10**15 - 1)]
    return Field("decimal", source, values, precision=precision, scale=scale)


def leaves_of(language: str, random: Random) -> list[Field]:
    """A field of each type without parts."""
    if language == "JSON":
        return [
            *plain("boolean", "boolean"), *plain("long", "integer"), *plain("string", "string"),
            *plain("date", "date"), *plain("timestamp", "date-time"), decimal("number", 38, 2),
            Field("double", "number", [value for value in ODD["double"] if math.isfinite(value)]),
        ]
    common = [*plain("float", "float"), *plain("double", "double"), *plain("string", "string"),
              *plain("binary", "bytes")]
    if language == "PROTOBUF":
        return [
            *common, *plain("boolean", "bool"), *plain("int", "int32", "sint32", "sfixed32"),
            *plain("long", "int64", "sint64"), *plain("timestamp", "google.protobuf.Timestamp"),
            Field("long", "uint32", [0, 2**31, 2**32 - 1]),
            Field("decimal", "uint64", [0, 7, 2**53 + 1, 2**63, 2**64 - 1], precision=20),
        ]
    return [
        *common, *plain("boolean", "boolean"), *plain("int", "int"), *plain("long", "long"), *plain("date", "date"),
        *plain("time", "time-micros"), *plain("timestamp", "timestamp-micros"),
        *plain("local", "local-timestamp-micros"),
        *(decimal("decimal", digits, random.choice([0, 2, digits])) for digits in (random.randint(3, 9), 18, 19, 38)),
        Field("time", "time-millis", [0, 1000, DAY - 1000]),
        Field("timestamp", "timestamp-millis", [time // 1000 * 1000 for time in ODD["timestamp"]]),
        Field("timestamp", "timestamp-nanos", TIMES),
        Field("string", "enum", ["b", "A", "c"]),
        Field("string", "uuid", [f"{digit * 8}-0000-4000-8000-{digit * 12}" for digit in "078f"]),
        Field("binary", "fixed", [b"\0\0", b"\x7f\xff", b"\x80\0", b"\xff\xff"]),
    ]


def random_schema(language: str, random: Random, copies: int, changes: bool, more: Iterable[Field] = ()) -> Field:
    """A record with each type so many times. With changes, its second version adds fields and widens numbers."""
    root = Field("struct", name="root")
    structs = [root]
    leaves = [leaf for _ in range(copies) for leaf in leaves_of(language, random)] + list(more)
    random.shuffle(leaves)
    for number, leaf in enumerate(leaves):
        # Many columns get only tame values, as one odd value may cost a whole column its statistics.
        values = random.sample(leaf.values, min(len(leaf.values), random.choice([2, 3, 5, 20])))
        if leaf.source == "enum":
            values = leaf.values
        made = replace(leaf, name=f"f{number}", values=values)
        made.is_widened = changes and leaf.source in ("int", "int32", "float") and language != "JSON" and (
            leaf.source != "float" or language == "AVRO")
        parent = random.choice(structs) if random.random() < 0.2 else root
        for kind in random.choice([[]] * 12 + [["struct"], ["struct"], ["list"], ["map"], ["struct", "list"]]):
            made = Field(kind, parts=[made], name=made.name + kind[0])
        made.is_added = changes and bool(parent.parts) and random.random() < 0.2
        parent.parts.append(made)
        if made.kind == "struct":
            structs.append(made)
    return root


def version_of(of: Field, version: int) -> Field:
    parts = [version_of(part, version) for part in of.parts if version == 2 or not part.is_added]
    if version == 2 and of.is_widened:
        kind = "double" if of.kind == "float" else "long"
        source = "int64" if of.source == "int32" else kind
        return replace(of, kind=kind, source=source, values=of.values + ODD[kind][-2:])
    return replace(of, parts=parts)


def random_value(of: Field, language: str, random: Random, may_be_null: bool = False) -> Any:
    # Protobuf has no null in a list or a map, and cannot tell an empty one from a missing one.
    has_nulls = language != "PROTOBUF"
    if may_be_null and random.random() < 0.2 and (has_nulls or of.kind not in ("list", "map")):
        return None
    if of.kind == "struct":
        return {part.name: random_value(part, language, random, True) for part in of.parts}
    if of.kind in ("list", "map"):
        items = [random_value(of.parts[0], language, random, has_nulls) for _ in range(random.randrange(3))]
        return items if of.kind == "list" else list(zip(["", "ké"], items))
    return random.choice(of.values)


def typed(of: Field, value: Any) -> Any:
    """A value without parts as Python's type for its column."""
    if of.kind == "decimal":
        return Decimal(f"{value}e-{of.scale}")
    if of.kind == "date":
        return (EPOCH + timedelta(days=value)).date()
    if of.kind in ("time", "timestamp", "local"):
        time = EPOCH + timedelta(microseconds=value)
        return time.time() if of.kind == "time" else time if of.kind == "local" else time.replace(tzinfo=timezone.utc)
    return value


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + varint(number // 128)


def zigzag(number: int) -> bytes:
    return varint(2 * number if number >= 0 else -2 * number - 1)


def avro_type(of: Field) -> Any:
    parts = [["null", avro_type(part)] for part in of.parts]
    if of.kind == "struct":
        fields = [{"name": part.name, "type": union, "default": None} for part, union in zip(of.parts, parts)]
        return {"type": "record", "name": of.name, "fields": fields}
    if parts:
        return {"type": "array", "items": parts[0]} if of.kind == "list" else {"type": "map", "values": parts[0]}
    if of.kind in ("date", "time", "timestamp", "local"):
        return {"type": "int" if of.source in ("date", "time-millis") else "long", "logicalType": of.source}
    return {
        "decimal": {"type": "bytes", "logicalType": "decimal", "precision": of.precision, "scale": of.scale},
        "enum": {"type": "enum", "name": of.name, "symbols": of.values},
        "fixed": {"type": "fixed", "name": of.name, "size": 2},
        "uuid": {"type": "string", "logicalType": "uuid"},
    }.get(of.source, of.source)


def avro(of: Field, value: Any) -> bytes:
    def union(part: Field, inner: Any) -> bytes:
        return zigzag(0) if inner is None else zigzag(1) + avro(part, inner)

    def counted(content: bytes) -> bytes:
        return zigzag(len(content)) + content

    if of.kind == "struct":
        return b"".join(union(part, value[part.name]) for part in of.parts)
    if of.parts:
        items = [union(of.parts[0], item) if of.kind == "list"
                 else counted(item[0].encode()) + union(of.parts[0], item[1]) for item in value]
        return (zigzag(len(items)) if items else b"") + b"".join(items) + zigzag(0)
    if of.source == "enum":
        return zigzag(of.values.index(value))
    if of.source in ("boolean", "fixed"):
        return bytes([value] if of.source == "boolean" else value)
    if of.kind in ("float", "double"):
        return struct.pack("<" + of.kind[0], value)
    if of.kind == "decimal":
        return counted(value.to_bytes(value.bit_length() // 8 + 1, "big", signed=True))
    if of.kind in ("string", "binary"):
        return counted(value.encode() if of.kind == "string" else value)
    return zigzag(value // 1000 if "millis" in of.source else value * 1000 + 999 if "nanos" in of.source else value)


def number_of(of: Field) -> int:
    """A Protobuf field keeps its number in every version."""
    return int(of.name.strip("fslm")) + 1


def protobuf_type(of: Field) -> str:
    lines = []
    for part in of.parts:
        inner = part.parts[0] if part.kind in ("list", "map") else part
        name = inner.source or inner.name.upper()
        label = {"list": f"repeated {name}", "map": f"map<string, {name}>"}.get(part.kind, f"optional {name}")
        lines += [protobuf_type(inner)] if inner.parts else []
        lines.append(f"{label} {part.name} = {number_of(part)};")
    return f"message {of.name.upper()} {{ {' '.join(lines)} }}"


def protobuf(of: Field, value: Any) -> bytes:
    return b"".join(protobuf_field(part, number_of(part), value[part.name]) for part in of.parts)


def protobuf_field(of: Field, number: int, value: Any) -> bytes:
    def counted(content: bytes, tag: int = number) -> bytes:
        return varint(tag * 8 + 2) + varint(len(content)) + content

    if value is None:
        return b""
    if of.kind == "struct":
        return counted(protobuf(of, value))
    if of.kind == "list":
        return b"".join(protobuf_field(of.parts[0], number, item) for item in value)
    if of.kind == "map":
        return b"".join(counted(counted(key.encode(), 1) + protobuf_field(of.parts[0], 2, item)) for key, item in value)
    if of.kind in ("timestamp", "nanos"):
        seconds, nanos = divmod(value * (1 if of.kind == "nanos" else 1000), 10**9)
        return counted(b"\x08" + varint(seconds % 2**64) + b"\x10" + varint(nanos))
    if of.kind in ("string", "binary"):
        return counted(value.encode() if of.kind == "string" else value)
    if layout := {"float": "<f", "double": "<d", "sfixed32": "<i"}.get(of.source):
        return varint(number * 8 + (1 if of.source == "double" else 5)) + struct.pack(layout, value)
    return varint(number * 8) + (zigzag(value) if of.source.startswith("sint") else varint(value % 2**64))


def json_type(of: Field) -> dict[str, Any]:
    parts = [json_type(part) for part in of.parts]
    if of.kind == "struct":
        return {"type": ["object", "null"], "properties": {part.name: inner for part, inner in zip(of.parts, parts)}}
    if of.kind == "list":
        return {"type": ["array", "null"], "items": parts[0]}
    if of.kind == "map":
        return {"type": ["object", "null"], "additionalProperties": parts[0]}
    if of.kind == "verbatim":
        return dict(json.loads(of.source))
    if of.kind in ("date", "timestamp"):
        return {"type": ["string", "null"], "format": of.source}
    return {"type": [of.source, "null"], **({"multipleOf": 0.01} if of.kind == "decimal" else {})}


def json_text(of: Field, value: Any) -> str:
    if value is None:
        return "null"
    if of.kind == "struct":
        return "{" + ",".join(f'"{part.name}":{json_text(part, value[part.name])}' for part in of.parts) + "}"
    if of.kind == "list":
        return "[" + ",".join(json_text(of.parts[0], item) for item in value) + "]"
    if of.kind == "map":
        return "{" + ",".join(f'"{key}":{json_text(of.parts[0], item)}' for key, item in value) + "}"
    if of.kind == "verbatim":
        return str(value)
    if of.kind in ("date", "timestamp"):
        return f'"{typed(of, value).isoformat()}"'
    return f"{typed(of, value):f}" if of.kind == "decimal" else json.dumps(value)


def schema_text(language: str, root: Field) -> str:
    if language == "PROTOBUF":
        return 'syntax = "proto3"; import "google/protobuf/timestamp.proto"; ' + protobuf_type(root)
    return json.dumps(avro_type(root) if language == "AVRO" else json_type(root) | {"type": "object"})


def encode(language: str, root: Field, value: Any) -> bytes:
    """The bytes that follow the schema's id in a record."""
    if language == "PROTOBUF":
        return b"\0" + protobuf(root, value)
    return avro(root, value) if language == "AVRO" else json_text(root, value).encode()
