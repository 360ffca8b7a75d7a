#!/bin/sh
# Appends the fencing token to $WRITES until the file $RESULT has its exit code. It needs $STOP_SECONDS to stop.
write() {
  echo "${DISTLOCK_FENCING_TOKEN:?}" >>"$WRITES"
  sleep 0.3
}
stop() {
  trap '' INT TERM HUP
  end=$(($(date +%s) + ${STOP_SECONDS:-4}))
  while [ "$(date +%s)" -lt "$end" ]; do write; done
  exit 1
}
exec >/dev/null 2>&1 # a canceled runner closes its pipes
trap stop INT TERM HUP
write
until [ -s "$RESULT" ]; do write; done
exit "$(cat "$RESULT")"
