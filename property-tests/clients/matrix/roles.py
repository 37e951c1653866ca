"""Runs the roles of a Python client, each on its own thread."""
import logging
import os
import threading
import time
from typing import Callable

# The password of the user `matrix`, if the cell needs a login.
PASSWORD = os.environ.get("MATRIX_PASSWORD")


class Role:
    """A producer, consumer or pipeline, as an argument describes it."""

    def __init__(self, argument: str) -> None:
        self.kind, self.name, self.brokers, interval_ms, *self.topics = argument.split()
        self.interval_seconds = int(interval_ms) / 1000

    def print(self, line: str) -> None:
        os.write(1, f"{self.name} {line}\n".encode())

    def receive(self, topic: str, partition: int, offset: int, key: bytes) -> bytes:
        """Prints a record, and returns the key of its copy."""
        text = f"{topic} {partition} {offset} {key.decode()}"
        self.print(f"received {text}")
        return text.encode()


def login_arguments() -> dict[str, str]:
    """Returns the arguments with which kafka-python and aiokafka log in."""
    if PASSWORD is None:
        return {}
    return {
        "security_protocol": "SASL_PLAINTEXT",
        "sasl_mechanism": "PLAIN",
        "sasl_plain_username": "matrix",
        "sasl_plain_password": PASSWORD,
    }


def new_key() -> bytes:
    return b"%d" % time.time_ns()


def run(arguments: list[str], **loops: Callable[[Role], None]) -> None:
    """Runs each role's loop, and restarts it after a failure."""

    def supervise(role: Role) -> None:
        while True:
            try:
                loops[role.kind](role)
            except Exception as failure:
                role.print(f"failed {failure!r}")
                time.sleep(1)

    logging.basicConfig()
    for argument in arguments:
        threading.Thread(target=supervise, args=(Role(argument),)).start()
    threading.Event().wait()
