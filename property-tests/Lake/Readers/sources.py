"""Makes the random history of one database table for each seed, and compares Tansu's table with the result.

    python sources.py plan postgres|mysql SEED...        prints the statements and commands of each round as JSON
    python sources.py compare postgres|mysql LAKE        prints each difference

The input of `compare` is a JSON list with each table's seed, the result of its query, and the problem in its status.
"""
import json
import os
import sys
from decimal import Decimal
from random import Random
from typing import Any, Callable, Iterator

from judge import DataFusion, PyIceberg
from schemas import Field
from sqltypes import KEYS, TYPES, SqlType
from topics import Topic

ROUNDS = 4
ENDINGS = ["commit", "rollback"]
UNAVAILABLE = "__debezium_unavailable_value"


class Source:
    """A table in which the column `n` numbers the rows, and `moved` says whether a row's key was updated."""

    def __init__(self, engine: str, seed: int) -> None:
        self.random = random = Random(f"{engine} {seed}")
        self.seed, self.types, self.is_postgres = seed, TYPES[engine], engine == "postgres"
        self.format = ["iceberg", "delta"][seed % 2]
        self.is_flat = random.random() < 0.25
        self.omits_toast = self.is_postgres and random.random() < 0.8
        self.name = f"t{seed}_flat" if self.is_flat else f"t{seed}"
        self.topic = f"shop.public.{self.name}"
        self.partitions = random.choice([1, 3])
        self.keys = [f"k{index}" for index in range(random.choice([1, 1, 2]))]
        self.columns = {key: self.types[random.choice(KEYS[engine])] for key in self.keys}
        self.used_keys: list[str] = []
        self.row_count = self.column_count = 0
        self.rounds = [self.create()]
        for _ in range(ROUNDS):
            self.rounds.append(self.change())

    def new_column(self) -> str:
        # Flattened events do not reveal whether a null may be an omitted value.
        loses_arrays = self.is_flat and self.omits_toast
        usable = [one for one in self.types.values() if not (one.lacks_placeholder and loses_arrays)]
        self.column_count += 1
        name = f"c{self.column_count}"
        self.columns[name] = self.random.choice(usable)
        return f"{name} {self.columns[name].name}"

    def literal(self, name: str) -> str:
        if name not in self.keys and self.random.random() < 0.15:
            return "null"
        return "'" + self.columns[name].make(self.random).replace("'", "''") + "'"

    def values(self) -> list[str]:
        return [name for name in self.columns if name not in self.keys]

    def some_rows(self) -> str:
        divisor = self.random.randint(3, 8)
        return f"n % {divisor} = {self.random.randrange(divisor)}"

    def insert(self) -> str:
        rows = []
        for _ in range(self.random.randint(2, 8)):
            self.used_keys.append(", ".join(map(self.literal, self.keys)))
            key = self.random.choice([self.used_keys[-1], self.random.choice(self.used_keys)])
            self.row_count += 1
            rows.append(f"({self.row_count}, 0, {key}, {', '.join(map(self.literal, self.values()))})")
        target = f"into {self.name} values {', '.join(rows)}"
        return f"insert {target} on conflict do nothing" if self.is_postgres else f"replace {target}"

    def update(self) -> str:
        name = self.random.choice(self.values())
        return f"update {self.name} set {name} = {self.literal(name)} where {self.some_rows()}"

    def update_key(self) -> str:
        change = f"{self.name} set moved = 1, k0 = {self.literal('k0')}"
        change += f" where n = {self.random.randint(1, self.row_count)}"
        if self.is_postgres:
            return f"do $$ begin update {change}; exception when unique_violation then null; end $$"
        return f"update ignore {change}"

    def delete(self) -> str:
        return f"delete from {self.name} where {self.some_rows()}"

    def transaction(self) -> str:
        return "; ".join(["begin", self.delete(), self.insert(), self.update(), self.random.choice(ENDINGS)])

    def truncate(self) -> str:
        # ExtractNewRecordState drops truncations.
        return f"{'delete from' if self.is_flat else 'truncate'} {self.name}; {self.insert()}"

    def alter(self, is_caught_up: bool = False) -> str:
        """Debezium fails if it reads the integers of a PostgreSQL column that has become numeric meanwhile."""
        name = self.random.choice(["k0", self.random.choice(list(self.columns))])
        is_risky = self.is_postgres and self.columns[name].name in ("int", "bigint")
        if self.columns[name].wider and (is_caught_up or not is_risky):
            wider = self.columns[name] = self.types[self.random.choice(self.columns[name].wider)]
            change = f"alter {name} type {wider.name}" if self.is_postgres else f"modify {name} {wider.name}"
        elif name in self.values()[1:]:
            del self.columns[name]
            change = f"drop {name}"
        else:
            change = f"add {self.new_column()}"
        return f"alter table {self.name} {change}"

    def create(self) -> dict[str, Any]:
        columns = [f"{key} {self.columns[key].name}" for key in self.keys]
        columns += [self.new_column() for _ in range(self.random.randint(2, 7))]
        columns += [f"primary key ({', '.join(self.keys)})"]
        sql = f"create table {self.name} (n int, moved int, {', '.join(columns)});"
        if self.is_postgres and not self.omits_toast:
            sql += f"alter table {self.name} replica identity full;"
        configs = ["mode=upsert", "schema=infer"] if self.is_flat else ["mode=cdc"]
        configs += [f"commit.ms={self.random.choice([100, 3000])}"]
        configs += [f"partition.by={self.random.choice(['day', 'moved'])}"]
        options = "".join(f" --config tansu.lake.{config}" for config in configs)
        command = f"topic create {self.topic} -p {self.partitions} --config tansu.lake={self.format}{options}"
        return {"commands": [command], "sql": f"{sql} {self.insert()}; {self.insert()};"}

    def change(self) -> dict[str, Any]:
        weights: dict[Callable[[], str], int] = {
            self.insert: 10, self.update: 16, self.update_key: 4, self.delete: 4, self.transaction: 4, self.alter: 3,
            self.truncate: 1,
        }
        steps = self.random.choices(list(weights), list(weights.values()), k=8)
        commands = []
        if self.random.random() < 0.15:
            self.partitions += 1
            commands.append(f"topic alter {self.topic} --partitions {self.partitions} --yes")
        # The worker is not killed in the last round, and so replays nothing from before it.
        first = self.alter(is_caught_up=len(self.rounds) == ROUNDS)
        return {"commands": commands, "sql": f"{first};\n" + "".join(f"{step()};\n" for step in steps)}

    def query(self) -> str:
        if self.is_postgres:
            return f"select coalesce(jsonb_agg(t), '[]')::text from {self.name} t"
        members = ", ".join(
            f"'{name}', " + (f"hex({name})" if kind.name == "blob" else f"cast({name} as char)")
            for name, kind in self.columns.items())
        return f"select coalesce(json_arrayagg(json_object('n', n, 'moved', moved, {members})), '[]') from {self.name}"

    def plan(self) -> dict[str, Any]:
        return dict(seed=self.seed, topic=self.topic, format=self.format, rounds=self.rounds, query=self.query())


def normal(kind: SqlType, value: Any) -> Any:
    return None if value is None else kind.normal(value)


def differences(source: Source, lake: str, wanted: list[dict[str, Any]], problem: str) -> Iterator[str]:
    reader = {"iceberg": PyIceberg, "delta": DataFusion}[source.format]
    topic = Topic(source.topic, Field("struct"), False, "none", {})
    rows = reader(f"{lake}/{source.topic}", topic).read(["*"]).to_pylist()
    by_number = {row["n"]: row for row in wanted}
    if sorted(row["n"] for row in rows) != sorted(by_number):
        yield f"has the rows {sorted(row['n'] for row in rows)} instead of {sorted(by_number)}"
        return
    for row in rows:
        rest = json.loads(row.get("kafka_rest") or "{}")
        for name, kind in source.columns.items():
            # After a change of type, a value is in a column with a suffix, or else beside the row.
            places = [value for column, value in row.items() if column.split("_")[0] == name and value is not None]
            value, expected = rest.get(f"/{name}", places[0] if places else None), by_number[row["n"]][name]
            if value == UNAVAILABLE:
                # Only a new key loses a value. An array that was set to null looks like an omitted one.
                if source.omits_toast and (row["moved"] or (kind.lacks_placeholder and expected is None)):
                    continue
                value = places[0] if places and kind.lacks_placeholder else None
            if normal(kind, value) != normal(kind, expected):
                yield f"row {row['n']} has {value!a:.80} instead of {expected!a:.80} in {name} {kind.name}; rest {rest}"
    suffixed = [column for row in rows[:1] for column in row if "_" in column and not column.startswith("kafka_")]
    if not source.is_flat and bool(suffixed) != ("split between columns" in problem):
        yield f"has the problem {problem!a} with the further columns {suffixed}"
    rests = "".join(row.get("kafka_rest") or "" for row in rows)
    if (UNAVAILABLE in rests) != ("did not send" in problem) or (rests and not problem) or "dead letter" in problem:
        yield f"has the problem {problem!a} with {rests!a:.200} in kafka_rest"


def main(command: str, engine: str, *arguments: str) -> None:
    if command == "plan":
        print(json.dumps([Source(engine, int(seed)).plan() for seed in arguments]), flush=True)
        return
    for table in json.load(sys.stdin):
        source, wanted = Source(engine, table["seed"]), json.loads(table["rows"], parse_float=Decimal)
        for difference in differences(source, arguments[0], wanted, table["problem"]):
            print(source.name, difference, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
    # The threads of delta-rs and pyarrow can abort a Python that shuts down.
    os._exit(0)
