#!/usr/bin/env python3
"""Builds the repository's Dockerfile and limits its peak memory. Also builds stand-ins for the images of compose.yaml.

No registry is used. All base images derive from a Debian root with this machine's SDK, CA bundle and apt settings.
"""

import hashlib
import os
import re
import shutil
import subprocess
import tempfile
import time
from collections import Counter
from pathlib import Path

from engine import IMAGE, KCAT_IMAGE, REPOSITORY, run, succeeds

# Fly's free builder has 4 GB, and needs some of that for itself.
MAX_BUILD_BYTES = 3_500_000_000
BASE_IMAGE = "localhost/base"
CA_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
APT_SETTINGS = "/etc/apt/apt.conf.d/99machine"
LAST_BUILD = REPOSITORY / "artifacts/images/last-build.txt"

# A build ignores the setting with which containers.sh disables cgroups.
BUILD = ["podman", "--runtime-flag=cgroup-manager=disabled", "build", "--network=host", "--pull=never"]

# .NET sizes its heaps and its parallelism by the number of cores, and hosted builders have more than test machines.
BUILDER_CORES = 8


def import_base() -> None:
    root = run("property-tests/servers/debian-root.sh", "bookworm", "ca-certificates", "curl", "libicu72")
    sdk = Path(shutil.which("dotnet") or "dotnet").resolve().parent
    environment = {"PATH": f"{sdk}:/usr/sbin:/usr/bin", "SSL_CERT_FILE": CA_BUNDLE, "DEBIAN_FRONTEND": "noninteractive"}
    for name in ["NUGET_CERT_REVOCATION_MODE", "DOTNET_CLI_TELEMETRY_OPTOUT"]:
        if name in os.environ:
            environment[name] = os.environ[name]
    environment["DOTNET_PROCESSOR_COUNT"] = str(BUILDER_CORES)
    with tempfile.TemporaryDirectory() as folder:
        bundle, apt = Path(folder, CA_BUNDLE[1:]), Path(folder, APT_SETTINGS[1:])
        for file in [bundle, apt]:
            file.parent.mkdir(parents=True)
        shutil.copy(os.environ.get("SSL_CERT_FILE", CA_BUNDLE), bundle)
        apt.write_text("".join(re.findall(r"(?m)^Acquire::(?:https?::|Check-).*\n", run("apt-config", "dump") + "\n")))

        # Podman rejects an archive that has a path twice.
        archive = Path(folder, "base.tar")
        run("tar", "-cf", archive, f"--exclude=.{CA_BUNDLE}", "-C", root, ".", "-C", "/", f".{sdk}")
        run("tar", "-rf", archive, "-C", folder, f".{CA_BUNDLE}", f".{APT_SETTINGS}")
        changes = [f"--change=ENV {name}={value}" for name, value in environment.items()]
        run("podman", "import", "--quiet", *changes, archive, BASE_IMAGE)


def resident_bytes() -> Counter[str]:
    """Returns the resident memory of each program. The PID namespace has only this test's processes."""
    programs: Counter[str] = Counter()
    for process in Path("/proc").glob("[0-9]*"):
        try:
            pages = int((process / "statm").read_text().split()[1])
            programs[(process / "comm").read_text().strip()] += pages * os.sysconf("SC_PAGE_SIZE")
        except (FileNotFoundError, ProcessLookupError):
            continue
    return programs


def digest_of_inputs() -> str:
    """Hashes the files that .dockerignore admits, the recipe, this script and the base image."""
    admitted = re.findall(r"(?m)^!(.+)", (REPOSITORY / ".dockerignore").read_text())
    listing = ["git", "-C", str(REPOSITORY), "ls-files", "--cached", "--others", "--exclude-standard", "--"]
    digest = hashlib.sha256(run("podman", "image", "inspect", "--format={{.Id}}", BASE_IMAGE).encode())
    for name in sorted(run(*listing, *admitted, "Dockerfile", ".dockerignore", __file__).splitlines()):
        digest.update(name.encode() + hashlib.sha256((REPOSITORY / name).read_bytes()).digest())
    return digest.hexdigest()


def build_tansu() -> str:
    """Returns a line about the build's peak memory."""
    sdk_image = re.findall(r"(?m)^FROM (\S+)", (REPOSITORY / "Dockerfile").read_text())[0]
    run("podman", "tag", BASE_IMAGE, sdk_image)
    command = [*BUILD, "--layers=false", f"--tag={IMAGE}", "."]
    if "NUGET_SOURCE" in os.environ:
        command.append("--build-arg=NUGET_SOURCE")
    peak: Counter[str] = Counter()
    seen: set[str] = set()
    with subprocess.Popen(command, cwd=REPOSITORY) as build:
        while build.poll() is None:
            sample = resident_bytes()
            seen |= set(sample)
            peak = max(peak, sample, key=Counter.total)
            time.sleep(0.2)
    assert build.returncode == 0, "the build failed"
    assert "ilc" in seen, f"the measurement missed the native compiler, and saw only {seen}"
    largest = ", ".join(f"{name} {size / 1e9:.2f}" for name, size in peak.most_common(3))
    report = f"peak memory of the build: {peak.total() / 1e9:.2f} GB ({largest})"
    assert peak.total() < MAX_BUILD_BYTES, f"{report}, which is more than {MAX_BUILD_BYTES / 1e9} GB"
    return report


def build_if_changed() -> None:
    """Keeps the last image if it has the same inputs, and its build has passed."""
    inputs = digest_of_inputs()
    last = LAST_BUILD.read_text().splitlines() if LAST_BUILD.exists() else []
    if last[:1] != [inputs] or not succeeds("podman", "image", "exists", IMAGE):
        LAST_BUILD.unlink(missing_ok=True)
        LAST_BUILD.write_text(f"{inputs}\n{build_tansu()}\n")
    print(LAST_BUILD.read_text().splitlines()[1])


def build_stand_ins() -> None:
    compose = (REPOSITORY / "compose.yaml").read_text()
    postgres, seaweedfs = (re.findall(rf"image: ({name}:\S+)", compose)[0] for name in ["postgres", r"\w+/seaweedfs"])
    tags = {"kcat": KCAT_IMAGE, "postgres": f"docker.io/library/{postgres}", "seaweedfs": f"docker.io/{seaweedfs}"}
    with tempfile.TemporaryDirectory() as context:
        shutil.copytree(REPOSITORY / "property-tests/Images/stand-ins", context, dirs_exist_ok=True)
        shutil.copy(REPOSITORY / "artifacts/seaweedfs/bin/weed", context)
        for target, tag in tags.items():
            run(*BUILD, f"--target={target}", f"--tag={tag}", context)


if __name__ == "__main__":
    if not succeeds("podman", "image", "exists", BASE_IMAGE):
        import_base()
    build_stand_ins()
    build_if_changed()
