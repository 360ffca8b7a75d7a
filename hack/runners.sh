#!/usr/bin/env bash
# Installs gitlab-ci-local into bin/runners, with the Node.js 24 and rsync that it needs. Without conda, those two must be on the PATH.
set -euo pipefail
cd "$(dirname "$0")/.."

prefix=$PWD/bin/runners
conda=$(command -v micromamba || command -v mamba || command -v conda || echo false)
[[ -x $prefix/bin/node ]] ||
  "$conda" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge nodejs=24 rsync ||
  echo "runners: using node and rsync from the PATH" >&2
PATH=$prefix/bin:$PATH
[[ $(node -p 'parseInt(process.versions.node)') -ge 24 ]] || { echo "runners: gitlab-ci-local needs Node.js 24 or later on the PATH" >&2; exit 1; }
command -v rsync >/dev/null || { echo "runners: gitlab-ci-local needs rsync on the PATH" >&2; exit 1; }
npm install --prefix "$prefix" --ignore-scripts --no-audit --no-fund --silent gitlab-ci-local@4.75.1
