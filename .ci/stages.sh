# Functions for `.ci/run` that run the stages of CI and report their times.
results=$(mktemp -d)
trap 'rm -rf "$results"' EXIT

duration() { printf '%3d:%02d' $(($1 / 60)) $(($1 % 60)); }

# stage NAME COMMAND...: runs a command, and records its time and its result. A failure does not
# stop later stages, so that one run reports all failures.
stage() {
  local name=$1 start=$SECONDS result=passed
  shift
  echo "== $name: $*"
  "$@" 2>&1 | tee "$results/$name.log" || result=FAILED
  if [ $result = FAILED ]; then
    echo "$name" >> "$results/failed"
  elif grep -q '^skipped: ' "$results/$name.log"; then
    result=skipped
  elif grep -q '^Some tests were skipped' "$results/$name.log"; then
    name+=' (with skipped tests)'
  fi
  echo "$(duration $((SECONDS - start)))  $result  $name${lane:+ ($lane)}" | tee -a "$results/times"
}

# in_background FUNCTION: runs the function's stages at a low priority. `finish` prints their output.
in_background() {
  (
    lane=background
    renice -n 15 -p $BASHPID > /dev/null
    "$1"
  ) > "$results/background" 2>&1 &
  background=$!
}

has_failed() { [ -e "$results/failed" ]; }

# Waits for the background stages, prints the summary, and exits with status 1 if a stage failed.
finish() {
  local status=0 name
  if [ -n "${background:-}" ]; then
    wait "$background" || status=1
    cat "$results/background"
  fi
  if has_failed; then
    status=1
    while read -r name; do
      echo "== The stage $name failed. Its output ends with:"
      tail -n 60 "$results/$name.log"
    done < "$results/failed"
  fi
  echo '== Stage times (minutes:seconds)'
  cat "$results/times"
  echo "$(duration $SECONDS)  in total"
  exit $status
}
