# .gitlab-ci.yml: shows the plans in the merge request, and applies the same changes after the merge.
# Set the masked variable ETCDPLAN_CI_TOKEN to a project access token with the Reporter role and the `api` scope.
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
---
variables:
  ETCDPLAN_CI: /usr/local/share/etcdplan/ci/run # from the release archive, or in the image
  ETCDPLAN_CI_FILES: { value: "$[[ inputs.files ]]", expand: false }
  ETCDPLAN_CI_FLAGS: { value: "$[[ inputs.flags ]]", expand: false }
  ETCDPLAN_CI_EXPECT: { value: "$[[ inputs.expect ]]", expand: false }
  ETCDPLAN_CI_APPLY_FLAGS: { value: "$[[ inputs.apply-flags ]]", expand: false }
  ETCDPLAN_CI_RESUME: "$[[ inputs.resume ]]"

default:
  tags: [etcd-plan] # runners that reach the clusters, and have no sudo on the hosts

plan:
  rules:
    # A fork gets no secrets: its topology file could send them anywhere.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
  interruptible: true
  script: exec "$ETCDPLAN_CI" plan

apply:
  stage: deploy
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
      changes: [clusters/**/*] # must cover the files above, and every file that they extend
    - if: $CI_PIPELINE_SOURCE == "web" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $ETCDPLAN_CI_RESUME == "true"
  tags: [etcd-apply] # protected runners
  environment: etcd
  resource_group: etcd
  script: exec "$ETCDPLAN_CI" apply

drift:
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
  tags: [etcd-apply] # these runners can read the hosts; on `etcd-plan`, leave out --refresh
  variables:
    ETCDPLAN_CI_FLAGS: --refresh # also finds settings that were edited on a host; needs the `ssh` driver
  script: exec "$ETCDPLAN_CI" drift

manual:
  stage: deploy
  rules:
    - if: $CI_PIPELINE_SOURCE == "web" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH && $ETCDPLAN_CI_RESUME != "true"
  tags: [etcd-apply] # protected runners
  environment: etcd
  resource_group: etcd
  script: exec "$ETCDPLAN_CI" manual
