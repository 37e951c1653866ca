#!/usr/bin/env bash
# PgBouncer for tests, in front of postgres.sh: loopback only, user "postgres" with the password in PGPASSWORD.
#   BOUNCER_DIR=… BOUNCER_PORT=… PG_PORT=… POOL_MODE=transaction|session PGPASSWORD=… pgbouncer.sh start|wipe
# BOUNCER_IGNORES names startup parameters to ignore. wipe also stops PgBouncer.
set -euo pipefail
program=/usr/sbin/pgbouncer

# Starts PgBouncer with few connections to the server, so that clients really share them.
start() {
    mkdir -p "$BOUNCER_DIR"
    (umask 077 && printf '"postgres" "%s"\n' "${PGPASSWORD//\"/\"\"}" >"$BOUNCER_DIR/users")
    cat >"$BOUNCER_DIR/pgbouncer.ini" <<SETTINGS
[databases]
* = host=127.0.0.1 port=$PG_PORT
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $BOUNCER_PORT
unix_socket_dir =
auth_type = scram-sha-256
auth_file = $BOUNCER_DIR/users
pool_mode = $POOL_MODE
max_client_conn = ${BOUNCER_MAX_CLIENTS:-1000}
server_login_retry = 1
default_pool_size = ${BOUNCER_POOL_SIZE:-6}
ignore_startup_parameters = ${BOUNCER_IGNORES:-}
logfile = $BOUNCER_DIR/log
pidfile = $BOUNCER_DIR/pid
SETTINGS
    # PgBouncer refuses to run as root.
    local as=()
    if [[ "$(id -u)" == 0 ]]; then
        chown -R postgres: "$BOUNCER_DIR"
        as=(setpriv --reuid=postgres --regid=postgres --init-groups)
    fi
    "${as[@]}" "$program" -q -d "$BOUNCER_DIR/pgbouncer.ini"
    for _ in {1..100}; do
        (exec 3<>"/dev/tcp/127.0.0.1/$BOUNCER_PORT") 2>/dev/null && return 0
        sleep 0.1
    done
    cat "$BOUNCER_DIR/log" >&2
    return 1
}

cd /
case "${1:-}" in
start) start ;;
wipe)
    if [[ -e $BOUNCER_DIR/pid ]]; then
        # Stop at once, without waiting for clients. From version 1.23 on the signal for that is QUIT. Earlier
        # versions ignore QUIT and use TERM.
        pid="$(<"$BOUNCER_DIR/pid")"
        kill -QUIT "$pid" || true
        kill -TERM "$pid" 2>/dev/null || true
    fi
    rm -rf "${BOUNCER_DIR:?}"
    ;;
*)
    sed -n '2,4s/^# \?//p' "${BASH_SOURCE[0]}" >&2
    exit 2
    ;;
esac
