# Which merges a run applies: its own, and earlier ones whose rollout nobody has begun.
#
# GitHub keeps one waiting run in a concurrency group, and cancels it when the next one arrives. A merge queue also
# pushes several merges at once. So each run looks back for merges without a mark.
#
# The jobs of a run must agree on these merges, or a later job would apply what an earlier one has not tried. They do,
# because the first job marks the merges that it finds, and no mark is ever removed.

# Sets `own_merge`, and `dropped_merges` with the oldest first, to lines of `forge_merges`. For a direct push,
# `own_merge` is only the commit. Sets `waiting` to the numbers of earlier requests whose rollout another run has not finished.
find_merges() {
  local merges merge merge_commit number
  forge_merges >"$work/merges"
  git rev-list --first-parent HEAD >"$work/history"
  own_merge=$(grep -m 1 "^$commit " "$work/merges") || own_merge=$commit
  dropped_merges=() waiting=()
  mapfile -t merges < <(awk 'NF > 1 { merge[$1] = $0; next } $1 in merge { print merge[$1] }' "$work"/{merges,history})
  for merge in "${merges[@]}"; do
    read -r merge_commit number _ <<<"$merge"
    [ "$merge_commit" != "$commit" ] || continue
    read_comment "$number"
    has_plan || continue
    if ! git merge-base --is-ancestor "$merge_commit" "$commit"; then
      is_marked_by_another_run ||
        forge_log warning "The later $request_noun $number is not applied yet. If its run was cancelled, re-run it."
    elif is_marked_by_another_run; then
      if has_unfinished_job || has_cluster_without_result; then
        waiting+=("$number")
        forge_log warning "The rollout of $request_noun $number has not finished. It waits for a re-run of its run."
      fi
      has_unfinished_job || break
    elif [ ${#waiting[@]} = 0 ]; then
      # The run of a marked merge has already looked further back.
      dropped_merges=("$merge" "${dropped_merges[@]}")
    fi
  done
}
