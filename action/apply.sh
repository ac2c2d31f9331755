# The command `apply`: applies what the comments of merged pull requests showed.
#
# `merge_commit`, `number`, `last_commit` and `merged_at` describe the merge at hand. A direct push has only the first.

USE_MANUAL_RUN="To go on, start the manual run for that file. It shows the current plan, and applies it when you confirm \
its id. Then re-run this job for any other clusters."

LISTS=(applied unchanged unmade withdrawn unseen)

apply_merges() {
  local merge merge_commit number last_commit merged_at
  [ ${#expected_ids[@]} = 0 ] || stop 64 "$(forge_input expect) is only for the command 'manual'."
  log_in
  check_out_newest
  git merge-base --is-ancestor "$commit" HEAD || stop 1 "Nothing was applied: $commit is no longer on $(code "$branch")."
  find_merges
  for merge in "${dropped_merges[@]}" "$own_merge"; do
    read -r merge_commit number last_commit merged_at <<<"$merge"
    read_review
    if has_plan && ! was_applied_by_old_release; then mark_merge; fi
  done
  for merge in "${dropped_merges[@]}" "$own_merge"; do
    read -r merge_commit number last_commit merged_at <<<"$merge"
    read_review
    apply_merge
  done
}

apply_merge() {
  local file unreviewed=() is_marked='' has_news=
  if was_applied_by_old_release; then
    echo "The $request_noun $number has already been applied." | tee -a "$work/summary.md"
    return
  fi
  if has_plan; then is_marked=yes; fi
  files_of_merge >"$work/changed"
  plan_clusters --changed "$work/changed"
  for file in "${clusters[@]}"; do
    [ -n "${reviewed[$file]:-}${finished[$file]:-}" ] || plan_has "$file" '.applyable and .summary.steps == 0' ||
      unreviewed+=("$file")
  done

  if has_two_files_for_one_cluster || [[ $etcdplan_exit != 0 && ! -s $work/plan.json ]]; then
    conclude "$etcdplan_exit" "Nothing was applied" "Planning has failed: $(last_error)" \
      "Repair the cause, and re-run the job. For a new cluster, start the manual run with $(code --bootstrap)."
    return
  fi
  for file in "${clusters[@]}"; do
    [[ -z $has_health || -n ${unseen[$file]:-} ]] || continue
    note_health "$file"
    has_news=yes
  done
  has_health=yes
  # The record has no place for an unseen cluster that the comment lacks. Without a review, this attempt changes nothing.
  for file in "${unreviewed[@]}"; do
    [[ -z ${unseen[$file]:-} || -n ${reviewed[$file]+listed} || $earlier_marker = *" down="* ]] || has_health=
  done
  if [[ -n $has_news && ${#unreviewed[@]} = 0 ]]; then mark_merge; fi
  if [ ${#unreviewed[@]} != 0 ]; then
    conclude 4 "Nothing was applied" \
      "There is no reviewed plan for $(code_list "${unreviewed[@]}"), because $why_unreviewed." "$USE_MANUAL_RUN"
  elif [[ ${#clusters[@]} != 0 || -n $is_marked ]]; then
    apply_reviewed
  else
    echo "Commit $merge_commit changes none of this job's clusters."
  fi
}

# Sets `commented_files` and `reviewed` from the comment, and `why_unreviewed` for any cluster that gets no id.
read_review() {
  local file id
  commented_files=() reviewed=()
  if [ -z "$number" ]; then
    : >"$work/comment.md"
    : >"$work/all-comments.md"
    why_unreviewed="commit $commit is not the merge of a $request_noun"
  else
    read_merged_comment "$number" "$merged_at"
    why_unreviewed="the comment does not show its whole change"
  fi
  while IFS= read -rd '' file && read -rd '' id; do
    commented_files+=("$file")
    reviewed[$file]=$id
  done < <(markers "$work/comment.md")
  read_record
  if [ -n "$number" ] && ! is_comment_for "$last_commit"; then
    reviewed=() finished=()
    why_unreviewed="$(code "$account") wrote no plan for the last commit, $last_commit, before the merge"
  fi
}

# Reads what earlier attempts have recorded in this job's result.
read_record() {
  local result kind position file
  result=$(own_result)
  earlier_marker=${result%%$'\n'*}
  warned_earlier=$(sed -n 's/^> \(- Warning for .*\)/\1/p' <<<"$result")
  if is_withdrawn_in_another_job; then is_called_off=yes; else is_called_off=''; fi
  finished=() unseen=() down_before='' has_health=''
  if [[ $earlier_marker =~ \ down=([0-9a-f,]*)\  ]]; then down_before=${BASH_REMATCH[1]} has_health=yes; fi
  for kind in "${LISTS[@]}"; do
    [[ $earlier_marker =~ \ $kind=([0-9,]+)\  ]] || continue
    for position in ${BASH_REMATCH[1]//,/ }; do
      file=${commented_files[position - 1]:-}
      [ -n "$file" ] || continue
      if [ "$kind" = unseen ]; then unseen[$file]=yes; else finished[$file]=$kind; fi
    done
  done
}

# etcdplan 0.2 has not recorded which clusters it has finished with, so none can be told from one that is still to do.
was_applied_by_old_release() { [[ $earlier_marker = *" state=applied "* && -z $has_health ]]; }

# save_result STATE MARKDOWN: writes this job's result, with the record that `read_record` reads.
save_result() {
  local record='' kind index file positions
  [ -n "$number" ] || return 0
  if [ -n "$has_health" ]; then
    record="down=$down_before"
    for kind in "${LISTS[@]}"; do
      positions=
      for index in "${!commented_files[@]}"; do
        file=${commented_files[index]}
        [ "${finished[$file]:-${unseen[$file]:+unseen}}" != "$kind" ] || positions+=${positions:+,}$((index + 1))
      done
      record+=${positions:+ $kind=$positions}
    done
  fi
  read_merged_comment "$number" "$merged_at"
  write_result "$number" "$1" "$record" "$2"
}

# This text remains if the runner is lost.
mark_merge() {
  save_result started "$(alert NOTE "**Being applied** in $(run_link). If that run has ended without a result here, re-run it." \
    ${warned_earlier:+"$warned_earlier"})"
}

# Prints a list for `plan --changed`.
files_of_merge() {
  local file is_any_gone=
  if [ "$merge_commit" = "$commit" ]; then pushed_files; else changed_files "$merge_commit^" "$merge_commit"; fi
  for file in "${commented_files[@]}"; do
    printf '%s\0' "$file"
    [ -e "$file" ] || is_any_gone=yes
  done
  # A cluster whose file was renamed since must not drop out of the rollout. Any new file may be that file.
  [ -z "$is_any_gone" ] || changed_files "$merge_commit" HEAD --diff-filter=A
}

# After a forced push, or the first one, there may be nothing to compare with. Then every file counts as changed.
pushed_files() {
  local before=${previous_commit:-$commit^}
  if git cat-file -e "$before^{commit}" 2>/dev/null; then changed_files "$before" "$commit"; else git ls-files -z; fi
}

apply_reviewed() {
  local file gone=() others=() report headline="The rollout has finished"
  if [[ " ${finished[*]} " = *" applied "* ]]; then
    echo "What has already been applied is not applied again. Only the health of those clusters is checked."
  fi
  for file in "${commented_files[@]}"; do
    if [[ ! -e $file && ${finished[$file]:-withdrawn} = withdrawn ]]; then
      gone+=("$file")
      finished[$file]=withdrawn is_called_off=yes
    elif [ -e "$file" ] && ! is_planned "$file"; then
      others+=("$file")
    fi
  done
  [ ${#others[@]} = 0 ] || headline="This job has finished"
  [ ${#clusters[@]} != 0 ] || headline="This job has no cluster to change"
  roll_out
  report=$(
    [ -z "$rollout_report" ] || echo "$rollout_report"
    [ ${#gone[@]} = 0 ] || echo "- Skipped $(code_list "${gone[@]}"): moved or deleted since the review."
    [ ${#others[@]} = 0 ] || echo "- Skipped $(code_list "${others[@]}"): not among the $(forge_input files) of this job."
    list_waiting
  )
  if [ "$rollout_exit" = 0 ]; then
    conclude 0 "$headline" ${report:+"$report"}
  elif [ "$signals" != 0 ]; then
    conclude "$rollout_exit" "The rollout was cancelled" "$report" "Re-run the job to continue."
  elif [[ $rollout_exit = 4 && -n $is_called_off ]]; then
    conclude 4 "The rollout has stopped" "$report" "An earlier cluster has not got its reviewed change, and its file has \
changed since. So this run changes no later cluster. To call the change off, revert the rest of it. $USE_MANUAL_RUN"
  elif [ "$rollout_exit" = 4 ]; then
    conclude 4 "The rollout has stopped" "$report" \
      "That cluster or its file has changed since the review, so this run has not touched it. $USE_MANUAL_RUN"
  else
    conclude "$rollout_exit" "The rollout has failed" "$report" \
      "The log of the run has the details. Repair the cause, and re-run the job to continue."
  fi
}

list_waiting() {
  local other
  [ "$merge_commit" = "$commit" ] || return 0
  for other in "${waiting[@]:0:5}"; do
    echo "- The earlier rollout of $request_sign$other has not finished, and waits for a re-run of its run."
  done
}

# conclude CODE HEADLINE PARAGRAPH...: reports in the log, the summary, and the request if there is one.
conclude() {
  local exit_code=$1 headline=$2 kind=NOTE state=applied result
  shift 2
  printf '\n%s\n' "$@"
  if [ "$exit_code" != 0 ]; then
    kind=CAUTION state=failed
    fail "$exit_code" "$headline${number:+ for $request_noun $number}."
    [ "$merge_commit" = "$commit" ] || waiting+=("$number")
  elif [[ ${finished[*]} =~ unmade|withdrawn || ${#clusters[@]} = 0 ]]; then
    state=finished
  fi
  result=$(alert "$kind" "**$headline** in $(run_link)." "$@")
  [ -z "$number" ] || summarize "## ${request_noun^} $number"
  summarize "$result"
  summarize "$(<"$work/plan.md")"
  save_result "$state" "$result"
}
