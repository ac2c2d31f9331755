# The commands: each prepares the checkout, and runs etcdplan.

plan_request() {
  local last_commit
  [ -n "$request" ] || stop 64 "The command 'plan' runs only for a $request_noun. Elsewhere, use 'drift' or 'manual'."
  log_in
  if [ -n "$is_merge_queue" ]; then
    call_fetch "$queue_branch" >/dev/null
    base=$(git rev-parse --verify "${queue_base:-HEAD^}^{commit}")
  else
    last_commit=$(call_open_commit "$request")
    if [ "$last_commit" != "\"$request_commit\"" ]; then
      forge_log warning "The $request_noun is closed, or has a newer commit. Its comment stays as it is."
      return
    fi
    base=$(call_fetch "$request_target")
    merge_target
  fi
  git diff --name-only --relative --no-renames -z "$base" HEAD -- >"$work/changed"
  decide plan "$by_record" --changed "$work/changed"
}

# GitLab may check out only the branch, and a repeated job on GitHub gets the merge of its first attempt.
merge_target() {
  git merge-base --is-ancestor "$request_commit" HEAD ||
    stop 1 "The checkout lacks $request_commit, the last commit of the $request_noun. Do not check out another ref."
  git checkout --quiet --detach
  git_as_etcdplan merge --quiet --ff --no-edit --no-gpg-sign "$base" ||
    stop 1 "The $request_noun cannot be merged with $(code "$request_target"). Resolve the conflicts, and push again."
}

# All jobs of a run work on that run's commit.
apply_branch() {
  local newest
  [ -z "$expected_ids" ] || stop 64 "$(forge_input expect) is only for the command 'manual'."
  log_in
  fetch_own_branch
  git merge-base --is-ancestor "$commit" "$newest" || stop 1 "Nothing was applied: $commit is no longer on $(code "$branch")."
  git checkout --quiet --detach "$commit"
  base=${previous_commit:-$(git rev-parse --verify --quiet "$commit^" || true)}
  decide apply "$by_record" --yes "${apply_flags[@]}"
}

run_manually() {
  check_out_newest
  decide manual --yes ${expected_ids:+"--expect=$expected_ids"} "${apply_flags[@]}"
}

record_clusters() {
  [ -n "${ETCDPLAN_CI_TOKEN:-}" ] || stop 64 "Set $(forge_input token) to a token that may push to the repository."
  check_out_newest
  # Those are flags of `plan`.
  flags=()
  decide record --hosts
}

# A run that has waited, or is repeated, starts from an old commit. Its files would undo what was merged since.
check_out_newest() {
  local newest
  need git
  fetch_own_branch
  git checkout --quiet --detach "$newest"
}

check_drift() {
  # Drift on a host is only in a plan that reads the hosts.
  local repair="the manual run"
  [[ " ${flags[*]} " != *" --refresh "* ]] || repair+=" and the flag --refresh"
  run_on_files ci order
  [ "$signals" = 0 ] || stop 130 "The job was cancelled while it was planning."
  [ "$etcdplan_exit" = 0 ] || stop "$etcdplan_exit" "The job failed: $(last_error)"
  run_on_files plan "$by_record" "${flags[@]}" --detailed-exitcode --write "markdown=$work/plan.md" --write "json=$work/plans.json"
  [ "$signals" = 0 ] || stop 130 "The job was cancelled while it was planning."
  [ ! -e "$work/plan.md" ] || summarize "$(<"$work/plan.md")"
  # `plan` exits with 0 if an unfinished apply has left no work. A worse code below replaces this one.
  if has_finding W0420 || has_finding W0421; then
    fail 2 "An apply has not finished. If it is no longer running, re-run its job or its command."
  fi
  if jq --slurp --exit-status 'any(.[]; .findings[]?.code == "W0365" or .hosts.tls[]?.content.certificate.reason == "age")' \
    "$work/plans.json" >/dev/null; then
    fail 2 "Certificates expire soon. Renew them with the manual run and the flag --refresh."
  fi
  case $etcdplan_exit in
  0) ;;
  2) fail 2 "A cluster differs from its file, or an apply left work pending. Correct the file, or apply it with $repair." ;;
  *) fail "$etcdplan_exit" "A cluster has no plan that can be applied: $(last_error)" ;;
  esac
  if has_finding W0430; then
    fail 1 "The etcd user may not read etcdplan/, so an unfinished apply would go unnoticed. The warning W0430 says how to grant that."
  fi

  run_on_files status
  summarize "### Health"
  summarize "$(sed 's/^/    /' "$work/log")"
  [ "$etcdplan_exit" = 0 ] || fail "$etcdplan_exit" "A cluster is not healthy, or cannot be reached."
}

has_finding() {
  jq --slurp --exit-status --arg code "$1" 'any(.[].findings[]?; .code == $code)' "$work/plans.json" >/dev/null
}

# Finds out how this job's comments can be recognized.
log_in() {
  need git "$forge_client"
  [ -n "${ETCDPLAN_CI_TOKEN:-}" ] || stop 64 "Set $(forge_input token) to a token that may comment on a $request_noun."
  account=$(repeat forge_account)
}

fetch_own_branch() {
  [ -n "$branch" ] || stop 64 "This command runs only on a branch, and not for a $request_noun or a tag."
  newest=$(call_fetch "$branch")
}

# decide COMMAND FLAG...: runs `etcdplan ci`, and shows what it has to say beside the job.
decide() {
  local level message input
  input=$(describe_job)
  run_on_files ci "$@" "${flags[@]}"
  job_exit=$etcdplan_exit
  while read -r level message; do forge_log "$level" "$message"; done <"$work/annotations"
  [ "$job_exit" = 0 ] || grep -q '^error ' "$work/annotations" || forge_log error "The job failed: $(last_error)"
}

# The token is not among the arguments, which every user of the machine can see.
describe_job() {
  TOKEN=${ETCDPLAN_CI_TOKEN:-} jq --null-input --arg script "$scripts/run" --arg work "$work" --arg account "${account:-}" \
    --arg name "$(digest "${ETCDPLAN_CI_NAME:-}")" --arg files "$(digest "${paths[@]}")" \
    --arg run "$run_id" --arg runUrl "$run_url" --arg noun "$request_noun" --arg sign "$request_sign" \
    --arg expectInput "$(forge_input expect)" --argjson reactionsChangeTime "$reactions_change_time" \
    --arg branch "$branch" --arg base "${base:-}" --argjson request "${request:-null}" \
    --arg requestCommit "$request_commit" --arg queue "$is_merge_queue" \
    --argjson isResume "$is_resume" --arg resume "$(forge_how_to_resume)" \
    --arg planFrom "$plan_from" --arg howToRecord "$(forge_how_to_record)" \
    '$ARGS.named + {token: env.TOKEN, isMergeQueue: ($queue != ""), howToResume: (($resume | select(. != "")) // null)}'
}

digest() { printf '%s\n' "$@" | git hash-object --stdin | cut -c -12; }
