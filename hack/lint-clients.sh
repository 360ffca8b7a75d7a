#!/usr/bin/env bash
# lint-clients.sh [-update]: lints and type-checks the Python, Node and Java clients, with their examples and tests,
# and the web UI's page.
# -update rewrites the files that are generated from the Node client. `make lint-clients` installs the tools.
set -euo pipefail
cd "$(dirname "$0")/.."
. hack/runtimes.sh

drivers=test/e2e/clients/testdata
output=$(mktemp -d)
trap 'rm -rf "$output"' EXIT

python=(clients/python/distlock examples/python "$drivers"/*.py)
django=examples/orders-django
frameworks=$drivers/frameworks
site=hack/site/hooks.py
bin/ruff check --no-cache --config hack/tools/ruff.toml "${python[@]}" $django $frameworks $site
bin/ruff format --no-cache --config hack/tools/ruff.toml --diff --quiet "${python[@]}" $django $frameworks $site
bin/mypy --strict --python-version 3.10 --cache-dir bin/mypy.cache "${python[@]}"
# Django has no annotations, so mypy takes its names and signatures from the source.
MYPYPATH=clients/python bin/mypy --strict --python-version 3.10 --cache-dir bin/mypy-django.cache \
  --python-executable bin/python-libraries/bin/python --follow-untyped-imports \
  --untyped-calls-exclude django --allow-untyped-decorators --implicit-reexport $django
bin/mypy --strict --cache-dir bin/mypy-fastapi.cache --python-executable bin/python-libraries/bin/python $frameworks/*.py
bin/mypy --strict --cache-dir bin/mypy-site.cache --python-executable bin/conda/mkdocs/bin/python $site

modules=bin/node-tools/node_modules
tsc=("$modules/.bin/tsc" --strict --allowJs --checkJs --skipLibCheck --target es2022 --module nodenext --typeRoots "$modules/@types" --types node)
"${tsc[@]}" --declaration --emitDeclarationOnly --outDir "$output" clients/node/distlock.mjs
cp "$output/distlock.d.mts" "$output/distlock.d.cts"
# Node loads the CommonJS form for both require and import, so that a program has one set of error classes.
# A bundler selects distlock.mjs for both, through the export condition "module".
{ echo "/*! Generated from distlock.mjs by hack/lint-clients.sh -update. DO NOT EDIT. */"; echo; cat clients/node/distlock.mjs; } >"$output/source.cjs"
"${tsc[@]}" --noCheck --noResolve --removeComments --outDir "$output/commonjs" "$output/source.cjs"
mv "$output/commonjs/source.cjs" "$output/distlock.cjs"
for generated in distlock.d.mts distlock.d.cts distlock.cjs; do
  [[ ${1:-} != -update ]] || cp "$output/$generated" clients/node/
  diff -u "clients/node/$generated" "$output/$generated" ||
    { echo "lint-clients: clients/node/$generated is outdated: run hack/lint-clients.sh -update" >&2; exit 1; }
done
"${tsc[@]}" --noEmit examples/node/*.mjs "$drivers"/*.mjs

# A project finds the package's types with each of TypeScript's module settings.
mkdir -p "$output/project/node_modules"
cp -R clients/node "$output/project/node_modules/distlock"
cp "$drivers/consumer.ts" "$output/project"
for module in commonjs node16 preserve; do
  "${tsc[@]}" --noEmit --module $module "$output/project/consumer.ts"
done
cp examples/orders-node/*.mjs $frameworks/*.mjs "$output/project"
ln -s "$PWD/$modules/@types" "$output/project/node_modules/@types"
"${tsc[@]}" --noEmit "$output"/project/*.mjs
NODE_PATH=$modules "$modules/.bin/eslint" --config hack/tools/node/eslint.config.cjs clients/node/distlock.mjs examples/node examples/orders-node "$drivers"

page=cmd/kubectl-distlock/internal/ui/page
"$modules/.bin/tsc" --strict --allowJs --checkJs --noEmit --target es2022 --module preserve --lib es2022,dom,dom.iterable $page/*.js
NODE_PATH=$modules "$modules/.bin/eslint" --config hack/tools/node/eslint.config.cjs $page

# The weekly tests compile the programs in $frameworks with Java 21, also with warnings as errors.
javac -Xlint:all -Werror --release 17 -d "$output" clients/java/*.java examples/java/*.java "$drivers"/*.java "$drivers"/reactive/*.java
