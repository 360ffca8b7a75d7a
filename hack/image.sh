#!/usr/bin/env bash
# image.sh TOOL ARGUMENT...: runs `TOOL build`. If TOOL is empty, it uses the first of docker, podman and buildah that works.
set -euo pipefail

tool=$1
shift
if [[ -z $tool ]]; then
  for candidate in docker podman buildah; do
    if "$candidate" info >/dev/null 2>&1; then # a client can be installed without its engine
      tool=$candidate
      break
    fi
  done
fi
if [[ -z $tool ]]; then
  echo "image: none of docker, podman and buildah works here: install or start one, or run make deploy, which needs none" >&2
  exit 1
elif ! command -v "$tool" >/dev/null; then
  echo "image: CONTAINER_TOOL is \"$tool\", which is not in the PATH: use docker, podman or buildah" >&2
  exit 1
fi
echo "$tool build $*"
exec "$tool" build "$@"
