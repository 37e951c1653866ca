#!/usr/bin/env bash
# Azure Blob Storage for tests on loopback: Microsoft's emulator, which keeps everything in memory.
#   `azurite.sh run PORT OWNER` runs the emulator until it is killed or the process OWNER has ended.
# The account is "devstoreaccount1", with the key that every emulator has. There is no container yet.
set -euo pipefail
folder="$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/azurite"

case "${1:-}" in
run)
    node "$folder/node_modules/azurite/dist/src/blob/main.js" --blobHost 127.0.0.1 --blobPort "$2" --inMemoryPersistence \
        --blobKeepAliveTimeout 60 --disableTelemetry --silent </dev/null >/dev/null 2>&1 &
    emulator=$!
    trap 'kill -9 "$emulator" 2>/dev/null' EXIT
    while kill -0 "$3" 2>/dev/null && kill -0 "$emulator" 2>/dev/null; do
        sleep 0.5
    done
    ;;
*)
    sed -n '2,4p' "${BASH_SOURCE[0]}" >&2
    exit 2
    ;;
esac
