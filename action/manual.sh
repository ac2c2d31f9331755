# The command `manual`: one run shows a plan and its ids, and a second run with these ids applies it.

run_manually() {
  need git
  check_out_newest
  plan_clusters
  summarize "$(<"$work/plan.md")"
  if [ ${#expected_ids[@]} = 0 ]; then show_ids; else apply_expected; fi
}

show_ids() {
  local ids
  [ "$etcdplan_exit" = 0 ] || stop "$etcdplan_exit" "A cluster has no plan that can be applied: $(last_error)"
  # The log shows every plan in full, even if the summary is too short for that.
  ids=$(jq --slurp --raw-output 'map(.changeID) | join(" ")' "$work/plan.json")
  printf '\n%s\n\n    %s\n' \
    "Nothing was applied. To apply this, start another run with the same files and flags, and set $(forge_input expect) to:" \
    "$ids" | tee -a "$work/summary.md"
}

apply_expected() {
  local index file
  if [ ${#clusters[@]} = 0 ] || has_two_files_for_one_cluster; then
    stop "$etcdplan_exit" "Planning has failed: $(last_error)"
  fi
  [ ${#expected_ids[@]} = ${#clusters[@]} ] || stop 64 \
    "$(forge_input expect) needs one id for each cluster: ${#clusters[@]}, not ${#expected_ids[@]}. Leave it empty to see them."
  for index in "${!clusters[@]}"; do
    file=${clusters[index]}
    reviewed[$file]=${expected_ids[index]}
    # With another id, an earlier attempt may have changed the cluster. Nothing has recorded how it was before.
    if jq --slurp --exit-status --arg id "${reviewed[$file]}" 'any(.changeID == $id)' "$work/plan.json" >/dev/null; then
      note_health "$file"
    fi
  done
  roll_out
  printf '\n%s\n\n' "$rollout_report" | tee -a "$work/summary.md"
  case $rollout_exit in
  0) ;;
  4) stop 4 "The change is not the expected one. Start a run without $(forge_input expect) to see the current plan and its id." ;;
  *) stop "$rollout_exit" "The rollout has stopped. Repair the cause, and re-run the job to continue." ;;
  esac
}
