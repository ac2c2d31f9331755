# Plans the job's clusters, and answers questions about those plans.

# The topology files of the last plan, in the order of the rollout.
clusters=()

# run_on_files COMMAND FLAG...
run_on_files() {
  local recursive=(--recursive)
  # Flags such as --restart are only for a single file.
  if [ ${#paths[@]} = 1 ] && [ ! -d "${paths[0]}" ]; then recursive=(); fi
  run_etcdplan "$@" "${recursive[@]}" "${paths[@]/#/--file=}"
}

# plan_clusters FLAG...: sets `clusters`, and writes $work/plan.md and $work/plan.json.
plan_clusters() {
  local file
  : >"$work/plan.md"
  : >"$work/plan.json"
  run_on_files plan "${flags[@]}" "$@" --write "markdown=$work/plan.md" --write "json=$work/plan.json"
  [ "$signals" = 0 ] || stop 130 "The job was cancelled while it was planning."
  if [ "$etcdplan_exit" != 0 ] && [ ! -s "$work/plan.md" ]; then
    printf '### Planning has failed\n\n%s\n' "$(last_error)" >"$work/plan.md"
  fi
  cat "$work/plan.json" >>"$work/plans.json"
  clusters=()
  while IFS= read -rd '' file && read -rd '' _; do
    clusters+=("$file")
  done < <(markers "$work/plan.md")
  # With hundreds of clusters, a comment has no room for every marker. Those clusters must not be forgotten.
  while IFS= read -rd '' file; do
    is_planned "$file" || clusters+=("$file")
  done < <(jq --join-output '.source.file + "\u0000"' "$work/plan.json")
}

is_planned() {
  local file
  for file in "${clusters[@]}"; do
    [ "$file" != "$1" ] || return 0
  done
  return 1
}

# changed_files FROM TO [OPTION]: prints a list for `plan --changed`.
changed_files() { git diff --name-only --relative --no-renames -z "$@" --; }

# markers MARKDOWN: prints the file and the change id of each cluster, each followed by NUL. The id may be empty.
markers() {
  local line id
  while IFS= read -r line; do
    id=
    if [[ $line =~ \ change=([0-9a-f]+)\  ]]; then id=${BASH_REMATCH[1]}; fi
    if [[ $line =~ \ file=([^ \\]+)\  ]]; then printf '%b\0%s\0' "${BASH_REMATCH[1]//%/\\x}" "$id"; fi
  done < <(marker_lines <"$1")
}

# Only the invisible lines at the beginning count, because the text below them quotes the users' files.
# Before etcdplan percent-encodes a name, it spells out control characters, such as \u{a} for a line break.
marker_lines() {
  sed -E '/^<!-- etcdplan:/!Q; s/%5Cu%7B([1-9a-f])%7D/%0\1/g; s/%5Cu%7B(1[0-9a-f]|7f)%7D/%\1/g'
}

# plan_has FILE CONDITION: whether the file has a plan, and that plan meets a condition in jq's language.
plan_has() {
  jq --slurp --exit-status --arg file "$1" "any(.source.file == \$file and ($2))" "$work/plan.json" >/dev/null
}

# has_finding CODE: whether any plan has that error or warning.
has_finding() {
  jq --slurp --exit-status --arg code "$1" 'any(.[].findings[]?; .code == $code)' "$work/plan.json" >/dev/null
}

# `apply` reads only one file, so it cannot notice this itself.
has_two_files_for_one_cluster() { has_finding E0142; }

# Prints only the headline of the error. The rest of the log may hold secrets, which no forge hides in a comment.
last_error() {
  local line
  line=$(grep -aE '^(Error|Refused): ' "$work/log" | tail -n 1) || line="exit code $etcdplan_exit"
  code "${line//\`/\'}"
}
