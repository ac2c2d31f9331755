# The job: its inputs, its summary and exit code, its checkout, and how it is cancelled.

job_exit=0
signals=0
child=
output=

begin_job() {
  work=$(mktemp -d "${RUNNER_TEMP:-${TMPDIR:-/tmp}}/etcdplan.XXXXXX")
  touch "$work"/{summary.md,plans.json,applied.json}
  trap end_job EXIT
  trap cancel INT TERM HUP
  forge_begin
  need etcdplan jq
  read_inputs
}

end_job() {
  forge_end $?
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
  [ ${#paths[@]} != 0 ] || stop 64 "Name the topology files or folders in $(forge_input files), one on each line."
  # These are only split into words. No shell ever evaluates them.
  read -ra flags <<<"$(tr '\n' ' ' <<<"${ETCDPLAN_CI_FLAGS:-}")"
  read -ra apply_flags <<<"$(tr '\n' ' ' <<<"${ETCDPLAN_CI_APPLY_FLAGS:-}")"
  read -ra expected_ids <<<"$(tr '\n' ' ' <<<"${ETCDPLAN_CI_EXPECT:-}")"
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

# code_list NAME...: names as many as fit into a few lines, and counts the others.
code_list() {
  local list=
  while [ $# != 0 ] && [ ${#list} -lt 200 ]; do
    list+=${list:+, }$(code "$1")
    shift
  done
  if [ $# = 0 ]; then echo "$list"; else echo "$list and $# more"; fi
}

digest() { printf '%s\n' "$@" | git hash-object --stdin | cut -c -12; }

# fetch_branch NAME: prints the newest commit of that branch, after fetching it with its history.
fetch_branch() {
  local options=(--quiet --no-tags --no-recurse-submodules)
  [ "$(git rev-parse --is-shallow-repository)" = false ] || options+=(--unshallow)
  forge_git fetch "${options[@]}" origin "refs/heads/$1"
  git rev-parse FETCH_HEAD
}

# A run that has waited, or is repeated, starts from an old commit. Its files would undo what was merged since.
check_out_newest() {
  local newest
  [ -n "$branch" ] || stop 64 "This command runs only on a branch, and not for a $request_noun or a tag."
  newest=$(fetch_branch "$branch")
  git checkout --quiet --detach "$newest"
}

# Runs etcdplan so that a cancel reaches it. Sets `etcdplan_exit`, and copies its output to $work/log. If the caller sets
# `output`, standard output goes to that file instead.
run_etcdplan() {
  local logger output=${output:-$work/log}
  : >"$work/log"
  : >"$output"
  if [ "$signals" != 0 ]; then
    etcdplan_exit=130
    return
  fi
  # Bash runs no trap while it waits for a command in the foreground.
  etcdplan "$@" </dev/null >>"$output" 2>>"$work/log" &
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
