"""Column types of PostgreSQL and MySQL: random values, and the form in which values are compared."""
import json
import struct
from dataclasses import dataclass
from datetime import date, datetime, timedelta
from decimal import Decimal
from random import Random
from typing import Any, Callable
from uuid import UUID

Maker = Callable[[Random], str]


@dataclass(frozen=True)
class SqlType:
    name: str
    # Makes the text of a literal.
    make: Maker
    # Normalizes a value, whether the database or a table's reader has returned it.
    normal: Callable[[Any], Any]
    # The types to which a column can be altered without changing its values.
    wider: tuple[str, ...] = ()
    # Whether Debezium sends an unchanged TOAST value as null.
    lacks_placeholder: bool = False


def one_of(*texts: str) -> Maker:
    return lambda random: random.choice(texts)


def sometimes(usual: Maker, *extremes: str) -> Maker:
    return lambda random: random.choice(extremes) if random.random() < 0.25 else usual(random)


def integers(low: int, high: int) -> Maker:
    return sometimes(lambda random: str(random.randint(low, high)), str(low), str(high), "0")


def decimals(precision: int, scale: int) -> Maker:
    digits = integers(1 - 10**precision, 10**precision - 1)
    return lambda random: format(Decimal(f"{digits(random)}e-{scale}"), "f")


def timestamps(first_year: int, last_year: int) -> Maker:
    def make(random: Random) -> str:
        day = datetime(random.randint(first_year, last_year), random.randint(1, 9), random.randint(2, 28))
        return str(day + timedelta(0, random.randrange(86_400), random.choice([0, 100_000, 120_000, 123_456])))

    return make


def dates(random: Random) -> str:
    return timestamps(1000, 9999)(random)[:10]


def long_text(random: Random) -> str:
    """PostgreSQL cannot compress the long ones, and so moves them to its TOAST table."""
    return random.randbytes(random.choice([0, 4, 4, 3000])).hex()


def uuids(random: Random) -> str:
    return str(UUID(bytes=random.randbytes(16)))


def documents(random: Random) -> str:
    return json.dumps({"a": [random.randrange(99), None], "é": long_text(random)})


def number(value: Any) -> Decimal:
    return Decimal(value)


def double(value: Any) -> str:
    return repr(float(value))


def single(value: Any) -> str:
    return double(struct.unpack("f", struct.pack("f", float(value)))[0])


def binary(value: Any) -> bytes:
    return value if isinstance(value, bytes) else bytes.fromhex(value.removeprefix("\\x"))


def document(value: Any) -> Any:
    return json.loads(value) if isinstance(value, str) else value


def instant(value: Any) -> datetime:
    ends = {"infinity": datetime.max, "-infinity": datetime.min}
    return ends.get(value) or datetime.fromisoformat(str(value)).replace(tzinfo=None)


def day(value: Any) -> date:
    return instant(value).date()


def micros(value: Any) -> int:
    if isinstance(value, int):
        return value
    hours, minutes, seconds = map(Decimal, value.removeprefix("-").split(":"))
    return int((hours * 3600 + minutes * 60 + seconds) * 10**6) * (-1 if value.startswith("-") else 1)


def array_of(item: SqlType, lacks_placeholder: bool) -> SqlType:
    def make(random: Random) -> str:
        count = random.choice([0, 2, 2, 1200])
        items = (None if random.random() < 0.05 else item.make(random) for _ in range(count))
        return "{" + ",".join(json.dumps(one, ensure_ascii=False) for one in items) + "}"

    def normal(value: Any) -> Any:
        return [None if one is None else item.normal(one) for one in value]

    return SqlType(f"{item.name}[]", make, normal, (), lacks_placeholder)


WORDS = sometimes(
    lambda random: f"w{random.getrandbits(60)}", "", "thé 😀 \"a\" \\ 'b'\n", "2024-01-01T00:00:00Z", "07")
REALS = sometimes(lambda random: repr(random.uniform(-1e6, 1e6)), "0.1", "1e-30", "3e38")

COMMON = [
    SqlType("smallint", integers(-2**15, 2**15 - 1), number, ("int", "bigint")),
    SqlType("int", integers(-2**31, 2**31 - 1), number, ("bigint", "decimal(38,18)")),
    SqlType("bigint", integers(-2**63, 2**63 - 1), number, ("decimal(38,18)",)),
    SqlType("decimal(12,2)", decimals(12, 2), number, ("decimal(38,18)", "decimal(65,30)")),
    SqlType("decimal(38,18)", decimals(38, 18), number),
    SqlType("decimal(65,30)", decimals(65, 30), number),
    SqlType("varchar(40)", WORDS, str, ("varchar(90)",)),
    SqlType("varchar(90)", WORDS, str),
    SqlType("text", long_text, str),
    SqlType("json", documents, document),
]
POSTGRES = {one.name: one for one in COMMON + [
    SqlType("boolean", one_of("true", "false"), bool),
    SqlType("real", sometimes(REALS, "NaN", "-Infinity"), single),
    SqlType("float8", sometimes(REALS, "NaN", "Infinity", "5e-324"), double),
    SqlType("numeric", sometimes(decimals(20, 5), "1e40", "-1e-40", "1.50"), number),
    SqlType("numeric(5,-2)", one_of("0", "12300", "-9999900"), number),
    SqlType("inet", lambda random: ".".join(map(str, random.randbytes(4))), str),
    SqlType("bytea", lambda random: "\\x" + long_text(random), binary),
    SqlType("jsonb", documents, document),
    SqlType("uuid", uuids, str),
    SqlType("date", sometimes(dates, "0001-01-01", "1582-10-20", "infinity", "-infinity"), day),
    SqlType("time", one_of("00:00", "24:00", "23:59:59.999999", "01:02:03.5"), micros),
    SqlType("timestamp(3)", timestamps(1900, 2100), instant, ("timestamp",)),
    SqlType("timestamp", sometimes(timestamps(1, 9999), "infinity", "-infinity"), instant),
    SqlType("timestamptz", sometimes(timestamps(1600, 9999), "infinity", "-infinity"), instant),
]}
POSTGRES |= {f"{name}[]": array_of(POSTGRES[name], False) for name in ["int", "bigint", "varchar(40)", "uuid"]}
POSTGRES |= {
    f"{name}[]": array_of(POSTGRES[name], True) for name in ["smallint", "float8", "decimal(12,2)", "numeric", "inet"]
}
MYSQL = {one.name: one for one in COMMON + [
    SqlType("tinyint", integers(-128, 127), number, ("int",)),
    SqlType("int unsigned", integers(0, 2**32 - 1), number, ("bigint",)),
    SqlType("double", REALS, double),
    SqlType("blob", long_text, binary),
    SqlType("enum('calm','glad')", one_of("calm", "glad"), str),
    SqlType("set('a','b')", one_of("", "b", "a,b"), str),
    SqlType("year", one_of("1901", "2024", "2155"), number),
    SqlType("date", dates, day),
    SqlType("time(6)", one_of("00:00:00", "838:59:59", "-12:00:00", "23:59:59.999999"), micros),
    SqlType("datetime(3)", timestamps(1600, 9999), instant, ("datetime(6)",)),
    SqlType("datetime(6)", timestamps(1600, 9999), instant),
    SqlType("timestamp(3)", timestamps(1970, 2037), instant, ("timestamp(6)",)),
    SqlType("timestamp(6)", timestamps(1970, 2037), instant),
]}

TYPES = {"postgres": POSTGRES, "mysql": MYSQL}
COMMON_KEYS = ["int", "bigint", "decimal(12,2)", "varchar(40)", "date", "timestamp(3)"]
KEYS = {"postgres": COMMON_KEYS + ["uuid", "timestamptz", "numeric"], "mysql": COMMON_KEYS + ["datetime(3)"]}
