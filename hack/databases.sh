#!/usr/bin/env bash
# Unpacks a PostgreSQL and a MariaDB server, for test/e2e/fence, into bin/databases. They come from Debian's packages, but none
# is installed. Servers that are installed already are used. It fails if there is no apt, or no such package.
set -euo pipefail
cd "$(dirname "$0")/.."

failed=0
hack/debian.sh bin/databases '/usr/lib/postgresql/*/bin/postgres' postgresql || failed=1
hack/debian.sh bin/databases '/usr/sbin/mariadbd' mariadb-server-core mariadb-client-core || failed=1
exit $failed
