"""Runs the real scripts as a job of a forge, and hands each of their calls of the forge to the test."""

import json
import os
import select
import signal
import socket
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from clusters import file_of
from forge import Merge, Request

HERE = Path(__file__).resolve().parent
ACTION = Path(os.environ.get("ACTION", HERE.parents[1] / "action")).resolve()


@dataclass(frozen=True)
class Job:
    """A job of a workflow file."""

    name: str
    clusters: tuple[str, ...]


@dataclass
class Call:
    program: str
    input: str
    arguments: list[str]

    def api(self) -> tuple[str, str]:
        """The method and the path of a call of gh or curl."""
        words = self.arguments
        methods = [words[index + 1] for index, word in enumerate(words) if word in ("--method", "--request")]
        (path,) = (word for word in words if word in ("user", "graphql") or word.startswith(("repos/", "https://")))
        return (methods or ["GET"])[0], path


class RunnerLost(Exception):
    """Raised by an answer, to kill the job."""


# Returns the exit code of a call, and its output or its error.
Answer = Callable[[Call], tuple[int, str]]


class Runner:
    def __init__(self, folder: Path, origin: Path, is_gitlab: bool) -> None:
        self.folder, self.checkout, self.is_gitlab = folder, folder / "checkout", is_gitlab
        (folder / "bin").mkdir(parents=True)
        for program in "gh", "curl":
            (folder / "bin" / program).symlink_to(HERE / "stand_in")
        subprocess.run(
            ["git", "clone", "--quiet", "--shared", "--template=", "--branch=main", origin, self.checkout], check=True
        )

    def plan(self, job: Job, request: Request, commit: str, plan_from: str, answer: Answer) -> tuple[bool, str]:
        variables = self.variables(request, commit, 1) | {"ETCDPLAN_CI_PLAN_FROM": plan_from}
        return self.run("plan", job, commit, variables, answer)

    def record(self, job: Job, commit: str) -> tuple[bool, str]:
        def answer(call: Call) -> tuple[int, str]:
            raise AssertionError(f"the record job needs no API, and has called {call}")

        return self.run("record", job, commit, self.variables(None, commit, 2), answer)

    def apply(self, job: Job, merge: Merge, answer: Answer, resume_id: int | None = None) -> tuple[bool, str]:
        variables = self.variables(merge, merge.commit, resume_id or 100 + merge.position)
        if resume_id:
            variables |= {"ETCDPLAN_CI_RESUME": "true", "GITHUB_EVENT_NAME": "workflow_dispatch"}
        return self.run("apply", job, merge.commit, variables, answer)

    def run(self, command: str, job: Job, commit: str, event: dict[str, str], answer: Answer) -> tuple[bool, str]:
        """Returns whether the job is green, and its log."""
        subprocess.run(["git", "checkout", "--quiet", "--detach", commit], cwd=self.checkout, check=True)
        with socket.create_server(("127.0.0.1", 0)) as server, (self.folder / "log").open("w+") as log:
            variables = event | {
                "PATH": f"{self.folder}/bin:{os.environ['PATH']}",
                "HOME": str(self.folder),
                "TMPDIR": str(self.folder),
                "STAND_IN_PORT": str(server.getsockname()[1]),
                "ETCDPLAN_CI_NAME": job.name,
                "ETCDPLAN_CI_FILES": "\n".join(map(file_of, job.clusters)),
                "ETCDPLAN_CI_TOKEN": "token",
            }
            script: list[str | Path] = [ACTION / "run", command]
            process = subprocess.Popen(
                script, cwd=self.checkout, env=variables, stdout=log, stderr=log, process_group=0
            )
            try:
                serve(server, process, answer)
            except BaseException as error:
                os.killpg(process.pid, signal.SIGKILL)
                if not isinstance(error, RunnerLost):
                    raise
            is_green = process.wait() == 0
            log.seek(0)
            return is_green, log.read()

    def variables(self, cause: Request | Merge | None, commit: str, run_id: int) -> dict[str, str]:
        if not isinstance(cause, Request):
            before = cause.before if cause else ""
            event: object = {"before": before}
            ref, for_gitlab = "refs/heads/main", {"CI_COMMIT_BRANCH": "main", "CI_COMMIT_BEFORE_SHA": before}
        else:
            event = {"pull_request": {"number": cause.number, "head": {"sha": cause.commit}, "base": {"ref": "main"}}}
            ref = f"refs/pull/{cause.number}/merge"
            for_gitlab = {
                "CI_MERGE_REQUEST_IID": str(cause.number),
                "CI_MERGE_REQUEST_SOURCE_BRANCH_SHA": cause.commit,
                "CI_MERGE_REQUEST_TARGET_BRANCH_NAME": "main",
            }
        if self.is_gitlab:
            return for_gitlab | {
                "GITLAB_CI": "true",
                "CI_API_V4_URL": "https://forge.invalid/api/v4",
                "CI_PROJECT_ID": "1",
                "CI_PROJECT_DIR": str(self.checkout),
                "CI_PIPELINE_ID": str(run_id),
                "CI_JOB_URL": "https://forge.invalid/job",
                "CI_COMMIT_SHA": commit,
            }
        (self.folder / "event").write_text(json.dumps(event))
        return {
            "GITHUB_ACTIONS": "true",
            "GITHUB_SERVER_URL": "https://forge.invalid",
            "GITHUB_REPOSITORY": "owner/clusters",
            "GITHUB_RUN_ID": str(run_id),
            "GITHUB_SHA": commit,
            "GITHUB_REF": ref,
            "GITHUB_WORKSPACE": str(self.checkout),
            "GITHUB_EVENT_PATH": str(self.folder / "event"),
            "GITHUB_OUTPUT": os.devnull,
            "GITHUB_STEP_SUMMARY": os.devnull,
        }


def serve(server: socket.socket, process: subprocess.Popen[bytes], answer: Answer) -> None:
    """Answers calls until the process has ended."""
    while process.poll() is None:
        if select.select([server], [], [], 0.02)[0]:
            with server.accept()[0] as connection:
                received = b""
                while not received.endswith(b"\0END\0"):
                    part = connection.recv(1 << 16)
                    assert part, received
                    received += part
                program, text, *arguments = received.decode().split("\0")[:-2]
                code, output = answer(Call(program, text, arguments))
                connection.sendall(f"{code}\n{output}".encode())
