#!/bin/sh
# container.sh ROOT COMMAND...: runs a container of a Tekton pod, in a mount namespace of its own. ROOT has the pod's
# /tekton and /ko-app. The other directories are the machine's.
set -eu
root=$1
shift
for dir in /*/; do
  case $dir in /tekton/ | /ko-app/ | /lost+found/) continue ;; esac
  mkdir -p "$root$dir"
  mount --rbind "$dir" "$root$dir"
done
exec chroot "$root" "$@"
