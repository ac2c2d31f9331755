# .gitlab-ci.yml: shows the plans in the merge request, and applies the same changes after the merge.
# docs/tasks/ci.md lists the tokens, secrets and schedules to create.
spec:
  # The manual run uses inputs, because a project may forbid pipeline variables. Inputs need GitLab 17.11 or later.
  inputs:
    files:
      description: Topology files and directories, one on each line. clusters/etcdplan-order.txt has their order
      default: clusters
    flags: { default: "", description: "Flags, such as --restart all, or --bootstrap" }
    expect: { default: "", description: "The id that the first run has printed. Leave it empty to see the plan" }
    apply-flags: { default: "", description: "Flags for only apply, such as --confirm-destroy NAME" }
    resume: { type: boolean, default: false, description: "Resume a stopped rollout, instead of a manual run" }
    record: { type: boolean, default: false, description: "Only record the clusters" }
---
stages: [test, deploy, record]

variables:
  ETCDPLAN_CI: /usr/local/share/etcdplan/ci/run # from the release archive, or in the image
  ETCDPLAN_CI_FILES: { value: "$[[ inputs.files ]]", expand: false }
  ETCDPLAN_CI_FLAGS: { value: "$[[ inputs.flags ]]", expand: false }
  ETCDPLAN_CI_EXPECT: { value: "$[[ inputs.expect ]]", expand: false }
  ETCDPLAN_CI_APPLY_FLAGS: { value: "$[[ inputs.apply-flags ]]", expand: false }
  ETCDPLAN_CI_RESUME: "$[[ inputs.resume ]]"
  ETCDPLAN_CI_RECORD: "$[[ inputs.record ]]"

# Runs on any runner: it reads what `record` has stored, and reaches no cluster.
plan:
  rules:
    # A fork gets no token.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
  interruptible: true
  script: exec "$ETCDPLAN_CI" plan

apply:
  stage: deploy
  rules:
    - &merged
      if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: [clusters/**/*] # must cover the files above, and every file that they extend
    - if: $CI_PIPELINE_SOURCE == "web" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $ETCDPLAN_CI_RESUME == "true"
  tags: [etcd-apply] # a protected runner that reaches the hosts
  environment: etcd
  resource_group: etcd
  script: exec "$ETCDPLAN_CI" apply

drift:
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && $ETCDPLAN_CI_RECORD != "true"
  tags: [etcd-apply]
  environment: { name: etcd, action: verify }
  variables:
    ETCDPLAN_CI_FLAGS: --refresh # also finds settings that were edited on a host; needs the `ssh` driver
  script: exec "$ETCDPLAN_CI" drift

manual:
  stage: deploy
  rules:
    - if: $ETCDPLAN_CI_RESUME == "true" || $ETCDPLAN_CI_RECORD == "true"
      when: never
    - if: $CI_PIPELINE_SOURCE == "web" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  tags: [etcd-apply]
  environment: etcd
  resource_group: etcd
  script: exec "$ETCDPLAN_CI" manual

# Runs last, whether or not the other jobs have succeeded.
record:
  stage: record
  when: always
  rules:
    - *merged
    - if: ($CI_PIPELINE_SOURCE == "web" || $CI_PIPELINE_SOURCE == "schedule") && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
  tags: [etcd-apply]
  environment: { name: etcd/record, action: verify } # only this one has a token that may push
  variables:
    ETCDPLAN_CI_FILES: clusters # all of them, also after a manual run for one
  script: exec "$ETCDPLAN_CI" record
