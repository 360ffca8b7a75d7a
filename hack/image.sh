#!/usr/bin/env bash
# image.sh TOOL ARCH ARGUMENT...: runs `TOOL build` for the comma-separated architectures in ARCH, or for the tool's own if ARCH is
# empty. If TOOL is empty, it uses the first of docker, podman and buildah that works.
set -euo pipefail

tool=$1 arch=$2
shift 2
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
if [[ $arch == *,* && ${tool##*/} != docker ]]; then # the others would tag only one of the images
  echo "image: ARCH is \"$arch\", but with $tool, make image builds one architecture: name one, or use docker or make deploy" >&2
  exit 1
fi
if [[ -n $arch ]]; then
  set -- --platform "linux/${arch//,/,linux/}" "$@"
fi
echo "$tool build $*"
export DOCKER_BUILDKIT=1 # without buildx, Docker would fall back to a builder that cannot build the Dockerfile
exec "$tool" build "$@"
