# Runs in the virtual machine of out-of-memory.test.mjs, and prints the result of each check.
result=passed
trap 'result=failed; echo "line $LINENO failed"; journalctl --no-pager --lines 15 --unit portal-agent' ERR
# The serial port needs a moment for the last lines.
trap 'sleep 1' EXIT
export HOME=/root ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s
slice=/sys/fs/cgroup/system.slice

report() { echo "$result: $1"; result=passed; }
eventually() {
  local deadline=$((SECONDS + 60))
  until "$@"; do ((SECONDS < deadline)) || return; sleep 3; done
}
visit() { curl --silent --fail --max-time 60 --header "Host: $1.example.com" "http://127.0.0.1/${2-}"; }
deploy() { portal worker deploy "$1" /test --domain "http://$1.example.com" "${@:2}" -- perl app.pl 2>&1 | cat; }
shows() { portal worker why "$1" | grep "$2"; }
main_pids() { systemctl show --value --property MainPID "$@"; }
forwarder() { grep -oP '"pid":\K\d+' /var/lib/portal-agent/forwarder.json; }
services() { main_pids portal portal-agent portal-transfer portal-front-door; forwarder; }
shop() { pgrep --uid portal-app-shop --full app.pl; }
has_score() { test "$(cat "/proc/$1/oom_score_adj")" = "$2"; }
is_forwarder_protected() { has_score "$(forwarder)" -500; }

uname -r
portal setup --public-address localhost || exit
deploy shop --memory-max 50MiB --release 'perl app.pl 100' \
  --build 'grep -x 500 /proc/self/oom_score_adj && perl app.pl 100'
eventually visit shop
report "a build and a release command may exceed the limit"

for pid in $(services); do has_score "$pid" -500; done
has_score "$(shop)" 0
for group in . portal{,-agent,-front-door,-apps}.service portal-apps.service/shared; do
  grep -Hvx 0 "$slice/$group/memory.low"
done
report "the services are protected, and apps are not"

visit shop grow
eventually shows shop "more memory than its limit of 50 MiB"
eventually visit shop
report "an instance is killed at its limit"

before=$(services; shop)
deploy hog
eventually visit hog swarm
eventually shows hog "the machine ran out of memory"
visit shop
test "$(services; shop)" = "$before"
report "an app without a limit is killed alone"

deploy shop --build 'perl app.pl 5000' | grep "build command failed.*the machine ran out of memory"
visit shop
test "$(services; shop)" = "$before"
report "a build that exhausts the machine is killed alone"

# These processes outlive an upgrade, and version 0.4.0 has started them without a score.
survivors=$(main_pids portal-front-door; forwarder)
for pid in $survivors; do echo 0 > "/proc/$pid/oom_score_adj"; done
# Only a changed program makes the forwarder hand over to a successor.
touch /usr/bin/portal
DPKG_MAINTSCRIPT_PACKAGE=portal /var/lib/dpkg/info/portal.postinst configure 0.4.0-1
has_score "$(main_pids portal-front-door)" -500
eventually is_forwarder_protected
has_score "$(shop)" 0
visit shop
report "an upgrade protects the running Caddy and forwarder"
