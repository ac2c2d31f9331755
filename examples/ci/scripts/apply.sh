# The command `apply`: applies what the comments of merged pull requests showed.

USE_MANUAL_RUN="To go on, start the manual run for that file. It shows the current plan, and applies it when you confirm \
its id. Then re-run this job for any other clusters."

apply_merges() {
  local merge number merge_commit last_commit merged_at
  [ ${#expected_ids[@]} = 0 ] || stop 64 "$(forge_input expect) is only for the command 'manual'."
  log_in
  check_out_newest
  git merge-base --is-ancestor "$commit" HEAD || stop 1 "Nothing was applied: $commit is no longer on $(code "$branch")."
  find_merges
  for merge in "${dropped_merges[@]}" "$own_merge"; do
    read -r merge_commit number last_commit merged_at <<<"$merge"
    apply_merge "$merge_commit" "$number" "$last_commit" "$merged_at"
  done
}

# GitHub keeps one waiting run in a concurrency group, and cancels it when the next one arrives. A merge queue also
# pushes several merges at once. So each run looks back for merges without a result.
#
# Sets `own_merge`, and `dropped_merges` with the oldest first, to lines of `forge_merges`. For a direct push,
# `own_merge` is only the commit.
find_merges() {
  local merges merge merge_commit number
  forge_merges >"$work/merges"
  git rev-list --first-parent HEAD >"$work/history"
  own_merge=$(grep -m 1 "^$commit " "$work/merges") || own_merge=$commit
  dropped_merges=()
  mapfile -t merges < <(awk 'NF > 1 { merge[$1] = $0; next } $1 in merge { print merge[$1] }' "$work"/{merges,history})
  for merge in "${merges[@]}"; do
    read -r merge_commit number _ <<<"$merge"
    [ "$merge_commit" != "$commit" ] || continue
    read_comment "$number"
    [ -n "$(markers "$work/comment.md" | tr -d '\0')" ] || continue
    if git merge-base --is-ancestor "$merge_commit" "$commit"; then
      # That run has already looked further back.
      if has_result_of_another_run; then break; fi
      dropped_merges=("$merge" "${dropped_merges[@]}")
    elif ! has_result_of_another_run; then
      forge_log warning "The later $request_noun $number is not applied yet. If its run was cancelled, re-run it."
    fi
  done
}

apply_merge() {
  local merge_commit=$1 number=$2 last_commit=$3 merged_at=$4 file unreviewed=()
  read_review "$number" "$last_commit" "$merged_at"
  if is_applied; then
    echo "The $request_noun $number has already been applied." | tee -a "$work/summary.md"
    return
  fi
  {
    if [ "$merge_commit" = "$commit" ]; then pushed_files; else changed_files "$merge_commit^" "$merge_commit"; fi
    for file in "${commented_files[@]}"; do printf '%s\0' "$file"; done
  } >"$work/changed"
  plan_clusters --changed "$work/changed"
  note_other_files
  for file in "${clusters[@]}"; do
    [ -n "${reviewed[$file]:-}" ] || plan_has "$file" '.applyable and .summary.steps == 0' || unreviewed+=("$file")
  done

  if has_two_files_for_one_cluster || [[ $etcdplan_exit != 0 && ! -s $work/plan.json ]]; then
    conclude "$number" "$etcdplan_exit" "Nothing was applied" "Planning has failed: $(last_error)" \
      "Repair the cause, and re-run the job. For a new cluster, start the manual run with $(code --bootstrap)."
  elif [ ${#unreviewed[@]} != 0 ]; then
    conclude "$number" 4 "Nothing was applied" \
      "There is no reviewed plan for $(code_list "${unreviewed[@]}"), because $why_unreviewed." "$USE_MANUAL_RUN"
  elif [ ${#clusters[@]} = 0 ]; then
    echo "Commit $merge_commit changes none of this job's clusters."
  else
    apply_reviewed "$number"
  fi
}

# Sets `commented_files` and `reviewed` from the comment, and `why_unreviewed` for any cluster that gets no id.
read_review() {
  local number=$1 last_commit=$2 merged_at=$3 file id
  commented_files=()
  reviewed=()
  if [ -z "$number" ]; then
    : >"$work/comment.md"
    why_unreviewed="commit $commit is not the merge of a $request_noun"
    return
  fi
  read_comment "$number"
  # The job `plan` checks that the request is open, but the merge can come between that check and its comment.
  if is_planned_after "$merged_at"; then revoke_review "$number"; fi
  while IFS= read -rd '' file && read -rd '' id; do
    commented_files+=("$file")
    reviewed[$file]=$id
  done < <(markers "$work/comment.md")
  if is_comment_for "$last_commit"; then
    why_unreviewed="the comment does not show its whole change"
  else
    reviewed=()
    why_unreviewed="$(code "$account") wrote no plan for the last commit, $last_commit, before the merge"
  fi
}

# After a forced push, or the first one, there may be nothing to compare with. Then every file counts as changed.
pushed_files() {
  local before=${previous_commit:-$commit^}
  if git cat-file -e "$before^{commit}" 2>/dev/null; then changed_files "$before" "$commit"; else git ls-files -z; fi
}

# Sets `skipped` to a sentence about the reviewed files that this job does not apply. It is empty if there are none.
note_other_files() {
  local file others=()
  for file in "${commented_files[@]}"; do
    is_planned "$file" || others+=("$file")
  done
  skipped=
  [ ${#others[@]} != 0 ] || return 0
  skipped="Skipped $(code_list "${others[@]}"): moved or deleted since the review, or not in $(forge_input files) of this job."
  forge_log notice "$skipped"
}

apply_reviewed() {
  local number=$1
  # This text remains if the runner is lost.
  [ -z "$number" ] || write_result "$number" started \
    "$(alert NOTE "**Being applied** in $(run_link). If that run has ended without a result here, re-run it.")"
  roll_out
  [ -z "$skipped" ] || rollout_report+=$'\n'"- $skipped"
  if [ "$rollout_exit" = 0 ]; then
    conclude "$number" 0 "The rollout has finished" "$rollout_report"
  elif [ "$signals" != 0 ]; then
    conclude "$number" "$rollout_exit" "The rollout was cancelled" "$rollout_report" "Re-run the job to continue."
  elif [ "$rollout_exit" = 4 ]; then
    conclude "$number" 4 "The rollout has stopped" "$rollout_report" \
      "That cluster or its file has changed since the review, so this run has not touched it. $USE_MANUAL_RUN"
  else
    conclude "$number" "$rollout_exit" "The rollout has failed" "$rollout_report" \
      "The log of the run has the details. Repair the cause, and re-run the job to continue."
  fi
}

# conclude NUMBER CODE HEADLINE PARAGRAPH...: reports in the log, the summary, and the request if there is one.
conclude() {
  local number=$1 exit_code=$2 headline=$3 kind=NOTE state=applied result
  shift 3
  printf '\n%s\n' "$@"
  if [ "$exit_code" != 0 ]; then
    kind=CAUTION state=failed
    fail "$exit_code" "$headline${number:+ for $request_noun $number}."
  fi
  result=$(alert "$kind" "**$headline** in $(run_link)." "$@")
  [ -z "$number" ] || summarize "## ${request_noun^} $number"
  summarize "$result"
  summarize "$(<"$work/plan.md")"
  [ -z "$number" ] || write_result "$number" "$state" "$result"
}

# alert KIND PARAGRAPH...: a coloured box.
alert() {
  echo "> [!$1]"
  printf '%s\n\n' "${@:2}" | sed '$d; s/^/> /'
}
