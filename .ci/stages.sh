# Functions for `.ci/run` that schedule the stages of CI and report their times.
#
# Invariant: `finish` exits with status 0 only if no stage failed and every lane ran to its end.
results=$(mktemp -d -t ci-logs.XXXXXX)
echo "Each stage writes its output to $results/NAME.log. A failed run keeps these files."

# The name of this process's lane, and the queue that it shares with other lanes, if any.
lane=main
queue=

duration() { printf '%4d:%02d' $(($1 / 60)) $(($1 % 60)); }

# stage NAME COMMAND...: runs a command, and records its times and its result. A failure does not
# stop later stages, so that one run reports all failures.
stage() {
  claim_stage || return 0
  local name=$1 log=$results/$1.log start=$SECONDS result=passed user system TIMEFORMAT='%0U %0S'
  shift
  echo "== $name: $*"
  # In a subshell, `time` cannot count a background lane that exits during the stage.
  (time "$@" < /dev/null 2>&1 | tee "$log" | label "$name") 2> "$log.cpu" || result=FAILED
  read -r user system < <(tail -n 1 "$log.cpu")
  if [ $result = FAILED ]; then
    echo "$name" >> "$results/failed"
  elif grep -q '^skipped: ' "$log"; then
    result=skipped
  elif grep -q '^Some tests were skipped' "$log"; then
    name+=' (with skipped tests)'
  fi
  printf '%s  %s  %s  %-7s  %-10s  %s\n' "$(duration $start)" "$(duration $((SECONDS - start)))" \
    "$(duration $((user + system)))" $result "$lane" "$name" | tee -a "$results/times"
}

# Prefixes each line with the stage's name, except in the main lane.
label() { if [ "$lane" = main ]; then cat; else sed -u "s/^/[$1] /"; fi; }

# Succeeds unless another lane has taken the next stage of the queue. `mkdir` is atomic.
claim_stage() {
  if [ -z "$queue" ]; then return 0; fi
  position=$((position + 1))
  mkdir "$queue/$position" 2> /dev/null || [ ! -d "$queue/$position" ]
}

# start_lane NAME FUNCTION: runs the function's stages in a new process, whose ID is then in `$!`.
# The lane's marker file remains if it exits early.
start_lane() {
  local marker
  marker=$(mktemp "$results/unfinished-$2.XXXXXX")
  (
    # Bash makes background processes ignore Ctrl-C.
    trap 'exit 130' INT
    lane=$1
    if [ "$lane" = background ]; then renice -n 15 -p $BASHPID > /dev/null; fi
    "$2"
    rm "$marker"
  ) &
}

# in_lanes COUNT FUNCTION: runs the function's stages, COUNT at a time, and waits for them. Every
# lane calls the function, and skips the stages that another lane has taken.
in_lanes() {
  local queue position=0 number pids=()
  queue=$(mktemp -d "$results/queue.XXXXXX")
  for number in $(seq "$1"); do
    start_lane "lane $number" "$2"
    pids+=($!)
  done
  wait "${pids[@]}" || true
}

# in_background FUNCTION: runs the function's stages at a low priority. `finish` waits for them.
in_background() { start_lane background "$1"; }

has_failed() { [ -e "$results/failed" ]; }

# Waits for the background stages, prints the summary, and exits with status 1 if a stage failed.
finish() {
  local name
  wait
  if compgen -G "$results/unfinished-*" > "$results/lanes.log"; then
    echo 'These lanes exited before they had run all of their stages.' >> "$results/lanes.log"
    echo lanes >> "$results/failed"
  fi
  if has_failed; then
    while read -r name; do
      echo "== The stage $name failed. $results/$name.log ends with:"
      tail -n 60 "$results/$name.log"
    done < "$results/failed"
  fi
  echo '== Stage times (minutes:seconds). CPU time omits processes that outlive their parent.'
  echo '  start  elapsed      CPU  result   lane        stage'
  LC_ALL=C sort "$results/times"
  echo "$(duration $SECONDS)  in total"
  if has_failed; then exit 1; fi
  rm -rf "$results"
  exit 0
}
