# Cleans up after a process when that has ended. Only that process has the other end of
# standard input, which is a pipe. So this script reads until the process ends. Each line
# is a directory to remove. $1 marks everything that the process has started.
mark=$1
shift
while IFS= read -r dir; do
  set -- "$@" "$dir"
done
for _ in 1 2 3 4 5 6 7 8 9 10; do # a killed process may have started another one right before
  left=$(grep -ls -- "$mark" /proc/[0-9]*/environ)
  [ -n "$left" ] || break
  for process in $left; do
    process=${process#/proc/}
    kill -KILL "${process%/environ}"
  done
  sleep 0.1
done
rm -rf -- "$@"
