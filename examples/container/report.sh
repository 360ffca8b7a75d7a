#!/bin/sh
# Concurrent runs would interleave their lines. The script receives only the fencing token.
set -eu
echo "begin $DISTLOCK_FENCING_TOKEN" >> "$REPORTS"
sleep 1
echo "end $DISTLOCK_FENCING_TOKEN" >> "$REPORTS"
