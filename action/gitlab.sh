# What is special about GitLab. github.sh describes each function.

request_noun="merge request"
request_sign="!"
forge_client=curl
# An emoji on a note changes its `updated_at`.
reactions_change_time=true

forge_begin() {
  run_id=$CI_PIPELINE_ID
  run_url=$CI_JOB_URL
  request=${CI_MERGE_REQUEST_IID:-}
  # The first variable is set only in a merged results pipeline, where the second is the temporary merge.
  request_commit=${CI_MERGE_REQUEST_SOURCE_BRANCH_SHA:-$CI_COMMIT_SHA}
  request_target=${CI_MERGE_REQUEST_TARGET_BRANCH_NAME:-}
  commit=$CI_COMMIT_SHA
  previous_commit=${CI_COMMIT_BEFORE_SHA:-}
  branch=${CI_COMMIT_BRANCH:-}
  [ "${CI_MERGE_REQUEST_EVENT_TYPE:-}" = merge_train ] && is_merge_queue=yes || is_merge_queue=
  # A train's commit is a merge onto the cars before it.
  queue_branch=$request_target queue_base=
  is_resume=false
  # Without a push, GitLab's previous commit is all zeros.
  if [ "${ETCDPLAN_CI_RESUME:-}" = true ]; then is_resume=true previous_commit=; fi
}

forge_how_to_resume() { [ -z "${ETCDPLAN_CI_RESUME:-}" ] || echo "start a new pipeline with the input $(code resume)"; }

forge_how_to_record() { echo "start a new pipeline on the default branch with the input $(code record)"; }

# GitLab has neither summaries nor outputs.
forge_end() { :; }

forge_log() { echo "${1^}: $2" >&2; }

forge_input() { code "ETCDPLAN_CI_$(tr a-z- A-Z_ <<<"$1")"; }

# If the job's image has a user other than root, the checkout belongs to another user.
git() { command git -c "safe.directory=$CI_PROJECT_DIR" "$@"; }

# The checkout already has the job's token.
forge_git() { git "$@"; }

# The job's own token may not push.
forge_push() {
  local credentials
  credentials=$(printf 'etcdplan:%s' "$ETCDPLAN_CI_TOKEN" | base64 | tr -d '\n')
  HEADER="Authorization: Basic $credentials" git --config-env=http.extraHeader=HEADER push "$@"
}

forge_account() { api user | jq --raw-output .username; }

forge_open_commit() { api "projects/$CI_PROJECT_ID/merge_requests/$1" | jq 'select(.state == "opened") | .sha'; }

# A fast-forward merge has no merge commit. If a merge train or the automatic rebase made it, no field has its commit.
forge_merges() {
  api "projects/$CI_PROJECT_ID/repository/commits/$1/merge_requests" |
    jq --arg branch "${CI_MERGE_REQUEST_TARGET_BRANCH_NAME:-${CI_COMMIT_BRANCH:-}}" '.[] | select(.state == "merged") |
      {number: .iid, commit: .sha, result: (.merge_commit_sha // .squash_commit_sha // .sha), time: .merged_at,
        mayBeRebased: (.merge_commit_sha == null and (.target_branch // $branch) == $branch)}'
}

forge_comments() {
  notes "$1" | jq '{id, body, author: .author.username, created: (.created_at // .updated_at), updated: .updated_at}'
}

# Only GitLab's own notes have the time of an approval in every release.
forge_approvals() {
  notes "$1" | jq --slurp 'map(select(.system and (.body | test("^(un)?approved this merge request$"))))
    | group_by(.author.username)[] | last | select(.body | startswith("approved")).created_at'
}

notes() {
  local page notes
  for ((page = 1; ; page++)); do
    notes=$(api "projects/$CI_PROJECT_ID/merge_requests/$1/notes?sort=asc&per_page=100&page=$page" | jq '.[]') || return
    [ -n "$notes" ] || break
    echo "$notes"
  done
}

forge_write_comment() {
  local method=POST
  [ -z "$2" ] || method=PUT
  api "projects/$CI_PROJECT_ID/merge_requests/$1/notes${2:+/$2}" \
    --request "$method" --header 'Content-Type: application/json' --data-binary @-
}

# api PATH OPTION... The token is not among curl's arguments, which every user of the machine can see.
api() {
  curl --fail --silent --show-error --max-time 60 --header @<(echo "PRIVATE-TOKEN: $ETCDPLAN_CI_TOKEN") \
    "${@:2}" "$CI_API_V4_URL/$1"
}
