# Runs each check, and prints its problem for the preflight.
report_problems() {
  for check; do
    ($check) 2>&1 | sed "1s/^/problem $check /; s/^help: /help /"
  done
}
