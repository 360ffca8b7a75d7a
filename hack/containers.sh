#!/usr/bin/env bash
# Unpacks what a real node (package test/framework/node) needs, apart from a kubelet, into bin/containers: containerd, runc, network
# plugins and ip. They come from Debian's packages, but none is installed. Programs that are installed already are used.
set -euo pipefail
cd "$(dirname "$0")/.."

hack/debian.sh bin/containers /usr/bin/containerd containerd
hack/debian.sh bin/containers /usr/lib/cni/bridge containernetworking-plugins
hack/debian.sh bin/containers /bin/ip iproute2
