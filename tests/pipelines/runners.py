"""Runs jobs with act and gitlab-ci-local. This file plays the forge's part: it makes the events and their variables."""

import itertools
import json
import subprocess
from pathlib import Path

import gitea
import proxy
from cluster import SECRETS
from machine import LOGS, SOURCE, WORK, run
from repository import Push, Repository, Request

ACTION = WORK / "action"
CHECKOUT = "actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1"

run_ids = itertools.count(1001)


def released_action() -> Path:
    commit = (SOURCE / "tests/released/list").read_text().split()[-1]
    folder = WORK / f"action-{commit}"
    folder.mkdir(exist_ok=True)
    run(
        "git", "-c", "safe.directory=*", "archive", f"--output={folder}.tar", commit, "action", "action.yml", cwd=SOURCE
    )
    run("tar", "-xf", f"{folder}.tar", cwd=folder)
    return folder


def secret_files() -> str:
    return run("sh", "-c", f"tar -cz {SECRETS.name} | base64 --wrap=0", cwd=SECRETS.parent)


def in_isolation(command: list[str]) -> list[str]:
    return ["nsenter", f"--net={proxy.ISOLATED}", *command]


class Job:
    """A job that has started."""

    def __init__(self, command: list[str], folder: Path, name: str) -> None:
        self.log = LOGS / f"{name}.log"
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def passes(self, *texts: str) -> str:
        return self.ends(True, texts)

    def fails(self, *texts: str) -> str:
        return self.ends(False, texts)

    def ends(self, passes: bool, texts: tuple[str, ...]) -> str:
        """Waits for the end, and returns the log, which must have all of the texts."""
        code = self.process.wait()
        log = self.log.read_text()
        assert (code == 0) == passes, f"the job has exited with {code}:\n{log}"
        for text in texts:
            assert text in log, f"the log lacks {text!r}:\n{log}"
        return log


class GitHub:
    def __init__(self, repository: Repository) -> None:
        self.repository = repository
        self.account = gitea.BOT
        self.action = ACTION
        self.is_plan_isolated = True
        self.runs_by_commit: dict[str, int] = {}

    def record(self) -> Job:
        return self.start("record", self.repository.clone("origin/main"), "schedule", {})

    def plan(self, request: Request, fork: str | None = None, records: bool = True) -> Job:
        """Usually follows the hourly record job, which fails for the clusters that cannot be reached."""
        if records:
            self.record().process.wait()
        folder = self.repository.clone("origin/main")
        run("git", "merge", "--no-ff", "--no-edit", request.commit, cwd=folder)
        run("git", "push", "--force", "origin", f"HEAD:refs/merges/{request.number}", cwd=folder)
        head = {"ref": request.branch, "sha": request.commit, "repo": {"full_name": fork or self.repository.full_name}}
        pull = {"number": request.number, "base": {"ref": "main"}, "head": head}
        return self.start("plan", folder, "pull_request", {"number": request.number, "pull_request": pull})

    def apply(self, push: Push) -> Job:
        """A second call for one push is a re-run, which keeps the id of the run."""
        event = {"ref": "refs/heads/main", "before": push.before, "after": push.after, "deleted": False}
        run_id = self.runs_by_commit.setdefault(push.after, next(run_ids))
        return self.start("apply", self.repository.clone(push.after), "push", event, run_id)

    def resume(self) -> Job:
        event = {"ref": "refs/heads/main"}
        return self.start("apply", self.repository.clone("origin/main"), "workflow_dispatch", event)

    def check_in_merge_queue(self, *requests: Request) -> Job:
        """Checks the last of these requests, behind the others."""
        folder = self.repository.clone("origin/main")
        for request in requests:
            base = run("git", "rev-parse", "HEAD", cwd=folder)
            run("git", "merge", "--no-ff", "--no-edit", request.commit, cwd=folder)
        ref = f"refs/heads/gh-readonly-queue/main/pr-{requests[-1].number}-{base}"
        run("git", "push", "origin", f"HEAD:{ref}", cwd=folder)
        group = {"head_ref": ref, "base_sha": base, "base_ref": "refs/heads/main"}
        return self.start("plan", folder, "merge_group", {"action": "checks_requested", "merge_group": group})

    def drift(self) -> Job:
        return self.start("drift", self.repository.clone("origin/main"), "schedule", {})

    def manual(self, **inputs: str) -> Job:
        event = {"ref": "refs/heads/main", "inputs": inputs}
        return self.start("manual", self.repository.clone("origin/main"), "workflow_dispatch", event)

    def start(self, workflow: str, folder: Path, kind: str, event: object, run_id: int | None = None) -> Job:
        job_id = next(run_ids)
        (folder / ".git/event.json").write_text(json.dumps(event))
        run("git", "remote", "set-url", "origin", f"https://{proxy.HOST}/{self.repository.full_name}.git", cwd=folder)
        command = [
            "act",
            kind,
            f"--workflows=.github/workflows/{workflow}.yml",
            "--eventpath=.git/event.json",
            "--platform=self-hosted=-self-hosted",
            "--platform=ubuntu-latest=-self-hosted",
            "--container-daemon-socket=-",
            "--no-cache-server",
            "--no-skip-checkout",
            "--action-offline-mode",
            "--use-new-action-cache",
            f"--github-instance={proxy.HOST}",
            f"--local-repository={CHECKOUT}={SOURCE}/tests/pipelines/checkout",
            f"--local-repository=OWNER/etcdplan@COMMIT={self.action}",
            f"--env=GITHUB_RUN_ID={run_id or job_id}",
            f"--env=GITHUB_WORKFLOW_REF={self.repository.full_name}/.github/workflows/{workflow}.yml@refs/heads/main",
            f"--secret=GITHUB_TOKEN={(gitea.tokens if workflow == 'record' else gitea.tokens_without_push)[self.account]}",
        ]
        if workflow != "plan" or not self.is_plan_isolated:
            command.append(f"--secret=ETCD_SECRET_FILES={secret_files()}")
        else:
            command = in_isolation(command)
        return Job(command, folder, f"{self.repository.name}.{job_id}.{workflow}")


class GitLab:
    def __init__(self, repository: Repository) -> None:
        self.repository = repository

    def record(self) -> Job:
        return self.start("origin/main", {"CI_PIPELINE_SOURCE": "schedule"}, "--input=record=true")

    def plan(self, request: Request) -> Job:
        """Checks out only the branch, as GitLab does without merged results pipelines."""
        variables = {
            "CI_PIPELINE_SOURCE": "merge_request_event",
            "CI_COMMIT_BRANCH": "",
            "CI_MERGE_REQUEST_IID": str(request.number),
            "CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main",
            "CI_MERGE_REQUEST_PROJECT_ID": "1",
            "CI_MERGE_REQUEST_SOURCE_PROJECT_ID": "1",
        }
        return self.start(request.commit, variables)

    def apply(self, push: Push) -> Job:
        return self.start(push.after, {"CI_PIPELINE_SOURCE": "push", "CI_COMMIT_BEFORE_SHA": push.before})

    def drift(self) -> Job:
        return self.start("origin/main", {"CI_PIPELINE_SOURCE": "schedule"})

    def manual(self, **inputs: str) -> Job:
        flags = [f"--input={name}={value}" for name, value in inputs.items()]
        return self.start("origin/main", {"CI_PIPELINE_SOURCE": "web"}, *flags)

    def start(self, commit: str, variables: dict[str, str], *flags: str) -> Job:
        """Runs the whole pipeline, so that its rules choose the jobs, and their environments choose the variables."""
        run_id, reader = next(run_ids), gitea.tokens_without_push[gitea.BOT]
        variables = variables | {
            "CI_API_V4_URL": f"https://{proxy.HOST}/api/v4",
            "CI_PROJECT_ID": self.repository.name,
            "CI_PIPELINE_ID": str(run_id),
            "ETCDPLAN_CI": f"{SOURCE}/action/run",
        }
        scoped = {
            "ETCDPLAN_CI_TOKEN": {"values": {"etcd/record": gitea.tokens[gitea.BOT], "*": reader}},
            "ETCDPLAN_CI_SECRET_FILES": {"values": {"etcd*": secret_files()}},
        }
        folder = self.repository.clone(commit)
        (folder / ".git/variables.yml").write_text(json.dumps(scoped))
        origin = f"https://gitlab-ci-token:{reader}@{proxy.HOST}/{self.repository.full_name}.git"
        run("git", "remote", "set-url", "origin", origin, cwd=folder)

        # gitlab-ci-local would compare `changes` with origin/main, and not with the commit before the push.
        command = ["gitlab-ci-local", "--shell-isolation", "--evaluate-rule-changes=false", *flags]
        command += ["--variables-file=.git/variables.yml"]
        command += [f"--variable={name}={value}" for name, value in variables.items()]
        if "CI_MERGE_REQUEST_IID" in variables:
            command = in_isolation(command)
        return Job(command, folder, f"{self.repository.name}.{run_id}.gitlab")
