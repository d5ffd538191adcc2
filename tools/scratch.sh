#!/bin/sh
# Usage: tools/scratch.sh COMMAND…
#
# Runs the command with its temporary files in memory, if the machine has 4 GB to spare there. Tests create a thousand
# databases, and each takes half the work in memory.
set -eu
room=$(df -Pk /dev/shm 2>/dev/null | awk 'NR == 2 { print $4 }')
spare=$(awk '$1 == "MemAvailable:" { print $2 }' /proc/meminfo 2>/dev/null || true)
if [ -n "${TMPDIR:-}" ] || [ "${room:-0}" -lt 4000000 ] || [ "${spare:-0}" -lt 10000000 ] || grep -q ' /dev/shm .*noexec' /proc/mounts; then
	exec "$@"
fi
TMPDIR=$(mktemp -d /dev/shm/oncebox.XXXXXX)
export TMPDIR
trap 'rm -rf "$TMPDIR"' EXIT
trap 'exit 130' INT TERM
chmod 1777 "$TMPDIR" # Postgres runs as another user
"$@"
