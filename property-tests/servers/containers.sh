#!/usr/bin/env bash
# Runs a command, as root, with a private Podman. DOCKER_HOST points to its Docker API, for Compose and Testcontainers.
#   `[CONTAINERS_DIR=…] [CONTAINERS_NETWORK=host] containers.sh COMMAND…`
# The command gets its own network with only loopback, so nothing can be pulled: use `podman load` or `podman import`.
# With CONTAINERS_NETWORK=host it keeps the machine's network, which a build needs for its package feeds.
# Containers are removed when the command exits. Images are too, unless CONTAINERS_DIR specifies where to keep them.
# Containers get no cgroups, so Podman enforces no memory or CPU limit.
set -euo pipefail
script="$(readlink -f "${BASH_SOURCE[0]}")"
PATH="$PATH:/usr/sbin"

if [[ $$ != 1 ]]; then
    "${script%/*}/install.sh" podman >&2
    namespaces=(--mount --pid --fork --mount-proc --kill-child)
    [[ "${CONTAINERS_NETWORK:-}" == host ]] || namespaces+=(--net)
    exec unshare "${namespaces[@]}" "$script" "$@"
fi

[[ "${CONTAINERS_NETWORK:-}" == host ]] || ip link set lo up
# Hide the machine's own Podman state. Also hide its cgroups, since crun rejects a mix of versions 1 and 2.
state=/run/containers
for folder in "$state" /run/netns /run/libpod /run/crun /var/lib/{cni,containers} /dev/shm /sys/fs/cgroup; do
    mkdir -p "$folder"
    mount -t tmpfs tmpfs "$folder"
done

version="$(podman --version)"
export CONTAINERS_CONF="$state/containers.conf" CONTAINERS_STORAGE_CONF="$state/storage.conf"
export DOCKER_HOST="unix://$state/docker.sock"
cat >"$CONTAINERS_CONF" <<END
[containers]
cgroups = "disabled"
default_ulimits = []
log_driver = "k8s-file"

[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "crun"

[network]
network_config_dir = "$state/networks"
END
# Podman 5 has only the netavark backend. For Podman 4, install.sh installs the CNI plugins.
[[ "$version" != *" 4."* ]] || echo 'network_backend = "cni"' >>"$CONTAINERS_CONF"
cat >"$CONTAINERS_STORAGE_CONF" <<END
[storage]
driver = "overlay"
graphroot = "${CONTAINERS_DIR:-/var/lib/containers}/storage"
runroot = "$state/storage"
END

podman system service --time 0 "$DOCKER_HOST" >"$state/service.log" 2>&1 &
until [[ -S "${DOCKER_HOST#unix://}" ]]; do
    kill -0 $! 2>/dev/null || { cat "$state/service.log" >&2 && exit 1; }
    sleep 0.05
done
# The end of the namespaces stops all containers, but a kept folder would still list them.
[[ -z "${CONTAINERS_DIR:-}" ]] || trap '{ podman rm --all --force --time 0 && podman volume prune --force; } >/dev/null' EXIT
"$@"
