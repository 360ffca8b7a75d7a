#!/usr/bin/env bash
# Installs Terraform and its Kubernetes provider from conda-forge into bin/terraform. Without conda, the tests
# use terraform from the PATH, which downloads the provider.
set -euo pipefail
cd "$(dirname "$0")/.."

conda=$(command -v micromamba || command -v mamba || command -v conda) || exit 0
[[ -x bin/terraform/bin/terraform ]] ||
  "$conda" create --yes --quiet --prefix "$PWD/bin/terraform" --override-channels --channel conda-forge terraform terraform-provider-kubernetes=3.1
