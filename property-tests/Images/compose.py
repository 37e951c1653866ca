#!/usr/bin/env python3
"""Starts a profile of compose.yaml with Docker Compose, on the built image and the stand-ins: compose.py PROFILE"""

import re
import subprocess
import sys
import urllib.request

from engine import IMAGE, REPOSITORY, kcat, logs, run, succeeds, until

PROFILE = sys.argv[1]
BROKER = f"tansu-{PROFILE}"
CONTAINER = f"test-{BROKER}-1"
COMPOSE = [str(REPOSITORY / "artifacts/compose/bin/docker-compose"), "--project-name=test", f"--profile={PROFILE}"]


def up() -> None:
    with subprocess.Popen([*COMPOSE, "up", "--detach", "--no-build", "--pull=never"], cwd=REPOSITORY) as compose:

        def is_done() -> bool:
            # Podman needs systemd to run health checks by itself.
            for container in run("podman", "ps", "--quiet").split():
                succeeds("podman", "healthcheck", "run", container)
            return compose.poll() is not None

        try:
            until("Compose has started the services", is_done)
        finally:
            compose.kill()
    assert compose.returncode == 0, "Compose failed"
    until("the topic exists", lambda: succeeds("podman", "exec", CONTAINER, "/tansu", "topic", "describe", "example"))


def from_machine(*arguments: str, text: str = "") -> str:
    return kcat(["--network=host"], "-b", "127.0.0.1:9092", "-t", "example", *arguments, text=text)


def from_container(*arguments: str, text: str = "") -> str:
    return kcat(["--network=test_default"], "-b", f"{BROKER}:29092", "-t", "example", *arguments, text=text)


def main() -> None:
    # An interrupted run may have left its volumes.
    run(*COMPOSE, "down", "--volumes")

    # Compose would give this name to the result of `build: .`.
    run("podman", "tag", IMAGE, f"docker.io/library/test-{BROKER}")
    up()
    assert "with 3 partitions" in from_machine("-L"), "the topic of the inline file"
    from_machine("-P", text="machine\n")
    from_container("-P", text="container\n")
    with urllib.request.urlopen("http://127.0.0.1:9100/") as console:
        assert b"<html" in console.read(), "the console"
    assert re.search(r"token", logs(CONTAINER)), "the console's access token is not in the log"

    # The volumes must keep the records when all containers are replaced.
    run(*COMPOSE, "down")
    up()
    for client in [from_machine, from_container]:
        assert sorted(client("-C", "-e", "-q").split()) == ["container", "machine"], "the records"


if __name__ == "__main__":
    try:
        main()
    finally:
        for name in run("podman", "ps", "--all", "--format={{.Names}}").split():
            print(name, logs(name)[-3000:], sep="\n")
