"""Helpers for the image tests, which run inside property-tests/servers/containers.sh."""

import subprocess
import time
from collections.abc import Callable
from pathlib import Path

REPOSITORY = Path(__file__).resolve().parents[2]
IMAGE = "localhost/tansu"
KCAT_IMAGE = "localhost/kcat"


def run(*command: str | Path, text: str = "") -> str:
    """Runs a command with a text as its input, and returns its output."""
    result = subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, cwd=REPOSITORY, check=False)
    assert result.returncode == 0, f"{command} exited with code {result.returncode}:\n{result.stdout}"
    return result.stdout.strip()


def succeeds(*command: str) -> bool:
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 180
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.5)


def logs(container: str) -> str:
    command = ["podman", "logs", container]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False).stdout


def kcat(options: list[str], *arguments: str, text: str = "") -> str:
    """Runs kcat in a container with these options of `podman run`."""
    return run("podman", "run", "--rm", "-i", *options, KCAT_IMAGE, "timeout", "120", "kcat", *arguments, text=text)
