#!/usr/bin/env bash
# MySQL for tests: loopback only, with a binlog, in UTC, and with the user "root" without a password.
#   `mysql.sh DIRECTORY PORT start|sql|wipe`. `sql` runs its input in the database "public".
set -euo pipefail
binaries="$(dirname "$(readlink -f "${BASH_SOURCE[0]}")")/../../artifacts/mysql/bin"
directory="$1"
server=("$binaries/mysqld" --no-defaults --user="$(id -un)" --datadir="$directory/data" --log-error="$directory/log")
client=("$binaries/mysql" --no-defaults --socket="$directory/socket" --user=root --default-character-set=utf8mb4)

case "$3" in
start)
    mkdir -p "$directory"
    "${server[@]}" --initialize-insecure
    "${server[@]}" --daemonize --bind-address=127.0.0.1 --port="$2" --mysqlx=OFF --socket="$directory/socket" \
        --pid-file="$directory/pid" --default-time-zone=+00:00 --sync-binlog=0 --innodb-flush-log-at-trx-commit=0 \
        </dev/null >/dev/null
    "${client[@]}" --execute="create database public"
    ;;
sql) "${client[@]}" --batch --raw --skip-column-names --init-command="set sql_mode = 'NO_BACKSLASH_ESCAPES'" public ;;
wipe)
    [[ ! -f "$directory/pid" ]] || kill -KILL "$(cat "$directory/pid")" || true
    rm -rf "${directory:?}"
    ;;
esac
