"""One random sequence of requests, merges, failures and re-runs."""

import json
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from random import Random

import clusters
from clusters import ORDER, Cluster, Fault
from forge import Files, Forge, Request
from invariants import Invariants
from jobs import Call, Job, Runner, RunnerLost

ALL, EARLY, LATE = tuple(ORDER), tuple(ORDER[:-1]), tuple(ORDER[-1:])

# The jobs that plan, and those that apply. Each of the latter needs the one before it.
LAYOUTS = {
    "one job": ([Job("", ALL)], [Job("", ALL)]),
    "a job for production": ([Job("", ALL)], [Job("", EARLY), Job("", LATE)]),
    "named pairs": ([Job("early", EARLY), Job("prod", LATE)], [Job("early", EARLY), Job("prod", LATE)]),
}


@dataclass
class Run:
    """The run of the workflow that applies, for the push of one merge."""

    request: Request
    green_jobs: int = 0


class Sequence:
    def __init__(self, seed: int, folder: Path) -> None:
        self.random = Random(seed)
        layout = list(LAYOUTS)[seed % len(LAYOUTS)]
        self.plan_jobs, self.apply_jobs = LAYOUTS[layout]
        self.is_gitlab = self.chance(0.3)
        self.story = [f"{layout}, on {'GitLab' if self.is_gitlab else 'GitHub'}"]
        self.last_log = ""
        self.seen: Counter[str] = Counter()
        self.forge = Forge(folder / "origin")
        self.runners = {name: Runner(folder / name, self.forge.folder, self.is_gitlab) for name in ("plan", "apply")}
        self.clusters = {name: Cluster(name, down={"c"} if self.chance(0.2) else set()) for name in ORDER}
        self.invariants = Invariants(self.clusters)
        self.history: list[Files] = []
        self.runs: list[Run] = []
        self.planned_late: set[int] = set()

    def play(self) -> None:
        if self.chance(0.7):
            self.break_cluster()
        events = {self.change: 4, self.rerun: 3, self.repair: 2, self.break_cluster: 1, self.apply_manually: 0.5}
        self.change()
        for event in self.random.choices(list(events), list(events.values()), k=5):
            event()

        # There is a way out: after the repairs and the manual runs, a re-run passes.
        self.repair()
        for name in ORDER:
            self.apply_manually(name)
        run = self.random.choice(self.runs)
        self.start(run, is_calm=True)
        assert run.green_jobs == len(self.apply_jobs), (
            "a re-run fails although all clusters are well and match their files"
        )
        for request in self.forge.requests:
            if request.merge and request.number not in self.planned_late:
                self.invariants.at_end(request)

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def tell(self, kind: str, details: object = "") -> None:
        self.seen[kind] += 1
        self.story.append(f"{kind} {details}")

    def break_cluster(self) -> None:
        cluster = self.clusters[self.random.choice(["dev", "staging", "staging", "prod"])]
        if self.chance(0.15):
            cluster.is_reachable = False
            self.tell("a cluster cannot be reached:", cluster.name)
        else:
            cluster.fault = self.random.choice(list(Fault))
            self.tell(f"from now on, {cluster.fault.value} in", cluster.name)

    def repair(self) -> None:
        self.tell("all clusters are repaired")
        for cluster in self.clusters.values():
            cluster.repair()

    def apply_manually(self, name: str | None = None) -> None:
        name = name or self.random.choice(ORDER)
        self.tell("a manual run applies", name)
        self.clusters[name].value = int(self.forge.files[name].split()[0])

    def change(self) -> None:
        """One request, or two that are reviewed before either is merged."""
        requests = [self.open() for _ in range(2 if self.chance(0.15) else 1)]
        for request in requests:
            if self.chance(0.12):
                self.plan_late(request)
            else:
                self.start_or_drop(self.merge(request))

    def open(self) -> Request:
        files, number = self.forge.files, len(self.forge.requests) + 1
        if self.history and self.chance(0.2):
            kind, edits = "a request reverts the last merge:", self.history[-1]
        elif self.history and self.chance(0.2):
            kind, edits = "a request reverts one file:", dict([self.random.choice(list(self.history[-1].items()))])
        elif self.history and self.chance(0.35):
            name = self.random.choice(ORDER)
            kind, edits = "a request adds a remark:", {name: f"{files[name]}# {number}\n"}
        else:
            names = self.random.choice([ALL, ALL, ALL[1:], ALL[1:], EARLY, LATE])
            kind, edits = "a request changes", dict.fromkeys(names, f"{number}\n")
        request = self.forge.open(edits)
        self.tell(kind, f"{edits}, number {number}")
        for job in self.plan_jobs:
            if self.chance(0.05):
                self.tell("a plan is cancelled:", job.name)
            else:
                self.plan(request, job)
        if self.chance(0.05):
            self.tell("a push is not planned")
            self.forge.push(request)
        return request

    def plan(self, request: Request, job: Job, before_write: Callable[[], None] = lambda: None) -> None:
        runner = self.runners["plan"]

        def answer(call: Call) -> tuple[int, str]:
            if call.program == "etcdplan":
                return clusters.plan(self.clusters, runner.checkout, call.arguments), ""
            if call.input:
                before_write()
            return 0, json.dumps(self.forge.answer(*call.api(), call.input)[0])

        _, self.last_log = runner.run("plan", job, request, self.forge.trial_merge(request), 1, answer)

    def plan_late(self, request: Request) -> None:
        """A job plans again, for clusters that have changed meanwhile. The merge comes just before its comment."""
        self.tell("a plan is written after the merge of", request.number)
        self.planned_late.add(request.number)
        self.clusters[self.random.choice(ORDER)].value = -request.number
        runs: list[Run] = []
        self.plan(
            request, self.random.choice(self.plan_jobs), lambda: runs.extend([] if runs else [self.merge(request)])
        )
        self.start_or_drop(runs[0] if runs else self.merge(request))

    def merge(self, request: Request) -> Run:
        self.history.append({name: self.forge.files[name] for name in request.edits})
        self.forge.merge(request, squashes=self.chance(0.5))
        self.tell("merged:", request.number)
        if self.is_gitlab and self.chance(0.5):
            self.tell("an emoji changes the time of the comments")
            for comment in request.comments:
                comment.updated_at = self.forge.now()
        self.runs.append(Run(request))
        return self.runs[-1]

    def start_or_drop(self, run: Run) -> None:
        if self.chance(0.25):
            self.tell("its run is dropped")
        else:
            self.start(run)

    def rerun(self) -> None:
        unfinished = [run for run in self.runs if run.green_jobs < len(self.apply_jobs)]
        run = self.random.choice(unfinished or self.runs)
        if not unfinished or self.chance(0.3):
            run.green_jobs = 0
        self.tell("a re-run, from job", f"{run.green_jobs + 1} of request {run.request.number}")
        self.start(run)

    def start(self, run: Run, is_calm: bool = False) -> None:
        """Runs the jobs that are not green yet, until one fails."""
        for job in self.apply_jobs[run.green_jobs :]:
            if run.green_jobs and not is_calm and self.chance(0.25):
                self.tell("the next job is rejected")
                return
            mishap = None if is_calm or self.chance(0.85) else self.random.randrange(2, 16)
            is_green = self.apply(run.request, job, mishap)
            self.tell(
                "a job passes:" if is_green else "a job fails:", f"{job.clusters} of request {run.request.number}"
            )
            if not is_green:
                return
            self.invariants.on_green(run.request, job)
            run.green_jobs += 1

    def apply(self, own: Request, job: Job, mishap: int | None) -> bool:
        """At the call with the number `mishap`, the API fails or the runner is lost."""
        runner, calls, at_hand = self.runners["apply"], 0, own

        def answer(call: Call) -> tuple[int, str]:
            nonlocal calls, at_hand
            calls += 1
            if calls == mishap and call.program != "etcdplan" and self.chance(0.5):
                self.tell("a call of the API fails")
                return 1, ""
            if calls == mishap:
                self.tell("the runner is lost")
                raise RunnerLost
            if call.program != "etcdplan":
                output, request = self.forge.answer(*call.api(), call.input)
                at_hand = request or at_hand
                return 0, json.dumps(output)
            if call.arguments[0] == "plan" and "--changed" not in call.arguments:
                return clusters.plan_one(self.clusters, runner.checkout, call.arguments)
            if call.arguments[0] == "plan":
                return clusters.plan(self.clusters, runner.checkout, call.arguments), ""
            return self.apply_to_cluster(call.arguments, job, at_hand, is_caught_up=at_hand is not own)

        assert own.merge
        is_green, self.last_log = runner.run("apply", job, own, own.merge.commit, 100 + own.number, answer)
        return is_green

    def apply_to_cluster(self, arguments: list[str], job: Job, request: Request, is_caught_up: bool) -> tuple[int, str]:
        """`request` is the one whose comments the job has used last."""
        (file,), (expected,) = clusters.option(arguments, "--file"), clusters.option(arguments, "--expect")
        cluster = self.clusters[Path(file).stem]
        wanted = clusters.wanted_value(self.runners["apply"].checkout, cluster.name)
        change = cluster.change_id(wanted)
        self.invariants.before_apply(request, job)
        outcome, code = cluster.apply(wanted, expected)
        self.tell(f"  the outcome is {outcome} in", f"{cluster.name}, for request {request.number}")
        if outcome in ("applied", "fellShort", "stopped"):
            self.seen["a change is caught up"] += is_caught_up
            self.invariants.on_change(request, cluster.name, expected)
        self.invariants.after_apply(request, cluster.name, wanted)
        return code, clusters.result(cluster, change, expected, outcome, code)
