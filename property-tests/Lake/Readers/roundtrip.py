"""Checks that each value of a record is in its row, exactly, and that an excluded field is nowhere.

    python roundtrip.py SEED               prints the topics for Readers.fs
    python roundtrip.py SEED LAKE READER   rebuilds each record from its row, and prints the differences
"""
import json
import os
import re
import struct
import sys
from base64 import b64decode
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Any, Iterator

from judge import DeltaArrow, PyIceberg
from schemas import (
    EPOCH, Field, decimal, encode, number_of, protobuf_field, random_schema, random_value, schema_text, typed, varint,
    version_of,
)
from topics import Topic

TIME = re.compile(r"(\d{4}-\d\d-\d\d)(?:[Tt ](\d\d:\d\d:\d\d)(?:\.(\d+))?(?:[Zz]|([+-]\d\d):?(\d\d))?)?")
NUMBERS = ["1", "20.50", "1460288215104127001", "1460288215104127000", "0.10000000000000001", "1e400", "1e-400"]
TIMES = ["2026-03-02T10:15:00.250+0100", "2026-03-02 10:15:00-01:30", "2026-03-02t09:15:00z", "2026-03-02T09:15:00",
         "1969-12-31T23:59:59.999999999Z", "2026-03-02T09:15:00.0000000001Z", "2026-03-02", "soon"]


def verbatim(texts: list[str], **schema: Any) -> Field:
    return Field("verbatim", json.dumps(schema | {"type": [schema["type"], "null"]}), texts)


# The types whose columns round or cut some values. Avro's nanoseconds are among the usual types.
INEXACT = {
    "AVRO": [decimal("decimal", 50, 10), decimal("decimal", 39, 0)],
    "PROTOBUF": [Field("nanos", "google.protobuf.Timestamp", [0, 1, -1, 1000, 1_700_000_000_123_456_789])] * 2,
    "JSON": [
        verbatim(NUMBERS, type="number"),
        verbatim(["7", "1e3", "18446744073709551616"], type="integer"),
        verbatim(["0.05", "1e40"], type="number", multipleOf=0.01),
        *(verbatim([json.dumps(time) for time in TIMES], type="string", format=name) for name in ("date-time", "date")),
    ] * 2,
}


@dataclass
class Record:
    """A value, with the fields that its producer wrote, and those that its schema declares."""

    written: Field
    declared: Field
    value: Any


@dataclass
class Case:
    """A topic, its records in the order of their offsets, and the path that its table excludes."""

    plan: dict[str, Any]
    language: str
    records: list[Record]
    excluded: list[str]


def unwidened(of: Field) -> Field:
    return replace(of, parts=[unwidened(part) for part in of.parts], is_widened=False)


def paths_of(of: Field) -> Iterator[list[str]]:
    """The paths of the fields and of one key in each map. They skip the indexes of lists."""
    for part in of.parts:
        step: list[str] = [] if of.kind == "list" else ["ké" if of.kind == "map" else part.name]
        # A struct without its only field would have no column.
        yield from [step] if of.kind == "map" or len(of.parts) > 1 else []
        yield from (step + path for path in paths_of(part))


def random_case(random: Random, name: str, language: str, infers: bool) -> Case:
    root = random_schema(language, random, 1, True, INEXACT[language])
    versions = [version_of(root, 1), version_of(root, 2)]
    paths = list(paths_of(versions[0]))
    excluded = random.choice([path for path in paths if len(path) > 1] or paths) if name.endswith("-0") else []
    plan: dict[str, Any] = {
        "name": name,
        "configs": {"tansu.lake.schema": "infer" if infers else "auto"},
        "schemas": [{"schemaType": language, "schema": schema_text(language, one)} for one in versions if not infers],
        "commits": [],
    }
    plan["configs"] |= {"tansu.lake.exclude": ".".join(excluded)} if excluded else {}
    records: list[Record] = []
    for version in (0, 1, 0):
        # A producer may send the new fields before their schema is registered. Avro cannot.
        written = versions[version] if version or language == "AVRO" else version_of(unwidened(root), 2)
        values = [random_value(written, language, random) for _ in range(8)]
        records += [Record(written, versions[version], value) for value in values]
        plan["commits"].append({"rows": len(records), "records": [
            {"key": "", "timeMs": 1000, "header": "", "schema": None if infers else version,
             "value": encode(language, written, value).hex()} for value in values]})
    return Case(plan, "INFER" if infers else language, records, excluded)


def cases_of(seed: str) -> list[Case]:
    random = Random(seed)
    return [random_case(random, f"{kind.lower()}-{number}", kind.replace("INFER", "JSON"), kind == "INFER")
            for kind in ("AVRO", "PROTOBUF", "JSON", "INFER") for number in range(3)]


def seconds_of(time: Any) -> Any:
    """A time in any form, as exact seconds since 1970. Any other text stays as it is."""
    if not (match := TIME.fullmatch(time.isoformat() if isinstance(time, date) else time)):
        return time
    day, clock, fraction, hours, minutes = match.groups()
    since = datetime.fromisoformat(f"{day}T{clock or '00:00:00'}") - EPOCH
    ahead = timedelta(hours=int(hours), minutes=int(hours[0] + minutes)) if hours else timedelta()
    return (since - ahead) // timedelta(seconds=1) + Decimal(f"0.{fraction or 0}")


def exact(of: Field, value: Any) -> Any:
    """A value from a column or from kafka_rest, in a form that does not tell where it was."""
    if isinstance(value, float):
        return "NaN" if value != value else Decimal(repr(value))
    if of.source == "timestamp-nanos" and isinstance(value, int):
        return Decimal(value).scaleb(-9)
    if of.kind == "decimal" and isinstance(value, str):
        return Decimal(value)
    return seconds_of(value) if isinstance(value, date) or (isinstance(value, str) and of.kind != "string") else value


def sent(of: Field, value: Any) -> Any:
    if of.kind == "verbatim":
        return exact(of, json.loads(value, parse_float=Decimal))
    if of.kind == "nanos" or of.source == "timestamp-nanos":
        return Decimal(value if of.kind == "nanos" else value * 1000 + 999).scaleb(-9)
    return value if of.kind == "time" else exact(of, typed(of, value))


def plain(value: Any) -> Any:
    """Turns maps into dictionaries, merges the columns of each field, and drops the null ones."""
    if isinstance(value, list):
        is_map = bool(value) and isinstance(value[0], tuple)
        return {key: plain(item) for key, item in value} if is_map else [plain(item) for item in value]
    if isinstance(value, dict):
        return {name.split("_")[0]: plain(item) for name, item in value.items() if item is not None}
    return value


def rebuilt(row: dict[str, Any]) -> Any:
    root = plain({name: value for name, value in row.items() if not name.startswith("kafka_")})
    for pointer, value in json.loads(row.get("kafka_rest") or "{}", parse_float=Decimal).items():
        *steps, last = pointer.split("/")[1:]
        place = root
        for step in steps:
            place = place[int(step) if isinstance(place, list) else step]
        place[int(last) if isinstance(place, list) else last] = value
    return root


def unknown_bytes(number: int, values: list[dict[str, Any]]) -> bytes:
    def item(kind: str, value: Any) -> bytes:
        if kind == "varint":
            return varint(number * 8) + varint(value)
        if kind in ("fixed32", "fixed64"):
            return varint(number * 8 + (5 if kind == "fixed32" else 1)) + struct.pack(
                "<I" if kind == "fixed32" else "<Q", value)
        content = value.encode() if kind == "text" else b64decode(value)
        return varint(number * 8 + 2) + varint(len(content)) + content

    return b"".join(item(*next(iter(value.items()))) for value in values)


def differences(case: Case, record: Record, found: Any, path: list[str]) -> Iterator[str]:
    of, value = record.written, None if path == case.excluded != [] else record.value
    if of.parts and isinstance(found, str):
        found = json.loads(found, parse_float=Decimal)
    if found == [] and (of.kind == "map" or (value is None and of.parts[0].kind == "struct")):
        # pyiceberg builds a list of structs anew, and drops its nulls.
        found = None if value is None else {}
    if value is None or found is None or not of.parts:
        expected = None if value is None else value if of.parts else sent(of, value)
        if exact(of, found) != expected:
            yield f"{'.'.join(path)} ({of.source}) is {found!a}, not {expected!a}"
    elif of.kind == "list":
        yield from [f"{'.'.join(path)} has {len(found)} elements"] if len(found) != len(value) else []
        for item, inner in zip(value, found):
            yield from differences(case, Record(of.parts[0], record.declared.parts[0], item), inner, path)
    else:
        found, declared = dict(found), {part.name: part for part in record.declared.parts}
        for name, item in dict(value).items():
            part = next(part for part in of.parts if of.kind == "map" or part.name == name)
            if case.language == "PROTOBUF" and part.name not in declared:
                number = number_of(part)
                if unknown_bytes(number, found.pop(f"#{number}", [])) != protobuf_field(part, number, item):
                    yield f"the unknown field {'.'.join([*path, name])} differs"
                continue
            field = Record(part, declared.get(part.name, part), item)
            yield from differences(case, field, found.pop(name, None), [*path, name])
        # pyiceberg reads a list of structs as empty if the record's schema lacks it.
        yield from (f"{'.'.join([*path, name])} was not sent" for name, item in found.items() if item != [])


def main(seed: str, lake: str, name: str) -> None:
    count = 0
    for case in cases_of(seed):
        topic = Topic(case.plan["name"], Field("struct"), False, "none", {})
        reader = {"pyiceberg": PyIceberg, "pyarrow": DeltaArrow}[name](f"{lake}/{topic.name}", topic)
        rows = sorted(reader.read([]).to_pylist(), key=lambda row: row["kafka_offset"])
        for row, record in zip(rows, case.records, strict=True):
            count += 1
            for difference in differences(case, record, rebuilt(row), []):
                print(f"{topic.name} at {row['kafka_offset']}: {difference}")
            if row.get("kafka_type") != {"AVRO": "root", "PROTOBUF": "ROOT"}.get(case.language):
                print(f"{topic.name} at {row['kafka_offset']} has the type {row.get('kafka_type')}")
    print(f"{count} records", flush=True)


if __name__ == "__main__":
    if len(sys.argv) == 2:
        print(json.dumps([case.plan for case in cases_of(sys.argv[1])]), flush=True)
    else:
        main(*sys.argv[1:])
    # The threads of delta-rs and pyarrow can abort a Python that shuts down.
    os._exit(0)
