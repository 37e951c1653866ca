# shellcheck shell=bash disable=SC2034 # the scripts that read this file use the variables
# Shared setup for the packaging scripts. Parses the arguments and creates the temporary directory $work.
#   SCRIPT OUTPUT-FOLDER VERSION x64|arm64 PROGRAM
set -euo pipefail
umask 022
output="$(readlink -f "$1")" version="$2" processor="$3" program="$(readlink -f "$4")"
repository="$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/.."
# Debian and Docker refer to x64 as amd64.
architecture="${processor/x64/amd64}"
summary="Kafka-compatible broker, and tools for any Kafka cluster"
authors="The Tansu authors"
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT

# Runs tar with the given numeric owner for all files, regardless of who builds the archive.
tar_as() {
    tar --owner="$1" --group="$1" --numeric-owner --sort=name "${@:2}"
}

# Prints a Debian package's source version. Fails for a cross-compiled binary, whose toolchain has its own glibc.
linked_version() {
    if [[ "$(dpkg --print-architecture)" != "$architecture" ]]; then
        echo "${0##*/}: compile the binary and run this script on Debian or Ubuntu for $processor" >&2
        return 1
    fi
    dpkg-query --show --showformat '${source:Version}' "$1:$architecture"
}
