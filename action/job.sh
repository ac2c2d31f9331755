# The job: its inputs, its summary and exit code, and how it is cancelled.

job_exit=0
signals=0
child=
input=

begin_job() {
  work=$(mktemp -d "${RUNNER_TEMP:-${TMPDIR:-/tmp}}/etcdplan.XXXXXX")
  touch "$work"/{summary.md,plans.json,applied.json,annotations}
  trap end_job EXIT
  trap cancel INT TERM HUP
  forge_begin
  need etcdplan jq
  read_inputs
  load_secrets
}

end_job() {
  local code=$?
  forget_secrets
  forge_end $code
  rm -rf "$work"
}

need() {
  local program
  for program; do
    type -P "$program" >/dev/null || stop 1 "This job needs $(code "$program"). Install it on the runner."
  done
}

read_inputs() {
  local line
  paths=()
  while read -r line; do
    [ -z "$line" ] || paths+=("$line")
  done <<<"${ETCDPLAN_CI_FILES:-}"
  [ ${#paths[@]} != 0 ] || stop 64 "Name the topology files or directories in $(forge_input files), one per line."
  # These are only split into words. No shell ever evaluates them.
  read -ra flags <<<"$(tr '\n' ' ' <<<"${ETCDPLAN_CI_FLAGS:-}")"
  read -ra apply_flags <<<"$(tr '\n' ' ' <<<"${ETCDPLAN_CI_APPLY_FLAGS:-}")"
  # A review and its apply plan in the same mode, in which drift on a host changes no id. A later --refresh overrides this.
  by_record=--no-refresh
  read -r expected_ids <<<"$(tr '\n' ' ' <<<"${ETCDPLAN_CI_EXPECT:-}")"
  plan_from=${ETCDPLAN_CI_PLAN_FROM:-recording}
  [[ $plan_from = recording || $plan_from = cluster ]] ||
    stop 64 "Set $(forge_input plan-from) to $(code recording) or $(code cluster), not $(code "$plan_from")."
  # Hooks and drivers do not inherit the token.
  export -n ETCDPLAN_CI_TOKEN
}

# fail CODE MESSAGE: the job goes on, and fails at its end.
fail() {
  job_exit=$1
  forge_log error "$2"
}

# stop CODE MESSAGE
stop() {
  fail "$@"
  summarize "$2"
  exit "$1"
}

summarize() { printf '%s\n\n' "$1" >>"$work/summary.md"; }

# Prints any text as a code span of Markdown, in which nothing is markup or a mention.
code() {
  local text=${1//[[:cntrl:]\`]/?}
  printf '`%s`' "${text:0:240}"
}

# Prints only the headline of the error. The rest of the log may hold secrets, which no forge hides in a summary.
last_error() {
  local line
  line=$(grep -aE '^(Error|Refused): ' "$work/log" | tail -n 1) || line="exit code $etcdplan_exit"
  code "${line//\`/\'}"
}

# run_on_files COMMAND FLAG...
run_on_files() {
  local recursive=(--recursive)
  # Flags such as --restart are only for a single file.
  if [ ${#paths[@]} = 1 ] && [ ! -d "${paths[0]}" ]; then recursive=(); fi
  run_etcdplan "$@" "${recursive[@]}" "${paths[@]/#/--file=}"
}

# Runs etcdplan so that a cancel reaches it, with `input` as its standard input. Sets `etcdplan_exit`, and copies its
# output to $work/log.
run_etcdplan() {
  local logger
  : >"$work/log"
  if [ "$signals" != 0 ]; then
    etcdplan_exit=130
    return
  fi
  # Bash runs no trap while it waits for a command in the foreground.
  etcdplan "$@" < <(echo "$input") >>"$work/log" 2>&1 &
  child=$!
  # A pipe would never end if a hook leaves a process behind. The trap is for GitLab, which signals every process.
  (trap '' INT TERM HUP && exec tail --lines=+1 --follow --sleep-interval=0.1 --pid="$child" "$work/log") &
  logger=$!
  [ "$signals" = 0 ] || kill -TERM "$child"
  while kill -0 "$child" 2>/dev/null; do wait "$child" || true; done
  wait "$child" && etcdplan_exit=0 || etcdplan_exit=$?
  child=
  wait "$logger" || true
}

# GitHub signals twice, 7.5 seconds apart, and kills the job 2.5 seconds later. At SIGTERM, etcdplan finishes its step.
# At a SIGINT after that, it stops waiting, so that there is still time to release the lock and to write the comment.
cancel() {
  local signal=TERM
  signals=$((signals + 1))
  [ "$signals" = 1 ] || signal=INT
  [ -z "$child" ] || kill "-$signal" "$child" 2>/dev/null || true
}
