# What `etcdplan ci` asks of git and the forge. An answer of the forge has one JSON value for each item.

call_git() { git "$@"; }

# call_fetch BRANCH: prints the newest commit of that branch, after fetching it with its history.
call_fetch() {
  local options=(--quiet --no-tags --no-recurse-submodules)
  [ "$(git rev-parse --is-shallow-repository)" = false ] || options+=(--unshallow)
  repeat forge_git fetch "${options[@]}" origin "refs/heads/$1"
  git rev-parse FETCH_HEAD
}

# The recordings are one file in a commit without parents, so they have no history. No clone fetches this ref by itself.
recordings_ref=refs/etcdplan/recordings
recordings_file=recordings.jsonl

# call_recordings: prints the commit of the stored recordings on one line, and then their text. Both may be empty.
call_recordings() {
  # A pattern is no error if nothing matches it.
  repeat forge_git fetch --quiet --no-tags --no-recurse-submodules --prune origin '+refs/etcdplan/*:refs/etcdplan/*'
  git rev-parse --verify --quiet "$recordings_ref" || echo
  git cat-file blob "$recordings_ref:$recordings_file" 2>/dev/null | head --bytes=64M || true
}

# call_store_recordings COMMIT: reads the text of the recordings. Fails if another job has replaced that commit.
call_store_recordings() {
  local blob tree commit
  blob=$(git hash-object -w --stdin)
  tree=$(printf '100644 blob %s\t%s\n' "$blob" "$recordings_file" | git mktree)
  commit=$(git_as_etcdplan commit-tree --no-gpg-sign -m "Record the clusters" "$tree")
  forge_push --quiet --no-verify "--force-with-lease=$recordings_ref:$1" origin "$commit:$recordings_ref"
}

git_as_etcdplan() { git -c user.name=etcdplan -c user.email=etcdplan@example.invalid "$@"; }

# call_merges COMMIT: the merged requests that have brought this commit.
call_merges() { repeat forge_merges "$1"; }

# call_open_commit NUMBER: the last commit of a request, or nothing if the request is not open.
call_open_commit() { repeat forge_open_commit "$1"; }

# call_comments NUMBER
call_comments() { repeat forge_comments "$1"; }

# call_approvals NUMBER: the time of each approval.
call_approvals() { repeat forge_approvals "$1"; }

# call_write NUMBER ID: reads the JSON of a comment. If ID is empty, the comment is new.
call_write() {
  local comment attempts
  comment=$(cat)
  attempts=$(mktemp)
  repeat write_once "$1" "$2" >/dev/null
  rm "$attempts"
}

# The forge may have taken a new comment although its answer was an error. The first line tells one from all others.
write_once() {
  local posted
  if [[ -z $2 && -s $attempts ]]; then
    posted=$(forge_comments "$1") || return
    jq --slurp --exit-status --argjson new "$(jq '.body | split("\n")[0]' <<<"$comment")" \
      'any(.body | startswith($new))' <<<"$posted" >/dev/null && return
  fi
  echo made >>"$attempts"
  forge_write_comment "$1" "$2" <<<"$comment"
}

# repeat COMMAND...: prints what its first attempt that succeeds has printed. Only a refusal is final.
repeat() {
  local errors output pause
  errors=$(mktemp)
  for pause in 1 2 4 8 ""; do
    if output=$("$@" 2>"$errors"); then
      rm "$errors"
      [ -z "$output" ] || echo "$output"
      return
    fi
    cat "$errors" >&2
    if grep -qiE 'rate limit|(HTTP|error:) (408|429)' "$errors"; then
      pause=${pause:+$((pause * pause + 1))}
    elif grep -qE "(HTTP|error:) 4[0-9][0-9]|couldn't find remote ref" "$errors"; then
      pause=
    fi
    [ -n "$pause" ] || break
    sleep "$pause"
  done
  rm "$errors"
  return 1
}
