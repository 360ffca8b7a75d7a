# Is started in namespaces of its own, makes them look like another machine, and runs "$@" there. When that ends, files in /run
# and /var are gone. Large files go to /run/disk, which is the directory $0.
mount -t tmpfs -o mode=755 tmpfs /run
mkdir /run/disk /run/var /run/var-work
mount --bind "$0" /run/disk
mount -t overlay -o lowerdir=/var,upperdir=/run/var,workdir=/run/var-work overlay /var

# A kubelet changes these settings, and they are the same for the whole machine.
for setting in vm/overcommit_memory vm/panic_on_oom kernel/panic kernel/panic_on_oops kernel/keys/root_maxkeys kernel/keys/root_maxbytes; do
  copy=/run/setting-${setting##*/}
  cat "/proc/sys/$setting" >"$copy"
  mount --bind "$copy" "/proc/sys/$setting"
done

ip link set lo up
TMPDIR=/var/tmp "$@" # without exec, so that the shell waits for orphans that end
exit
