#!/usr/bin/env bash
# Unpacks the programs that `make test-slow` needs into bin/, unless they are installed.
# Tests that need an unavailable program are skipped, or fail if CI is true.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

installed() { command -v "$1" >/dev/null; }
unavailable() { echo "test-tools: could not install $1; install it manually to run its tests" >&2; }

hack/promtool.sh >/dev/null || unavailable promtool
hack/debian.sh bin/databases '/usr/lib/postgresql/*/bin/postgres' postgresql || unavailable PostgreSQL
hack/debian.sh bin/databases /usr/sbin/mariadbd mariadb-server-core mariadb-client-core || unavailable MariaDB
installed chromium || installed chromium-browser || installed google-chrome ||
  hack/debian.sh bin/chromium /usr/lib/chromium/chromium chromium fonts-dejavu-core || unavailable Chromium
installed tini || hack/debian.sh bin/wrappers /usr/bin/tini tini || unavailable tini
installed dumb-init || hack/debian.sh bin/wrappers /usr/bin/dumb-init dumb-init || unavailable dumb-init
# The program itself is in /bin or in /usr/bin, depending on the release.
installed busybox || hack/debian.sh bin/wrappers /usr/share/doc/busybox/copyright busybox || unavailable busybox

# Only root can run the test that uses buildah.
[[ $(id -u) != 0 ]] || hack/debian.sh bin/buildah /usr/bin/buildah buildah || unavailable buildah

. hack/runtimes.sh
