#!/bin/sh
# with-lock.sh LOCK COMMAND...: runs a command under a lock, using only kubectl. The command receives DISTLOCK_NAME and
# DISTLOCK_FENCING_TOKEN. DISTLOCK_WAIT is the timeout for acquiring the lock, such as 10m.
#
# The claim holds the lock until it is deleted. Delete it manually if this script is killed, its machine crashes, or its cleanup fails.
# The script does not forward signals: it keeps the lock until the command exits. To stop both, signal their process group.
# If the hold is lost or revoked, the script exits with code 79 after the command has ended. `kubectl distlock run` stops the
# command instead, and uses a lease.
set -eu
lock=$1
shift
# Choose the name here, so that cleanup works even if the response is lost. Hold ownership requires the pod's UID in it.
claim="$(printf %s "$lock" | tr ,/ --)-$(hostname | tr -cd a-z0-9)-$$-$(date +%s)${POD_UID:+-$POD_UID}"

waiter=
# A kuberc file can make kubectl delete ask first. Without an answer, the lock would stay held.
trap '[ -z "$waiter" ] || kill "$waiter" 2>/dev/null || true; kubectl delete lockclaim "$claim" --ignore-not-found --interactive=false >/dev/null' EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 143' TERM

kubectl create -f - >/dev/null <<YAML
apiVersion: distlock.dev/v1alpha1
kind: LockClaim
metadata: {name: $claim}
spec: {lockName: "$lock"}
YAML
# A shell handles no signal during a foreground command, so wait in the background.
kubectl wait --for=condition=Granted --timeout="${DISTLOCK_WAIT:-10m}" "lockclaim/$claim" >/dev/null &
waiter=$!
wait "$waiter"
waiter=

DISTLOCK_NAME=$lock
DISTLOCK_FENCING_TOKEN=$(kubectl get lockclaim "$claim" -o jsonpath='{.status.fencingToken}')
export DISTLOCK_NAME DISTLOCK_FENCING_TOKEN
unset DISTLOCK_CLAIM # it would describe an enclosing hold, not this one
code=0
"$@" || code=$?

hold=$(kubectl get lockclaim "$claim" --ignore-not-found -o jsonpath='{.status.fencingToken} {.status.conditions[?(@.type=="Granted")].status}')
if [ "$hold" != "$DISTLOCK_FENCING_TOKEN True" ]; then
  echo "with-lock.sh: the hold of $lock was revoked or lost before the command had ended, so another holder may have overlapped" >&2
  exit 79
fi
exit "$code"
