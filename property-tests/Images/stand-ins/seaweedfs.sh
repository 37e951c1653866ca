#!/usr/bin/env bash
# Starts SeaweedFS with its data in /data, and as many volumes as fit on the disk.
exec weed "$1" -dir=/data -volume.max=0 "${@:2}"
