# Only for Atlantis. Each project is named after its topology file, and lists the files that it extends.
version: 3
abort_on_execution_order_fail: true
parallel_apply: true # some Atlantis versions need this to stop at a failure; the groups still run in order
projects:
  - name: dev/eu
    dir: clusters
    execution_order_group: 1
    autoplan: { when_modified: [dev/eu.yaml, common.yaml] }
  - name: staging/eu
    dir: clusters
    execution_order_group: 2
    autoplan: { when_modified: [staging/eu.yaml, common.yaml] }
  - name: prod/eu
    dir: clusters
    execution_order_group: 3
    autoplan: { when_modified: [prod/eu.yaml, prod/common.yaml, common.yaml] }
  - name: prod/us
    dir: clusters
    execution_order_group: 4
    autoplan: { when_modified: [prod/us.yaml, prod/common.yaml, common.yaml] }
