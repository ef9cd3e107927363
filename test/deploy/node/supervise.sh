#!/bin/bash
# supervise.sh DIRECTORY runs a node until standard input closes, and then removes the node's cgroups and the directory.
# The caller starts this script in a session of its own, so the cleanup also happens if the caller is killed.
set -eu
folder=$1
cgroups=()

clean_up() {
  set +e
  for cgroup in "${cgroups[@]}"; do
    # A cgroup stays busy for a moment after its last process has exited.
    for _ in {1..50}; do find "$cgroup" -type d -delete 2>/dev/null && break || sleep 0.2; done
  done
  rm -rf --one-file-system "$folder"
}
trap clean_up EXIT
trap : HUP INT TERM PIPE

# The node's cgroups are children of the caller's, so the caller's limits apply.
while IFS=: read -r _ controllers path; do
  [ -n "$controllers" ] || continue
  parent=/sys/fs/cgroup/${controllers#name=}$path
  cgroup=$parent/$(basename "$folder")
  mkdir "$cgroup"
  cgroups+=("$cgroup")
  if [ "$controllers" = cpuset ]; then
    for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" >"$cgroup/$file"; done
  fi
done </proc/self/cgroup

(
  for cgroup in "${cgroups[@]}"; do echo 0 >"$cgroup/cgroup.procs"; done
  exec unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child bash "$(dirname "$0")/boot.sh" "$folder"
)
