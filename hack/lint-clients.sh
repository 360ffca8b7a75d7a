#!/usr/bin/env bash
# lint-clients.sh [-update]: lints and type-checks the Python, Node and Java clients, with their examples and tests.
# -update rewrites the Node client's type declarations. `make lint-clients` installs the tools.
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/runtimes.sh

drivers=test/e2e/clients/testdata
output=$(mktemp -d)
trap 'rm -rf "$output"' EXIT

python=(clients/python/distlock examples/python "$drivers"/*.py)
bin/ruff check --no-cache --config hack/tools/ruff.toml "${python[@]}"
bin/ruff format --no-cache --config hack/tools/ruff.toml --diff --quiet "${python[@]}"
bin/mypy --strict --python-version 3.10 --cache-dir bin/mypy.cache "${python[@]}"

modules=bin/node-tools/node_modules
tsc=("$modules/.bin/tsc" --strict --allowJs --checkJs --skipLibCheck --target es2022 --module nodenext --typeRoots "$modules/@types" --types node)
"${tsc[@]}" --declaration --emitDeclarationOnly --outDir "$output" clients/node/distlock.mjs
[[ ${1:-} != -update ]] || cp "$output/distlock.d.mts" clients/node/
diff -u clients/node/distlock.d.mts "$output/distlock.d.mts" ||
  { echo "lint-clients: the type declarations are outdated: run hack/lint-clients.sh -update" >&2; exit 1; }
"${tsc[@]}" --noEmit examples/node/*.mjs "$drivers"/*.mjs
NODE_PATH=$modules "$modules/.bin/eslint" --config hack/tools/node/eslint.config.cjs clients/node examples/node "$drivers"

javac -Xlint:all -Werror --release 17 -d "$output" clients/java/*.java examples/java/*.java "$drivers"/*.java
