# The comment of a pull request, which is the only record of what was reviewed and what was applied:
#
#   <!-- etcdplan:review name=DIGEST commit=COMMIT -->          the last commit of the request, when it was planned
#   <!-- etcdplan:v1 file=FILE change=ID -->                    from `etcdplan plan`, one line for each cluster
#   the plans
#   <!-- etcdplan:result files=DIGEST state=STATE run=RUN -->   one for each job that applies
#   the result

# Finds out how this job's comments can be recognized.
log_in() {
  need git "$forge_client"
  [ -n "${ETCDPLAN_CI_TOKEN:-}" ] || stop 64 "Set $(forge_input token) to a token that may comment on a $request_noun."
  account=$(forge_account)
  review_marker="<!-- etcdplan:review name=$(digest "${ETCDPLAN_CI_NAME:-}")"
  result_marker="<!-- etcdplan:result files=$(digest "${paths[@]}")"
}

# read_comment NUMBER: sets `comment_id` and `comment_time`, and writes $work/comment.md. Without a comment, all are empty.
read_comment() {
  forge_comments "$1" | jq --slurp --arg account "$account" --arg marker "$review_marker " '
    map(select(.author == $account and (.body | startswith($marker)))) | min_by(.id)' >"$work/comment.json"
  comment_id=$(jq --raw-output '.id // empty' "$work/comment.json")
  comment_time=$(jq --raw-output '.updated // empty' "$work/comment.json")
  jq --raw-output '.body // empty' "$work/comment.json" | tr -d '\r' >"$work/comment.md"
}

# write_comment NUMBER: replaces the comment that was last read by $work/comment.md, or creates it.
write_comment() {
  jq --raw-input --slurp '{body: .}' "$work/comment.md" | forge_write_comment "$1" "$comment_id" >/dev/null
}

# first_line COMMIT
first_line() { echo "$review_marker commit=$1 -->"; }

is_comment_for() { [ "$(head -n 1 "$work/comment.md")" = "$(first_line "$1")" ]; }

result_markers() { grep '^<!-- etcdplan:result ' "$work/comment.md" || true; }

is_applied() { grep -q "^$result_marker state=applied " "$work/comment.md"; }

has_result_of_another_run() { result_markers | grep -v " run=$run_id " >/dev/null; }

# is_planned_after TIME. A new plan replaces the whole comment, so without a result, its last edit was a plan.
is_planned_after() {
  [ -n "$comment_id" ] && [ -z "$(result_markers)" ] && [ "$(date -d "$comment_time" +%s)" -gt "$(date -d "$1" +%s)" ]
}

# Removes the commit from the first line, so that no run accepts the ids below it.
revoke_review() {
  sed -i "1c $review_marker -->" "$work/comment.md"
  write_comment "$1"
}

# write_result NUMBER STATE MARKDOWN: replaces this job's result, and keeps the rest of the comment as it is.
write_result() {
  local kept
  read_comment "$1"
  kept=$(awk -v own="$result_marker " '/^<!-- etcdplan:result / { skip = index($0, own) } !skip' "$work/comment.md")
  printf '%s\n\n%s\n%s\n' "${kept:-$review_marker -->}" "$result_marker state=$2 run=$run_id -->" "$3" >"$work/comment.md"
  write_comment "$1"
}

run_link() { echo "[run $run_id]($run_url)"; }
