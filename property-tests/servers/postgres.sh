#!/usr/bin/env bash
# The newest installed PostgreSQL: loopback only, synchronous commits, user "postgres" with the password in PGPASSWORD.
#   `PG_DIR=… PG_PORT=… PGPASSWORD=… [PG_PRIMARY=<port>] [PG_TLS=1] postgres.sh COMMAND`.
# Commands: start, stop, restart, crash (a restart without a shutdown), promote,
# freeze (stops all processes), thaw and wipe (stops the server and deletes PG_DIR).
# A frozen server looks as if its machine hung.
# With PG_PRIMARY the first start makes a standby of the server at that port, and promote makes it a primary.
# With PG_TLS the server has a certificate for "localhost", signed by $PG_DIR/ca.crt.
set -euo pipefail
binaries="$(dirname "$(printf '%s\n' /usr/lib/postgresql/*/bin/initdb | sort --version-sort | tail -n 1)")"

# The server refuses to run as root.
as_postgres() {
    if [[ "$(id -u)" == 0 ]]; then
        setpriv --reuid=postgres --regid=postgres --init-groups env HOME="$PG_DIR" "$@"
    else
        "$@"
    fi
}

control() {
    as_postgres "$binaries/pg_ctl" -D "$PG_DIR/data" -w -t 60 "$@" >/dev/null
}

# Creates a certificate authority, and a certificate for "localhost" that it signs.
certify() {
    local make=(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30)
    "${make[@]}" -subj "/CN=authority of a test" -keyout "$PG_DIR/ca.key" -out "$PG_DIR/ca.crt" 2>/dev/null
    "${make[@]}" -subj "/CN=localhost" -addext "subjectAltName=DNS:localhost" -CA "$PG_DIR/ca.crt" -CAkey "$PG_DIR/ca.key" \
        -keyout "$PG_DIR/server.key" -out "$PG_DIR/server.crt" 2>/dev/null
    chmod 600 "$PG_DIR/server.key"
    [[ "$(id -u)" != 0 ]] || chown postgres: "$PG_DIR"/server.*
    printf "ssl = on\nssl_cert_file = '%s'\nssl_key_file = '%s'\n" "$PG_DIR/server.crt" "$PG_DIR/server.key" >>"$PG_DIR/data/postgresql.conf"
}

start() {
    mkdir -p "$PG_DIR"
    if [[ ! -e $PG_DIR/data/PG_VERSION && -n ${PG_PRIMARY:-} ]]; then
        [[ "$(id -u)" != 0 ]] || chown -R postgres: "$PG_DIR"
        as_postgres "$binaries/pg_basebackup" -D "$PG_DIR/data" -h 127.0.0.1 -p "$PG_PRIMARY" -U postgres -R -X stream -c fast --no-sync
        sed -i "s|^unix_socket_directories.*|unix_socket_directories = '$PG_DIR'|" "$PG_DIR/data/postgresql.conf"
    elif [[ ! -e $PG_DIR/data/PG_VERSION ]]; then
        (umask 077 && printf '%s\n' "$PGPASSWORD" >"$PG_DIR/password")
        [[ "$(id -u)" != 0 ]] || chown -R postgres: "$PG_DIR"
        as_postgres "$binaries/initdb" -D "$PG_DIR/data" -A scram-sha-256 --pwfile="$PG_DIR/password" -U postgres -E UTF8 --locale=C.UTF-8 --no-sync >/dev/null
        cat >>"$PG_DIR/data/postgresql.conf" <<SETTINGS
listen_addresses = '127.0.0.1'
unix_socket_directories = '$PG_DIR'
max_connections = 300
synchronous_commit = on
fsync = on
wal_retrieve_retry_interval = 200ms
SETTINGS
        [[ -z ${PG_TLS:-} ]] || certify
    fi
    control -l "$PG_DIR/log" -o "-p $PG_PORT" start
}

# Sends a signal to the server and its sessions.
signal() {
    local server
    server="$(head -n 1 "$PG_DIR/data/postmaster.pid")"
    as_postgres kill "-$1" "$server"
    # A session may end before it gets the signal.
    # shellcheck disable=SC2046 # one argument for each
    as_postgres kill "-$1" $(ps -o pid= --ppid "$server") || true
}

cd /
case "${1:-}" in
start) start ;;
stop) control -m fast stop ;;
restart) control -m fast -l "$PG_DIR/log" restart ;;
crash) control -m immediate -l "$PG_DIR/log" restart ;;
freeze) signal STOP ;;
thaw) signal CONT ;;
promote) control promote ;;
wipe)
    signal CONT 2>/dev/null || true
    control -m immediate stop || true
    rm -rf "${PG_DIR:?}"
    ;;
*)
    sed -n '2,5s/^# \?//p' "${BASH_SOURCE[0]}" >&2
    exit 2
    ;;
esac
