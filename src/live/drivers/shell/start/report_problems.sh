# Runs each check, and prints its problem for the preflight.
report_problems() {
  for check; do
    # Only the first line counts, so this shows only if a command has failed without a word.
    (
      trap '[ $? = 0 ] || echo "the check $check could not run"' EXIT
      $check
    ) 2>&1 | sed "1s/^/problem $check /; s/^help: /help /"
  done
}
