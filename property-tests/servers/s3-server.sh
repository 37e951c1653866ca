#!/usr/bin/env bash
# Single-process S3 servers for tests on loopback. MinIO is safe for Tansu; rclone and moto are not.
#   `s3-server.sh minio|rclone|moto PORT OWNER` runs the server until the process OWNER has ended.
# The bucket is "test", the access key "testaccess", and the secret key "testsecretkey".
set -euo pipefail
binaries="$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../../artifacts/$1/bin"
directory="$(mktemp -d)"
mkdir -p "$directory/data/test"

case "$1" in
minio)
    export MINIO_ROOT_USER=testaccess MINIO_ROOT_PASSWORD=testsecretkey MINIO_UPDATE=off MINIO_BROWSER=off
    command=(minio server --address "127.0.0.1:$2" --certs-dir "$directory/certs" "$directory/data")
    ;;
rclone)
    command=(rclone serve s3 --config /dev/null --addr "127.0.0.1:$2" --auth-key "testaccess,testsecretkey"
        "$directory/data")
    ;;
# The caller must create moto's bucket.
moto) command=(moto_server --host 127.0.0.1 --port "$2") ;;
esac

"$binaries/${command[0]}" "${command[@]:1}" </dev/null >/dev/null 2>&1 &
server=$!
trap 'kill -KILL "$server" 2>/dev/null || true; wait 2>/dev/null; rm -rf "${directory:?}"' EXIT
while kill -0 "$3" 2>/dev/null && kill -0 "$server" 2>/dev/null; do
    sleep 0.5
done
