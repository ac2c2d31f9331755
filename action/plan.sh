# The command `plan`: shows in a pull request what its merge would change.

plan_request() {
  local target
  if [ -n "$is_merge_queue" ]; then
    echo "The plan was reviewed in the $request_noun, so a merge queue has nothing to check."
    return
  fi
  [ -n "$request" ] || stop 64 "The command 'plan' runs only for a $request_noun. Elsewhere, use 'drift' or 'manual'."
  log_in
  exit_if_outdated
  target=$(fetch_branch "$request_target")
  merge_target "$target"
  changed_files "$target" HEAD >"$work/changed"
  plan_clusters --changed "$work/changed"
  [ "$etcdplan_exit" = 0 ] || fail "$etcdplan_exit" "A cluster has no plan that can be applied. The comment says why."
  note_deleted_files "$target" >>"$work/plan.md"

  read_comment "$request"
  if [ ! -s "$work/plan.md" ]; then
    echo "This $request_noun changes no cluster's file." | tee "$work/plan.md"
    [ -n "$comment_id" ] || return 0
  fi
  {
    first_line "$request_commit"
    cat "$work/plan.md"
    printf '\n%s\n' "Planned for commit $request_commit in $(run_link)."
  } >"$work/comment.md"
  summarize "$(<"$work/comment.md")"
  exit_if_outdated
  write_comment "$request"
  [ -z "$reactions_change_time" ] || note_time_of_plan "$request" "$request_commit"
}

# A job that is slow, or is repeated, must replace neither the plan of a newer commit nor the plan that was merged.
exit_if_outdated() {
  local last_commit
  last_commit=$(forge_open_request_commit "$request")
  if [ "$last_commit" != "$request_commit" ]; then
    forge_log warning "The $request_noun is closed, or has a newer commit. Its comment stays as it is."
    exit "$job_exit"
  fi
}

# GitLab may check out only the branch, and a repeated job on GitHub gets the merge of its first attempt.
merge_target() {
  git merge-base --is-ancestor "$request_commit" HEAD ||
    stop 1 "The checkout lacks $request_commit, the last commit of the $request_noun. Do not check out another ref."
  git checkout --quiet --detach
  git -c user.name=etcdplan -c user.email=etcdplan@example.invalid merge --quiet --ff --no-edit --no-gpg-sign "$1" ||
    stop 1 "The $request_noun cannot be merged with $(code "$request_target"). Resolve the conflicts, and push again."
}

# A cluster still has a file if another one is planned for a member that the deleted file has.
note_deleted_files() {
  local file text deleted=()
  jq --raw-output '.base.members[].peerURLs[]' "$work/plan.json" >"$work/peers"
  while IFS= read -rd '' file; do
    [[ $file =~ \.(ya?ml|json)$ ]] || continue
    text=$(git show "$1:./$file")
    if [[ $text =~ members\"?: ]] && ! grep -qwF -f "$work/peers" <<<"$text"; then deleted+=("$file"); fi
  done < <(git --literal-pathspecs diff --name-only --relative --find-renames=100% --diff-filter=D -z "$1" HEAD -- "${paths[@]}")
  [ ${#deleted[@]} != 0 ] || return 0
  printf '\n> [!WARNING]\n> **Deleted:** %s\n>\n' "$(code_list "${deleted[@]}")"
  echo "> A cluster without a file keeps running, and is no longer checked. To destroy it, use the manual run before you merge."
}
