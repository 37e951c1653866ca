#!/usr/bin/env python3
"""Runs the built image as Fly would: with fly.toml's environment, a bucket's secrets, and a small machine's memory.

The "host" network of these containers is the test's own namespace.
"""

import resource
import socket
import struct
import tomllib
import urllib.request
from contextlib import ExitStack

from engine import IMAGE, REPOSITORY, kcat, logs, run, succeeds, until

CONFIG = tomllib.loads((REPOSITORY / "fly.toml").read_text())
SERVICE = CONFIG["services"][0]
ADDRESS = f"{CONFIG['app']}.flycast"
ENDPOINT = "http://127.0.0.1:8333"
KEYS = {"AWS_ACCESS_KEY_ID": "access", "AWS_SECRET_ACCESS_KEY": "secret"}

# A machine's kernel keeps this much of its memory.
KERNEL_MIB = 56


def start(name: str, environment: dict[str, str], *image_and_arguments: str) -> None:
    variables = [f"--env={key}={value}" for key, value in environment.items()]
    run("podman", "run", "--detach", "--network=host", f"--name={name}", *variables, *image_and_arguments)


def start_bucket() -> None:
    image = run("podman", "images", "--format={{.Repository}}:{{.Tag}}", "seaweedfs")
    start("s3", KEYS, image, "server", "-ip=127.0.0.1", "-s3", "-master.volumeSizeLimitMB=64")
    create = ["curl", "-fs", "-X", "PUT", "--aws-sigv4", "aws:amz:auto:s3", "--user", ":".join(KEYS.values())]
    until("the bucket exists", lambda: succeeds("podman", "exec", "s3", *create, f"{ENDPOINT}/bucket"))


def start_machine(name: str) -> None:
    usable = int(CONFIG["vm"][0]["memory"].removesuffix("mb")) - KERNEL_MIB
    machine = {"FLY_APP_NAME": CONFIG["app"], "FLY_REGION": CONFIG["primary_region"], "FLY_PRIVATE_IP": "::1"}
    secrets = KEYS | {"BUCKET_NAME": "bucket", "AWS_REGION": "auto", "AWS_ENDPOINT_URL_S3": ENDPOINT}
    differences = {"AWS_ALLOW_HTTP": "true", "MEMORY_LIMIT": f"{usable}MiB"}
    start(name, CONFIG["env"] | machine | secrets | differences, IMAGE)


def client(*arguments: str, text: str = "") -> str:
    # Fly's proxy reaches a machine over IPv4.
    options = ["--network=host", f"--add-host={ADDRESS}:127.0.0.1"]
    return kcat(options, "-b", f"{ADDRESS}:{SERVICE['ports'][0]['port']}", *arguments, text=text)


def expect_all_connections_served() -> None:
    """The broker must serve every connection that the proxy admits, and the health check besides."""
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    api_versions = struct.pack(">ihhih", 10, 18, 0, 1, -1)
    with ExitStack() as connections:
        for number in range(SERVICE["concurrency"]["hard_limit"] + 1):
            connection = socket.create_connection(("127.0.0.1", SERVICE["internal_port"]), timeout=60)
            connections.enter_context(connection)
            connection.sendall(api_versions)
            assert connection.recv(1), f"the broker closed connection {number + 1}"


def stop_machine(name: str) -> None:
    run("podman", "kill", f"--signal={CONFIG['kill_signal']}", name)
    assert run("podman", "wait", name) == "0", "the broker did not shut down gracefully"


def main() -> None:
    start_bucket()
    start_machine("first")
    until("the broker responds", lambda: succeeds("podman", "exec", "first", "/tansu", "topic", "list"))
    assert f"{ADDRESS}:9092" in client("-L"), "the advertised address"
    client("-P", "-t", "hello", text="one\ntwo\n")
    with urllib.request.urlopen(f"http://127.0.0.1:{CONFIG['metrics']['port']}{CONFIG['metrics']['path']}") as metrics:
        assert b"tansu_" in metrics.read(), "the metrics"
    expect_all_connections_served()
    stop_machine("first")

    # A new machine has nothing but the bucket.
    start_machine("second")
    until("the broker responds", lambda: succeeds("podman", "exec", "second", "/tansu", "topic", "list"))
    assert sorted(client("-C", "-t", "hello", "-e", "-q").split()) == ["one", "two"], "the records"
    stop_machine("second")


if __name__ == "__main__":
    try:
        main()
    finally:
        print(logs("first"), logs("second"))
