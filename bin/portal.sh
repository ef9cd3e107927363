#!/bin/sh
# Does the setup that is only possible before Node starts, and then replaces itself with Node. Every
# step uses exec, so the process ID does not change. bin/portal and bin/etcd run this script by its
# real path.

# Node resets signal dispositions at startup, so test here whether SIGHUP is ignored, as it is under
# nohup.
if { /bin/sh -c 'kill -HUP $$'; } 2>/dev/null; then
  export PORTAL_SIGHUP=ignored
else
  export PORTAL_SIGHUP=ends
fi

# Lowers $limit, in MiB, to that of a cgroup and its ancestors. The arguments are the mount point, the
# cgroup's path and the name of the limit's file.
lower_limit() {
  while :; do
    if [ -r "$1$2/$3" ] && read -r bytes <"$1$2/$3" && [ "$bytes" -lt $((limit << 20)) ] 2>/dev/null; then
      limit=$((bytes >> 20))
    fi
    [ -n "$2" ] || return
    set -- "$1" "${2%/*}" "$3"
  done
}

# Sets $heap_flags. The larger young generation holds the newest log entries. Without it, a busy member
# spends a quarter of its time copying them. The larger initial old generation prevents a full
# collection after every few megabytes of buffers. Both shrink under a memory limit, by the same rules
# as in src/io/runtime/heap-flags.ts, which also explains the last flag.
choose_heap_flags() {
  limit=4096
  [ -r /proc/self/cgroup ] && while IFS=: read -r _ controller group; do
    case $controller:$group in
      :/*) lower_limit /sys/fs/cgroup "$group" memory.max ;;
      memory:/*) lower_limit /sys/fs/cgroup/memory "$group" memory.limit_in_bytes ;;
    esac
  done </proc/self/cgroup
  heap_flags=
  case $NODE_OPTIONS in
    *--max?semi?space?size=*) ;;
    *) heap_flags=--max-semi-space-size=$((limit < 1024 ? limit / 32 : 32)) ;;
  esac
  heap_flags="$heap_flags --initial-old-space-size=$((limit < 768 ? limit / 8 : 96))"
  case $NODE_OPTIONS in
    *--max?old?space?size=*) ;;
    *) [ "$limit" -eq 4096 ] || heap_flags="$heap_flags --max-old-space-size=$((limit / 2))" ;;
  esac
  heap_flags="$heap_flags --concurrent-marking-max-worker-num=1"
}

# Node runs bin/portal rather than portal.cjs, so that process listings show "bin/portal server".
case $1 in
  server | statefulset | etcd | grpc-proxy)
    choose_heap_flags
    # src/main.ts sets this too, but a module that NODE_OPTIONS imports would start the pool first.
    [ "$1" = grpc-proxy ] || export UV_THREADPOOL_SIZE="${UV_THREADPOOL_SIZE:-32}"
    set -- node $heap_flags "${0%.sh}" "$@" ;;
  # Other commands get no V8 options, because any option makes Node recompile its built-in modules.
  # That would take a fifth of a client command's run time.
  gateway | agent | transfer)
    set -- node "${0%.sh}" "$@" ;;
  # Without "--", Node also reads a command's --env-file, and applies the NODE_OPTIONS in that file.
  *)
    exec node -- "${0%.sh}" "$@" ;;
esac

# Only long-running commands get here. Under systemd they need its notification socket.
if [ -n "$NOTIFY_SOCKET" ] && perl -MSocket -MFcntl -e '' 2>/dev/null; then
  PERL_BADLANG=0 exec perl "${0%portal.sh}open-notify-socket.pl" "$@"
fi
exec "$@"
