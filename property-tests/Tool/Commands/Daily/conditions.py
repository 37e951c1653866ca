"""Prints random records and conditions for a seed as JSON, with the records that each condition selects.

The verdicts come from Python's own numbers and datetimes. They never read the texts that the filter reads.
"""

import json
import operator
import random
import sys
from datetime import datetime, timedelta, timezone
from decimal import Decimal
from typing import Any

SIGNS: dict[str, Any] = {"=": operator.eq, "<": operator.lt, "<=": operator.le, ">": operator.gt, ">=": operator.ge}
ZONES = [timezone(timedelta(minutes=minutes)) for minutes in (0, 60, -300, 345, 840, -720)]
EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc)
MS = timedelta(milliseconds=1)

dice = random.Random(int(sys.argv[1]))


def instant(micros: tuple[int, ...] = (0, 0, 1, 250_000, 250_001)) -> datetime:
    """Draws from few times around the end of a year, so that many are equal or on other days in other zones."""
    step = timedelta(hours=dice.choice([-24, -5, -1, 0, 1, 13, 24]), microseconds=dice.choice(micros))
    return datetime(2026, 1, 1, tzinfo=timezone.utc) + step


def time_text(time: datetime) -> tuple[datetime, str]:
    """Returns one way to write a time, and the time in the zone of that text. It is naive if the text has none."""
    zoned = time.astimezone(dice.choice(ZONES))
    plain = time.replace(tzinfo=None)
    forms = [(zoned, zoned.isoformat()), (zoned, zoned.isoformat(" ", "microseconds"))]
    forms += [(zoned, zoned.strftime("%Y-%m-%dT%H:%M:%S.%f000%z"))]
    forms += [(time, plain.isoformat() + "Z"), (plain, plain.isoformat())]
    forms += [(time, plain.isoformat(" ") + zone) for zone in (" UTC", " GMT")]
    if plain.second == plain.microsecond == 0:
        forms += [(zoned, zoned.isoformat("T", "minutes")), (plain, plain.isoformat(" ", "minutes"))]
    if plain.time() == datetime.min.time():
        forms += [(plain, plain.date().isoformat())]
    return dice.choice(forms)


def number() -> Decimal:
    return Decimal(dice.choice(["-10", "-2.5", "0", "2", "2.50", "10", "1e1", "9007199254740992", "9007199254740993"]))


def word() -> str:
    return dice.choice(["FAILED", "NEW", "new", "NEW,FAILED", "FAIL*", "Müller", "Z"])


def field(name: str) -> tuple[Any, str]:
    """Returns a value and its JSON."""
    if name == "at":
        time, text = time_text(instant())
        return time.replace(tzinfo=time.tzinfo or timezone.utc), json.dumps(text)
    if name == "n":
        amount = number()
        return amount, dice.choice([str(amount), f'"{amount}"'])
    text = word()
    return text, json.dumps(text, ensure_ascii=dice.random() < 0.5)


def record() -> dict[str, Any]:
    values: dict[str, list[Any]] = {"timestamp": [instant((0, 250_000))]}
    members = []
    for name in dice.sample(["at", "n", "word"], dice.choice([2, 3, 3])):
        drawn = [field(name) for _ in range(dice.choice([1, 1, 1, 2]))]
        texts = ",".join(text for _, text in drawn)
        values[name] = [value for value, _ in drawn]
        members.append(f'"{name}":' + (texts if len(drawn) == 1 else f"[{texts}]"))
    return {"values": values, "json": "{" + ",".join(members) + "}"}


def condition() -> tuple[str, str, Any, str]:
    """Returns a field, a sign, an operand and its text."""
    name, sign = dice.choice(["timestamp", "at", "n", "word"]), dice.choice([*SIGNS, "!="])
    if name == "n":
        amount = number()
        return name, sign, amount, str(amount)
    if name == "word":
        text = word()
        return name, sign, text, json.dumps(text)
    time = instant()
    is_unix = time.microsecond % 1000 == 0 and dice.random() < 0.2
    time, text = (time, f"@{(time - EPOCH) // MS}") if is_unix else time_text(time)
    return name, sign, time, text


def holds(values: list[Any], sign: str, operand: Any) -> bool:
    if isinstance(operand, datetime) and operand.tzinfo is None:
        values = [value.replace(tzinfo=None) for value in values]
    if sign == "!=":
        return bool(values) and operand not in values
    return any(SIGNS[sign](value, operand) for value in values)


records = [record() for _ in range(60)]
queries = []
for _ in range(400):
    conditions = [condition() for _ in range(dice.choice([1, 1, 2]))]
    selected = [
        index
        for index, one in enumerate(records)
        if all(holds(one["values"].get(name, []), sign, operand) for name, sign, operand, _ in conditions)
    ]
    where = " and ".join(name + sign + text for name, sign, _, text in conditions)
    queries.append({"where": where, "selected": selected})

stored = [{"timestamp": (one["values"]["timestamp"][0] - EPOCH) // MS, "value": one["json"]} for one in records]
print(json.dumps({"records": stored, "queries": queries}))
