# The command `drift`: fails unless every cluster is known to be healthy, and to match its file.

check_drift() {
  plan_clusters --detailed-exitcode
  summarize "$(<"$work/plan.md")"
  # `plan` exits with 0 if an unfinished apply has left no work. A worse code below replaces this one.
  if has_finding W0420; then
    fail 2 "An apply has not finished. If it is no longer running, re-run its job or its command."
  fi
  case $etcdplan_exit in
  0) ;;
  2) fail 2 "A cluster differs from its file, or an apply has left work. Correct the file, or apply it with the manual run." ;;
  *) fail "$etcdplan_exit" "A cluster has no plan that can be applied: $(last_error)" ;;
  esac
  if has_finding W0430; then
    fail 1 "The etcd user may not read etcdplan/, so an unfinished apply would go unnoticed. The warning W0430 says how to grant that."
  fi

  run_on_files status
  summarize "### Health"
  summarize "$(sed 's/^/    /' "$work/log")"
  [ "$etcdplan_exit" = 0 ] || fail "$etcdplan_exit" "A cluster is not healthy, or cannot be reached."
}
