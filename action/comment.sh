# The comment of a pull request, which is the only record of what was reviewed and what was applied:
#
#   <!-- etcdplan:review name=DIGEST commit=COMMIT -->   the last commit of the request, when it was planned
#   <!-- etcdplan:written TIME -->                       only on GitLab: when the plan was written
#   <!-- etcdplan:v1 file=FILE change=ID -->             from `etcdplan plan`, one line for each cluster
#   the results that are failures
#   the plans
#   the other results
#
# Each job that applies has one result: a marker, and the lines of a quotation. The marker is that run's mark on the merge.
#
#   <!-- etcdplan:result files=DIGEST state=STATE run=RUN down=ID,ID applied=1,2 unchanged=3 -->
#
# `down` has the members that were down before the first attempt. The lists after it say how far this job is with
# each cluster, by its position in the comment. rollout.sh explains them.

# Finds out how this job's comments can be recognized.
log_in() {
  need git "$forge_client"
  [ -n "${ETCDPLAN_CI_TOKEN:-}" ] || stop 64 "Set $(forge_input token) to a token that may comment on a $request_noun."
  account=$(forge_account)
  review_marker="<!-- etcdplan:review name=$(digest "${ETCDPLAN_CI_NAME:-}")"
  result_marker="<!-- etcdplan:result files=$(digest "${paths[@]}")"
}

# read_comment NUMBER: sets `comment_id` and `comment_time`, and writes $work/comment.md. Without a comment, all are empty.
# $work/all-comments.md gets the comments of all names.
read_comment() {
  local own all
  forge_comments "$1" | jq --slurp --join-output --arg account "$account" --arg marker "$review_marker " '
    map(select(.author == $account and (.body | startswith("<!-- etcdplan:review "))) | .body += "\n")
    | (map(select(.body | startswith($marker))) | min_by(.id)) as $own
    | $own.id, $own.updated, $own.body, (map(.body) | add) | "\(. // "")\u0000"' | tr -d '\r' >"$work/fields"
  { read -rd '' comment_id && read -rd '' comment_time && IFS= read -rd '' own && IFS= read -rd '' all; } <"$work/fields"
  printf %s "$own" >"$work/comment.md"
  printf %s "$all" >"$work/all-comments.md"
}

# write_comment NUMBER: replaces the comment that was last read by $work/comment.md, or creates it.
write_comment() {
  jq --raw-input --slurp '{body: .}' "$work/comment.md" | forge_write_comment "$1" "$comment_id" >/dev/null
}

# first_line COMMIT
first_line() { echo "$review_marker commit=$1 -->"; }

is_comment_for() { [ "$(head -n 1 "$work/comment.md")" = "$(first_line "$1")" ]; }

# note_time_of_plan NUMBER COMMIT: for a forge on which more than an edit changes the time of a comment.
note_time_of_plan() {
  read_comment "$1"
  if is_comment_for "$2" && ! grep -q '^<!-- etcdplan:result ' "$work/comment.md"; then
    sed -i "1a <!-- etcdplan:written $comment_time -->" "$work/comment.md"
    write_comment "$1"
  fi
}

# read_merged_comment NUMBER TIME: as `read_comment`, for a request that was merged at that time.
#
# The job `plan` checks that the request is open, but the merge can come between that check and its comment. Such a plan
# loses the commit in its first line, so that no run accepts its ids. A new plan replaces the whole comment, and every
# result is written after this check. So a comment with a result has been checked.
read_merged_comment() {
  local planned_at
  read_comment "$1"
  if [ -z "$comment_id" ] || grep -q '^<!-- etcdplan:result ' "$work/comment.md"; then return; fi
  planned_at=$(sed -n '2s/^<!-- etcdplan:written \(.*\) -->$/\1/p' "$work/comment.md")
  planned_at=$(date -d "${planned_at:-$comment_time}" +%s)
  if [ "$planned_at" -gt "$(date -d "$2" +%s)" ]; then sed -i "1c $review_marker -->" "$work/comment.md"; fi
}

# The next five look at the comments of all names, because the jobs of one rollout may have different names.
has_plan() { grep -q '^<!-- etcdplan:v1 ' "$work/all-comments.md"; }

is_marked_by_another_run() {
  grep '^<!-- etcdplan:result ' "$work/all-comments.md" | grep -v " run=$run_id " >/dev/null
}

has_unfinished_job() { grep -qE '^<!-- etcdplan:result .* state=(started|failed) ' "$work/all-comments.md"; }

# As when the job for production was rejected. A result of etcdplan 0.2 has no lists.
has_cluster_without_result() {
  awk '
    /^<!-- etcdplan:v1 / { left++ }
    /^<!-- etcdplan:result / {
      if (!/ down=/) lacks_lists = 1
      for (i = 1; i <= NF; i++) if ($i ~ /^(applied|unchanged|unmade|withdrawn)=/) left -= split($i, positions, ",")
    }
    END { exit !(left > 0 && !lacks_lists) }' "$work/all-comments.md"
}

is_withdrawn_in_another_job() {
  grep '^<!-- etcdplan:result .* withdrawn=' "$work/all-comments.md" | grep -v "^$result_marker " >/dev/null
}

# Prints this job's result: its marker, and its text.
own_result() {
  awk -v own="$result_marker " '!/^>/ { is_own = index($0, own) == 1 } is_own' "$work/comment.md"
}

# write_result NUMBER STATE RECORD MARKDOWN: replaces this job's result in the comment that was last read.
write_result() {
  [ -n "$comment_id" ] || echo "$review_marker -->" >"$work/comment.md"
  printf '%s\n' "$result_marker state=$2 run=$run_id ${3:+$3 }-->" "$4" >"$work/result.md"
  awk -v own="$result_marker " '
    !/^>/ { result = "" }
    /^<!-- etcdplan:result / {
      result = NR == FNR && index($0, own) == 1 ? "replaced" : / state=failed / ? "failures" : "others"
      text[result] = text[result] "\n"
    }
    { part = result ? result : /^<!-- etcdplan:/ && !("plans" in text) ? "markers" : "plans" }
    { text[part] = text[part] $0 "\n" }
    END {
      gsub(/^\n+|\n+$/, "", text["plans"])
      printf "%s%s%s\n%s", text["markers"], text["failures"] ? text["failures"] "\n" : "", text["plans"], text["others"]
    }' "$work/comment.md" "$work/result.md" >"$work/arranged.md"
  mv "$work/arranged.md" "$work/comment.md"
  write_comment "$1"
}

# alert KIND PARAGRAPH...: a coloured box.
alert() {
  echo "> [!$1]"
  printf '%s\n\n' "${@:2}" | sed '$d; s/^/> /'
}

run_link() { echo "[run $run_id]($run_url)"; }
