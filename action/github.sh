# What is special about GitHub and GitHub Enterprise: the event, the API, and the runner's log.

request_noun="pull request"
request_sign="#"
forge_client=gh
reactions_change_time=false

forge_begin() {
  # The runner obeys commands such as ::add-mask:: anywhere in the log, and the log quotes the users' names.
  resume_commands=$(od -An -N16 -tx1 /dev/urandom | tr -d ' ')
  echo "::stop-commands::$resume_commands"
  need jq
  run_id=$GITHUB_RUN_ID
  run_url=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY/actions/runs/$run_id
  {
    read -r request && read -r request_commit && read -r request_target && read -r previous_commit &&
      read -r queue_branch && read -r queue_base
  } < <(jq --raw-output '(.pull_request | .number, .head.sha, .base.ref), .before,
    (.merge_group | (.head_ref // "" | ltrimstr("refs/heads/")), .base_sha) | . // ""' "$GITHUB_EVENT_PATH")
  commit=$GITHUB_SHA
  is_merge_queue=
  if [[ $queue_branch =~ /pr-([0-9]+)-[0-9a-f]+$ ]]; then is_merge_queue=yes request=${BASH_REMATCH[1]}; fi
  branch=
  if [[ -z $request && $GITHUB_REF = refs/heads/* ]]; then branch=${GITHUB_REF#refs/heads/}; fi
  [ "${GITHUB_EVENT_NAME:-}" = workflow_dispatch ] && is_resume=true || is_resume=false
}

# Prints how a person starts this workflow, or nothing if it has no trigger for that.
forge_how_to_resume() {
  local file=${GITHUB_WORKFLOW_REF:-}
  file=${file%%@*}
  file=${file##*/}
  if grep -qsE '^[^#]*workflow_dispatch' "$GITHUB_WORKSPACE/.github/workflows/$file"; then
    echo "choose \"Run workflow\" for $(code "$file")"
  fi
}

forge_how_to_record() { echo "choose \"Run workflow\" for $(code record.yml)"; }

# forge_end CODE: writes the summary and the outputs. Names are in JSON there, so none can begin a new line.
forge_end() {
  echo "::$resume_commands::"
  tee -a "$GITHUB_STEP_SUMMARY" <"$work/summary.md" >"$work.md"
  {
    echo "exit-code=$1"
    echo "report=$work.md"
    jq --slurp --raw-output '"changes=\(any(.summary.steps > 0))",
      "clusters=\(map({file: .source.file, changeID, summary}))"' "$work/plans.json"
    echo "applied=$(jq --slurp --compact-output . "$work/applied.json")"
  } >>"$GITHUB_OUTPUT"
}

# forge_log error|warning|notice MESSAGE
forge_log() {
  local message=${2//%/%25}
  printf '%s\n' "::$resume_commands::" "::$1::${message//[[:cntrl:]]/ }" "::stop-commands::$resume_commands"
}

# forge_input NAME: what the user calls that input.
forge_input() { code "$1"; }

# Runs git with the token. The empty value drops a header that the checkout has stored: GitHub rejects two.
forge_git() {
  local key=http.$GITHUB_SERVER_URL/.extraheader credentials
  credentials=$(printf 'x-access-token:%s' "$ETCDPLAN_CI_TOKEN" | base64 | tr -d '\n')
  HEADER="Authorization: Basic $credentials" git -c "$key=" "--config-env=$key=HEADER" "$@"
}

forge_push() { forge_git push "$@"; }

# The token of a workflow or an app may not read /user, but GraphQL names its account.
forge_account() {
  local login
  login=$(api user --jq .login 2>/dev/null) ||
    login=$(api graphql --raw-field 'query={ viewer { login } }' --jq .data.viewer.login) || return
  echo "$login"
}

# calls.sh describes the next four.
forge_open_commit() { api "repos/$GITHUB_REPOSITORY/pulls/$1" --jq 'select(.state == "open") | .head.sha | tojson'; }

# After a squash or a rebase too, `merge_commit_sha` is the commit that the branch was moved to.
forge_merges() {
  api "repos/$GITHUB_REPOSITORY/commits/$1/pulls" \
    --jq '.[] | select(.merged_at) | {number, commit: .head.sha, result: .merge_commit_sha, time: .merged_at}'
}

forge_comments() {
  api --paginate "repos/$GITHUB_REPOSITORY/issues/$1/comments?per_page=100" \
    --jq '.[] | {id, body, author: .user.login, created: (.created_at // .updated_at), updated: .updated_at}'
}

forge_approvals() {
  api --paginate "repos/$GITHUB_REPOSITORY/pulls/$1/reviews?per_page=100" \
    --jq '.[] | select(.state == "APPROVED") | .submitted_at | tojson'
}

# forge_write_comment NUMBER ID: reads the JSON of a comment. If ID is empty, the comment is new.
forge_write_comment() {
  case $2 in
  "") api --method POST "repos/$GITHUB_REPOSITORY/issues/$1/comments" --input - ;;
  *) api --method PATCH "repos/$GITHUB_REPOSITORY/issues/comments/$2" --input - ;;
  esac
}

# In a job with a container, the checkout belongs to another user.
git() { command git -c "safe.directory=$GITHUB_WORKSPACE" "$@"; }

# For GitHub Enterprise Server, gh reads the token from another variable. The version 2026-03-10 of the API has no
# `merge_commit_sha`, and gh may come to prefer that version.
api() {
  GH_HOST=${GITHUB_SERVER_URL#*://} GH_TOKEN=$ETCDPLAN_CI_TOKEN GH_ENTERPRISE_TOKEN=$ETCDPLAN_CI_TOKEN \
    timeout 60 gh api "$@" --header "X-GitHub-Api-Version: 2022-11-28"
}
