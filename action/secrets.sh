# The keys and passwords that a job gets from the forge. None stays on the runner after the job.

ssh_agent=

# Hooks and drivers inherit neither variable.
load_secrets() {
  export -n ETCDPLAN_CI_SSH_KEY ETCDPLAN_CI_SECRET_FILES
  [ -n "${ETCDPLAN_CI_SSH_KEY:-}${ETCDPLAN_CI_SECRET_FILES:-}" ] || return 0
  [ -z "${ETCDPLAN_CI_SSH_KEY:-}" ] || start_ssh_agent
  forget_secrets_after_kill
  [ -z "${ETCDPLAN_CI_SECRET_FILES:-}" ] || unpack_secret_files
}

# A job that is killed runs no trap. This process has a session of its own, so it outlives the job's.
forget_secrets_after_kill() {
  work=$work ssh_agent=$ssh_agent setsid --fork bash -c "$(declare -f forget_secrets)
    tail --pid=$$ --follow /dev/null
    if [ -d \"\$work\" ]; then forget_secrets && rm -rf \"\$work\"; fi" </dev/null &>/dev/null
}

forget_secrets() {
  [ -z "$ssh_agent" ] || kill "$ssh_agent" 2>/dev/null || true
  [ "$(readlink .secrets)" != "$work/.secrets" ] || rm .secrets
}

# The key is never written to disk.
start_ssh_agent() {
  need ssh-agent ssh-add
  eval "$(ssh-agent -s)" >/dev/null
  ssh_agent=$SSH_AGENT_PID
  printf '%s\n' "${ETCDPLAN_CI_SSH_KEY//$'\r'/}" | SSH_ASKPASS=false SSH_ASKPASS_REQUIRE=force ssh-add -q - ||
    stop 64 "$(forge_input ssh-key) is not a private ssh key without a passphrase."
}

# Topology files name these files by their paths in the checkout, which gets only a link to them.
unpack_secret_files() {
  printf '%s' "$ETCDPLAN_CI_SECRET_FILES" | base64 --decode --ignore-garbage | tar -xz --no-same-owner -C "$work" .secrets ||
    stop 64 "$(forge_input secret-files) must be the output of $(code 'tar -cz .secrets | base64')."
  [[ -L .secrets || ! -e .secrets ]] ||
    stop 64 "The repository has its own $(code .secrets). Remove it, and change every secret that was in it."
  ln --symbolic --force --no-target-directory "$work/.secrets" .secrets
}
