# What is special about GitLab. github.sh describes each function.

request_noun="merge request"
request_sign="!"
forge_client=curl
# An emoji on a note changes its `updated_at`.
reactions_change_time=yes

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
}

# GitLab has neither summaries nor outputs.
forge_end() { :; }

forge_log() { echo "${1^}: $2" >&2; }

forge_input() { code "ETCDPLAN_CI_${1^^}"; }

# The checkout already has the job's token.
forge_git() { git "$@"; }

forge_account() { api user | jq --raw-output .username; }

forge_open_request_commit() {
  api "projects/$CI_PROJECT_ID/merge_requests/$1" | jq --raw-output 'select(.state == "opened") | .sha'
}

# A fast-forward merge has no merge commit.
forge_merges() {
  {
    api "projects/$CI_PROJECT_ID/merge_requests?state=merged&order_by=updated_at&per_page=100" \
      --get --data-urlencode "target_branch=$branch"
    api "projects/$CI_PROJECT_ID/repository/commits/$commit/merge_requests"
  } | jq --raw-output '.[] | select(.state == "merged") |
    "\(.merge_commit_sha // .squash_commit_sha // .sha) \(.iid) \(.sha) \(.merged_at)"'
}

forge_comments() {
  local page notes
  for ((page = 1; ; page++)); do
    notes=$(api "projects/$CI_PROJECT_ID/merge_requests/$1/notes?sort=asc&per_page=100&page=$page" |
      jq '.[] | {id, body, author: .author.username, updated: .updated_at}')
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
