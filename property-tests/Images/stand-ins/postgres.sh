#!/usr/bin/env bash
# Starts PostgreSQL. The first start creates POSTGRES_USER, and a database of the same name.
set -euo pipefail
binaries=(/usr/lib/postgresql/*/bin)
PATH="${binaries[0]}:$PATH"
if [[ ! -f "$PGDATA/PG_VERSION" ]]; then
    initdb --no-sync --username "$POSTGRES_USER" --pwfile <(echo "$POSTGRES_PASSWORD")
    postgres --single postgres <<<"CREATE DATABASE $POSTGRES_USER"
    echo "host all all all scram-sha-256" >>"$PGDATA/pg_hba.conf"
fi
exec postgres -c listen_addresses='*'
