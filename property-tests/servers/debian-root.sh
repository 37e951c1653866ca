#!/usr/bin/env bash
# Prints the path of a minimal Debian root file system with these packages. Needs root.
#   `debian-root.sh SUITE [PACKAGE…]`
# The first call creates it in the user's cache. Later calls share it, so change only a copy or an overlay.
set -euo pipefail
suite="${1:?specify a Debian release, such as trixie}"
packages="$(IFS=, && echo "${*:2}")"
cd "$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")"
PATH="$PATH:/usr/sbin"
root="${XDG_CACHE_HOME:-$HOME/.cache}/tansu/debian/$suite-$(cksum <<<"$packages" | cut -d ' ' -f 1)"

mkdir -p "${root%/*}"
exec 8>"$root.lock"
flock 8
if [[ ! -d "$root" ]]; then
    ./install.sh debootstrap >&2
    echo "creating a root file system of Debian $suite in $root" >&2
    rm -rf "$root.new"
    # The namespace removes debootstrap's mounts even if it is killed.
    if ! unshare --mount debootstrap --variant=minbase ${packages:+"--include=$packages"} "$suite" "$root.new" >"$root.log" 2>&1; then
        tail "$root.log" >&2
        exit 1
    fi
    rm -f "$root.new"/var/cache/apt/archives/*.deb
    mv "$root.new" "$root"
fi
echo "$root"
