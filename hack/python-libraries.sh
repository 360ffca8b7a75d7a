#!/usr/bin/env bash
# Creates bin/python-libraries, a Python environment with the libraries that the examples and the client's tests import.
# They come from conda-forge. Without a conda client, pip installs the same versions.
set -euo pipefail
cd "$(dirname "$0")/.."

libraries=(django==5.2.9 freezegun==1.5.5 starlette==1.6.0 uvicorn==0.54.0)
fastapi=0.136.3
psycopg2=2.9.11

prefix=$PWD/bin/python-libraries
conda=$(command -v micromamba || command -v mamba || command -v conda || echo false)
rm -rf "$prefix"
if ! "$conda" create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "${libraries[@]}" "fastapi-core==$fastapi" "psycopg2==$psycopg2" >&2; then
  python3 -m venv --clear "$prefix"
  "$prefix/bin/pip" install --quiet "${libraries[@]}" "fastapi==$fastapi" "psycopg2-binary==$psycopg2"
fi
