#!/usr/bin/env bash
# loopback.sh COMMAND...: runs a command in a network namespace that has only loopback. It needs Linux with user namespaces.
set -euo pipefail

export DISTLOCK_TEST_LOOPBACK=true PATH=$PATH:/usr/sbin
exec unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' loopback "$@"
