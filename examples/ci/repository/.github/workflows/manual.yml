# Restarts members, creates a cluster, or repairs drift. Run it once to see the plan, and again with the printed id.
name: etcd manual run
on:
  workflow_dispatch:
    inputs:
      files: { description: "A topology file, or a directory", required: true }
      flags: { description: "Flags, such as --restart all, or --bootstrap" }
      expect: { description: "The id that the first run has printed. Leave it empty to see the plan" }
      apply-flags: { description: "Flags for only apply, such as --confirm-destroy NAME" }
permissions: { contents: read }
concurrency: etcd-manual # separate from apply.yml, so that a manual run cannot cancel a queued apply
jobs:
  manual:
    runs-on: [self-hosted, etcd-apply] # reaches the hosts; restrict it to the main branch
    timeout-minutes: 1440 # a cancel stops the run, so keep this above your longest one
    environment: etcd # holds the secrets; restrict it to the main branch
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: { persist-credentials: false }
      - uses: OWNER/etcdplan@COMMIT
        with:
          command: manual
          files: ${{ inputs.files }}
          flags: ${{ inputs.flags }}
          expect: ${{ inputs.expect }}
          apply-flags: ${{ inputs.apply-flags }}
          ssh-key: ${{ secrets.ETCD_SSH_KEY }}
          secret-files: ${{ secrets.ETCD_SECRET_FILES }}
        env:
          ETCDPLAN_SUDO_PASSWORD: ${{ secrets.ETCD_SUDO_PASSWORD }}
          ETCDPLAN_CA_PASSWORD: ${{ secrets.ETCD_CA_PASSWORD }}
