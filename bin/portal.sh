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

# Node runs bin/portal rather than portal.cjs, so that process listings show "bin/portal server".
case $1 in
  # The larger young generation holds the newest log entries. Without it, a busy member spends a
  # quarter of its time copying them. The larger initial old generation prevents a full collection
  # after every few megabytes of buffers.
  server | etcd | grpc-proxy)
    set -- node --max-semi-space-size=32 --initial-old-space-size=96 "${0%.sh}" "$@" ;;
  # Other commands get no V8 options, because any option makes Node recompile its built-in modules.
  # That would take a fifth of a client command's run time.
  gateway | agent | transfer)
    set -- node "${0%.sh}" "$@" ;;
  *)
    exec node "${0%.sh}" "$@" ;;
esac

# Only long-running commands get here. Under systemd they need its notification socket.
if [ -n "$NOTIFY_SOCKET" ] && perl -MSocket -MFcntl -e '' 2>/dev/null; then
  PERL_BADLANG=0 exec perl "${0%portal.sh}open-notify-socket.pl" "$@"
fi
exec "$@"
