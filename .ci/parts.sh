# Runs commands as the parts of one check, in the foreground or the background. `run` sources this file.
# A failing part does not stop the next one. The output ends with the failures and the totals, even after an interruption.
set -u -o pipefail
cd "$(dirname "$0")/.."

export CI=true NO_COLOR=1 npm_config_update_notifier=false

work_folder=$(mktemp -d)
trap 'rm -rf "$work_folder"' EXIT
trap interrupt INT TERM HUP

passed=0
failed=0
summary=""
failures=""
is_interrupted=false
# The process group and start time of each running part, by name.
declare -A groups=() started=()

echo "node $(node --version), npm $(npm --version), $(go version 2>/dev/null || echo 'no go'), $(nproc) cores"

# report prints the failures and the totals, and fails unless every part passed.
report() {
  printf '%s\n%s\n' "$failures" "$summary"
  if $is_interrupted; then echo "interrupted: the parts that are not listed did not start"; fi
  echo "$((SECONDS / 60)) min $((SECONDS % 60)) s in all"
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ] && ! $is_interrupted
}

# part NAME COMMAND... runs a part in the foreground.
part() {
  begin "$@"
  finish "$1"
}

# begin NAME COMMAND... starts a part in its own session. npm exits on SIGTERM without waiting for its script, so `cat` keeps
# the part alive until every process has closed its output.
begin() {
  local name=$1
  shift
  if $is_interrupted; then return; fi
  : >"$work_folder/$name"
  setsid bash -o pipefail -c 'trap : TERM; "$@" 2>&1 | (trap "" TERM; cat)' part "$@" >>"$work_folder/$name" 2>&1 &
  groups[$name]=$!
  started[$name]=$(date +%s)
}

# finish NAME [uncounted] shows a part's output until it exits, and adds its last "N passed, N failed" line to the totals.
# A part without such a line fails, unless it is `uncounted`.
finish() {
  local name=$1 log="$work_folder/$1" group=${groups[$1]:-} status good bad note seconds
  if [ -z "$group" ]; then return; fi
  printf '\n==== %s\n' "$name"
  (trap "" TERM HUP; exec tail --lines=+1 --follow --sleep-interval=0.2 --pid="$group" "$log") &
  # A trapped signal interrupts `wait`, so repeat it.
  while kill -0 $! 2>/dev/null; do wait $!; done
  wait "$group"
  status=$?
  unset "groups[$name]"
  read -r good bad note < <(sed -nE 's/^([0-9]+) passed, ([0-9]+) failed[;,]?(.*)/\1 \2 \3/p' "$log" | tail -n 1)
  good=${good:-0}
  bad=${bad:-0}
  if [ "$good" -eq 0 ] && [ "${2:-}" != uncounted ]; then status=1; fi
  if [ "$status" -ne 0 ] && [ "$bad" -eq 0 ]; then bad=1; fi
  if [ "$bad" -ne 0 ]; then failures+=$'\n'"==== failures of $name"$'\n'$(failures_in "$log")$'\n'; fi
  passed=$((passed + good))
  failed=$((failed + bad))
  # Measure up to the last output, because a background part may have finished long ago.
  seconds=$(($(date -r "$log" +%s) - ${started[$name]}))
  summary+=$(printf '%-18s %6d passed %4d failed  %5d s  %s' "$name" "$good" "$bad" "$seconds" "$note")$'\n'
}

# failures_in LOG prints a short excerpt of the failures in a part's output, or its end if no line is marked as a failure.
failures_in() {
  local excerpt
  excerpt=$(grep -E --max-count=3 --after-context=4 '^ *(FAIL|not ok)\b|  <-- ' "$1") || excerpt=$(tail -n 10 "$1")
  cut -c 1-200 <<<"$excerpt"
}

interrupt() {
  is_interrupted=true
  for group in "${groups[@]}"; do kill -TERM -- "-$group" 2>/dev/null; done
}
