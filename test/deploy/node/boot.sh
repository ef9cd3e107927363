#!/bin/bash
# boot.sh DIRECTORY is process 1 of a node. It sets up the mounts and the network, prints its process ID on the host, and waits
# for standard input to close. The kernel then kills all of the node's processes, which releases the mounts and links.
set -eu
if [ $$ != 1 ]; then
  echo "boot.sh changes mounts and links, so it must run in new namespaces. Use npm run test:deploy." >&2
  exit 1
fi
folder=$1
read -r host_pid _ </proc/self/stat
mount -t proc proc /proc
echo node1 >/proc/sys/kernel/hostname

# The host's files are read-only. All writes go to the node's directory or to memory.
mount --no-mtab --bind "$folder" "$folder"
findmnt --list --noheadings --real --output TARGET | grep -Fxv "$folder" | while read -r target; do
  # Another program may unmount a file system in the meantime.
  mount --no-mtab -o remount,bind,ro "$target" || ! mountpoint -q "$target"
done
for path in /run /dev/shm; do mount -t tmpfs tmpfs $path; done
for path in /etc /usr/libexec /var/lib; do
  mkdir -p "$folder"/{upper,overlay}$path
  mount -t overlay -o "lowerdir=$path,upperdir=$folder/upper$path,workdir=$folder/overlay$path" overlay $path
done
# These start empty even if the host is a Kubernetes node itself.
for path in /etc/{cni/net.d,containerd,kubernetes} /var/lib/{cni,containerd,etcd,kubelet} /var/log; do
  mkdir -p "$folder$path" $path
  mount --bind "$folder$path" $path
done
# The volumes are in memory, because other tests can stall the host's disk for seconds, which members log as a fault.
mount --mkdir -t tmpfs -o mode=755 tmpfs /var/lib/volumes
mkdir "$folder"/{home,tmp}

mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
for controllers in $(cut -d : -f 2 /proc/self/cgroup); do
  mount --mkdir -t cgroup -o "${controllers/#name=/none,name=}" cgroup "/sys/fs/cgroup/${controllers#name=}"
done

# Only the network's sysctls belong to the node. The kubelet insists on some others, so it reads those from ordinary files.
for path in /proc/sys/{fs,kernel,vm}; do mount --bind -o ro $path $path; done
pretend() {
  local file
  file=$(mktemp -p /run)
  echo "$2" >"$file"
  mount --bind "$file" "/proc/sys/$1"
}
pretend kernel/keys/root_maxbytes 25000000
pretend kernel/keys/root_maxkeys 1000000
pretend kernel/panic 10
pretend kernel/panic_on_oops 1
pretend vm/overcommit_memory 1
pretend vm/panic_on_oom 0
# unshare has made the mounts private, so they propagate only to the node's containers.
mount --make-rshared /

# kubeadm requires a default route. This one leads to a link whose other end is also in the node.
ip -batch - <<END
link set lo up
link add eth0 up type veth peer name dead-end
link set dead-end up
address add $NODE_ADDRESS/24 dev eth0
route add default dev eth0
END
echo 1 >/proc/sys/net/ipv4/ip_forward
rm -f /etc/hosts /etc/resolv.conf
printf '%s\n' "127.0.0.1 localhost" "$NODE_ADDRESS node1" >/etc/hosts
echo "nameserver $NODE_ADDRESS" >/etc/resolv.conf

echo "$host_pid"
exec catatonit -- cat
