name: etcdplan
description: Shows the plans of etcd clusters in a pull request, applies them after the merge, and finds drift
branding:
  icon: list
  color: blue
inputs:
  command:
    description: "The job to run: `plan` (the default), `apply`, `record`, `drift` or `manual`"
  files:
    description: Topology files and directories, one per line. Clusters are applied in this order, unless `etcdplan-order.txt` defines one
  flags:
    description: Flags for both `etcdplan plan` and `etcdplan apply`, such as `--refresh`
  apply-flags:
    description: Flags for `etcdplan apply` only, such as `--timeout 2h`
  plan-from:
    description: For `plan`, `recording` (the default) or `cluster`. The second gives a cluster's credentials to unreviewed code
  ssh-key:
    description: A private ssh key without a passphrase. An agent holds it until the job ends
  secret-files:
    description: The output of `tar -cz .secrets | base64`. The checkout has that directory until the job ends
  expect:
    description: For `manual`, the ids of the changes to apply, as printed by an earlier run. Without them, the run only plans
  name:
    description: A name that gives this job a separate pull request comment. Use the same name for `plan` and `apply`
  token:
    description: The token that reads the repository and writes the comment. Use the same account for `plan` and `apply`. For `record`, it must be able to push
    default: ${{ github.token }}
  archive:
    description: The URL or path of a release archive to install
  sha256:
    description: The SHA-256 digest of `archive`
outputs:
  exit-code:
    description: The exit code, with the same meaning as etcdplan's exit codes
    value: ${{ steps.run.outputs.exit-code }}
  changes:
    description: "`true` if any plan has steps, and otherwise `false`"
    value: ${{ steps.run.outputs.changes }}
  clusters:
    description: A JSON list with the `file`, `changeID` and `summary` of each plan
    value: ${{ steps.run.outputs.clusters }}
  applied:
    description: A JSON list of the files whose changes this run has applied
    value: ${{ steps.run.outputs.applied }}
  report:
    description: The path of a Markdown file with the summary of the run
    value: ${{ steps.run.outputs.report }}
runs:
  using: composite
  steps:
    - name: Install etcdplan
      shell: bash
      run: exec "$GITHUB_ACTION_PATH/action/install"
      env:
        ARCHIVE: ${{ inputs.archive }}
        SHA256: ${{ inputs.sha256 }}
    - name: Run etcdplan
      id: run
      shell: bash
      # When a job is cancelled, only the first process of the step gets the signal. `exec` makes the script that process.
      run: exec "$GITHUB_ACTION_PATH/action/run" "$COMMAND"
      env:
        COMMAND: ${{ inputs.command || 'plan' }}
        ETCDPLAN_CI_FILES: ${{ inputs.files }}
        ETCDPLAN_CI_FLAGS: ${{ inputs.flags }}
        ETCDPLAN_CI_APPLY_FLAGS: ${{ inputs.apply-flags }}
        ETCDPLAN_CI_PLAN_FROM: ${{ inputs.plan-from || env.ETCDPLAN_CI_PLAN_FROM }}
        ETCDPLAN_CI_SSH_KEY: ${{ inputs.ssh-key }}
        ETCDPLAN_CI_SECRET_FILES: ${{ inputs.secret-files }}
        ETCDPLAN_CI_EXPECT: ${{ inputs.expect }}
        ETCDPLAN_CI_NAME: ${{ inputs.name }}
        ETCDPLAN_CI_TOKEN: ${{ inputs.token }}
