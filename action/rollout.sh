# Applies changes to one cluster after the other, and goes on only from a cluster that is well.

# No change has this id. With it, `apply` changes nothing, and still reports the health of the cluster.
NO_CHANGE=00000000000000000000000000000000

# The id of the change that was reviewed, by topology file.
declare -A reviewed=()
# The clusters that the rollout has finished with, by topology file. It only checks their health again.
#   applied     it has made the reviewed change
#   unchanged   no change was reviewed, and none was needed
#   unmade      a change was reviewed, but the cluster had got it in another way
#   withdrawn   the cluster does not have the reviewed change, and its file no longer asks for it
declare -A finished=()
# The ids of the members that were down before the first attempt, with commas between them.
down_before=
# The clusters that had no plan at that attempt, so that `down_before` says nothing about them yet.
declare -A unseen=()
# The warnings in the report of an earlier attempt.
warned_earlier=
# Set once a change of this rollout is withdrawn. It has not passed its cluster, so no later cluster gets a change.
is_called_off=

IS_DOWN='def is_down: .health != "healthy" and .health != "behind";'

# note_health FILE: adds to `down_before` from the last plan, or else to `unseen`.
note_health() {
  local down
  down=$(jq --slurp --raw-output --arg file "$1" "$IS_DOWN"'map(select(.source.file == $file))
    | if . == [] then "unseen" else [.[].base.members[] | select(is_down).id] | join(",") end' "$work/plan.json")
  if [ "$down" = unseen ]; then
    unseen[$1]=yes
  else
    unseen[$1]='' down_before+=${down:+${down_before:+,}$down}
  fi
}

# Stops at the first cluster that is not well. Sets `rollout_exit`, and `rollout_report` to a list in Markdown.
roll_out() {
  local file remaining=() failure='' warnings=()
  rollout_exit=0
  for file in "${clusters[@]}"; do
    if [ -n "${finished[$file]:-}" ]; then
      mapfile -t -O ${#warnings[@]} warnings < <(grep -F -- "- Warning for $(code "$file"): " <<<"$warned_earlier")
    fi
    if [ "$rollout_exit" = 0 ]; then
      apply_to "$file"
    elif [ -z "${finished[$file]:-}" ]; then
      remaining+=("$file")
    fi
    [ "${finished[$file]:-}" != withdrawn ] || is_called_off=yes
  done
  rollout_report=$(
    [ -z "$failure" ] || echo "- $failure"
    list_finished applied "Applied: "
    list_finished unchanged "Nothing left to do: "
    list_finished unmade "Nothing left to do: " ". An earlier attempt or a manual run has made the change."
    list_finished withdrawn "Nothing left to do: " ". This rollout has not made the reviewed change, and the file no longer asks for it."
    [ ${#remaining[@]} = 0 ] || echo "- Not started: $(code_list "${remaining[@]}")"
    [ ${#warnings[@]} = 0 ] || printf '%s\n' "${warnings[@]:0:8}"
    [ ${#warnings[@]} -le 8 ] || echo "- The log of the run has $((${#warnings[@]} - 8)) more warnings."
  )
}

# list_finished KIND BEFORE [AFTER]
list_finished() {
  local file files=()
  for file in "${clusters[@]}"; do
    [ "${finished[$file]:-}" != "$1" ] || files+=("$file")
  done
  [ ${#files[@]} = 0 ] || echo "- $2$(code_list "${files[@]}")${3:-}"
}

# apply_to FILE: adds to `finished` and `warnings`. If the cluster is not well, it sets `rollout_exit` and `failure`.
apply_to() {
  local file=$1 id=${reviewed[$1]:-$NO_CHANGE} verb=Applying where=at verdict kind trouble line steps=()
  # A later merge may ask for the same change again, and only its own rollout may make it.
  [ -z "${finished[$file]:-}$is_called_off" ] || id=$NO_CHANGE
  [ "$id" != "$NO_CHANGE" ] || verb="Checking the health of"
  printf '\n== %s %s\n' "$verb" "$(code "$file")"
  output=$work/result.json run_etcdplan apply "--file=$file" "--expect=$id" --yes --format=json \
    "${flags[@]}" "${apply_flags[@]}"
  if ! judge_result "$file" >"$work/verdict" 2>/dev/null || [ ! -s "$work/verdict" ]; then
    rollout_exit=$((etcdplan_exit ? etcdplan_exit : 1))
    failure="**Stopped at** $(code "$file"): $(last_error)"
    return
  fi

  mapfile -t verdict <"$work/verdict"
  kind=${verdict[0]} rollout_exit=${verdict[1]} trouble=${verdict[2]}
  for line in "${verdict[@]:3}"; do
    case $line in
    step\ *) steps+=("${line#* }") ;;
    *) warnings+=("- Warning for $(code "$file"): $(code "${line#* }")") ;;
    esac
  done
  # This may have changed the cluster, so a later attempt cannot learn how it was before.
  [ "$etcdplan_exit" = 1 ] || unseen[$file]=
  if [[ $kind = unmade || ($kind = unchanged && -n $is_called_off && -n ${reviewed[$file]:-}) ]]; then
    kind=unmade
    check_if_withdrawn "$file"
  fi
  [ -z "$kind" ] || finished[$file]=$kind
  [ "$kind" != applied ] || jq --null-input --arg file "$file" '$file' >>"$work/applied.json"
  [ -z "${finished[$file]:-}" ] || where=after
  [ "$rollout_exit" = 0 ] || failure="**Stopped $where** $(code "$file"): $(code "$trouble")"
  [ ${#steps[@]} = 0 ] || failure+=$'\n'"- Its steps that are not done: $(code_list "${steps[@]}")"
}

# check_if_withdrawn FILE: sets `kind` unless the cluster also matches its file as that was merged.
check_if_withdrawn() {
  local newest
  newest=$(git rev-parse HEAD)
  [ "${merge_commit:-$newest}" != "$newest" ] || return 0
  printf '\n== Comparing %s with the commit that was merged\n' "$(code "$1")"
  git checkout --quiet --detach "$merge_commit"
  output=$work/merged.json run_etcdplan plan "--file=$1" --format=json "${flags[@]}"
  git checkout --quiet --detach "$newest"
  [ "$signals" = 0 ] || stop 130 "The job was cancelled while it was planning."
  jq --slurp --exit-status 'any(.applyable and .summary.steps == 0)' "$work/merged.json" >/dev/null || kind=withdrawn
}

# judge_result FILE: reads the result of `apply`, and prints a line each: how this run has finished with the cluster, the
# exit code of the rollout, what is wrong, each `step` that is left, and each `warning` that no reviewer has seen or that
# names work. Only the messages of findings are printed. Their details may hold secrets, which no forge hides in a comment.
judge_result() {
  jq --raw-output --slurpfile plans "$work/plan.json" --arg file "$1" --arg finished "${finished[$1]:-}" \
    --arg none "$NO_CHANGE" --arg down "$down_before" "$IS_DOWN"'
    def kind:
      if $finished != "" then ""
      elif .outcome == "applied" or .outcome == "destroyed" then "applied"
      elif .outcome != "unchanged" then ""
      elif .expectedID == $none or (.expectedID == .changeID and .stepsDone == []) then "unchanged"
      else "unmade" end;
    def lost: [.members[] | select(is_down and (.id | IN($down | split(",")[]) | not)) | .name // .id];
    def sickness:
      if . == null then "the cluster could not be observed afterwards"
      elif .alarms != [] then "the cluster takes no writes, because of the alarm \(.alarms | join(" and "))"
      elif .takesWrites | not then "the cluster has no quorum, and takes no writes"
      elif lost != [] then "down, and not seen down before the rollout: \(lost | join(", "))"
      else null end;
    def stop:
      if .outcome == "fellShort" or (kind == "" and $finished == "") then
        [(if .exitCode == 0 then 5 else .exitCode end), .reason // "its change is not complete"]
      elif .outcome == "destroyed" then [0, ""]
      else .cluster | sickness | if . then [3, .] else [0, ""] end end;
    def is_news: .code as $code | .message as $message
      | any($plans[] | select(.source.file == $file).findings[]?; .code == $code and .message == $message) | not;
    def names_work: .code == "W0423" or .code == "W0515";

    kind, stop[], (select($finished == "")
      | (select(.outcome == "stopped").stepsLeft[] | "step \(.title)"),
        (.findings[] | select(.severity == "warning" and (is_news or names_work)) | "warning \(.message)"))
    | tostring | gsub("`"; "\u0027") | gsub("\n"; " ")' "$work/result.json"
}
