#!/usr/bin/env bash
# Returns at once, and runs a command when a process has ended. Servers then stop even if their tests are killed.
#   `when-ended.sh PID COMMAND…`.
# shellcheck disable=SC2016 # the inner shell expands the arguments
setsid -f bash -c 'tail --pid "$0" -f /dev/null; "$@"' "$@" </dev/null >/dev/null 2>&1
