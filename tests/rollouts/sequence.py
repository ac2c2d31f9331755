"""One random sequence of requests, merges, failures and re-runs."""

import json
import subprocess
import tempfile
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from datetime import timedelta
from pathlib import Path
from random import Random

from clusters import ORDER, Cluster, Fault, file_of, value_in
from forge import Files, Forge, Merge, Request
from invariants import Invariants
from jobs import Call, Job, Runner, RunnerLost
from recordings import Store, dated, without_learners

ALL, EARLY, LATE = tuple(ORDER), tuple(ORDER[:-1]), tuple(ORDER[-1:])

# The jobs that plan, and those that apply. Each of the latter needs the one before it.
LAYOUTS = {
    "one job": ([Job("", ALL)], [Job("", ALL)]),
    "a job for production": ([Job("", ALL)], [Job("", EARLY), Job("", LATE)]),
    "named pairs": ([Job("early", EARLY), Job("prod", LATE)], [Job("early", EARLY), Job("prod", LATE)]),
}
MISHAPS = ["the runner is lost", "a call fails once", "no comment can be written"]


@dataclass
class Run:
    """The run of the workflow that applies, for one push."""

    merge: Merge
    green_jobs: int = 0
    # Set if a person has started the workflow.
    resume_id: int | None = None
    started_jobs: set[Job] = field(default_factory=set)


class Sequence:
    def __init__(self, seed: int, folder: Path) -> None:
        self.random, self.folder = Random(seed), folder
        layout = list(LAYOUTS)[seed % len(LAYOUTS)]
        self.plan_jobs, self.apply_jobs = LAYOUTS[layout]
        self.is_gitlab = self.chance(0.3)
        self.plan_from = "cluster" if self.chance(0.1) else "recording"
        self.story = [f"{layout}, on {'GitLab' if self.is_gitlab else 'GitHub'}, planned from the {self.plan_from}"]
        self.last_log = ""
        self.seen: Counter[str] = Counter()
        networks = [f"127.{100 + seed % 150}.{index}" for index in range(len(ORDER))]
        self.clusters = {name: Cluster(name, it, folder / name) for name, it in zip(ORDER, networks, strict=True)}
        self.forge = Forge(folder / "origin", {name: it.file(0) for name, it in self.clusters.items()})
        self.runners = {name: Runner(folder / name, self.forge.folder, self.is_gitlab) for name in ("plan", "apply")}
        self.invariants = Invariants(self.clusters, self.forge)
        self.store = Store(self.forge.folder)
        self.history: list[Files] = []
        self.runs: list[Run] = []

    def play(self) -> None:
        for cluster in self.clusters.values():
            cluster.start()
        self.record()
        if self.chance(0.7):
            self.break_cluster()
        events = {self.change: 4, self.rerun: 2, self.repair: 1.5, self.break_cluster: 1, self.drift: 1}
        events |= {self.push: 1, self.apply_manually: 0.5, self.resume: 1}
        self.change()
        for event in self.random.choices(list(events), list(events.values()), k=4):
            event()
        self.follow_the_way_on()
        for request in self.forge.requests:
            reviews = [it.body.split(" ")[2] for it in request.comments if "etcdplan:review " in it.body]
            assert len(reviews) == len(set(reviews)), f"request {request.number} has a comment twice"

    def follow_the_way_on(self) -> None:
        """Does what each red result of the newest run says."""
        self.repair()
        run = self.runs[-1]
        run.green_jobs = 0
        for _ in range(2 * len(ORDER) + 1):
            self.start(run, is_calm=True)
            if run.green_jobs == len(self.apply_jobs):
                return
            if "start the manual run for that file" in self.last_log:
                self.apply_manually(self.last_log.split("**Stopped at** `clusters/")[1].split(".")[0])
        raise AssertionError("Honest: the printed way on does not lead to a green run")

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def tell(self, kind: str, details: object = "") -> None:
        self.seen[kind] += 1
        self.story.append(f"{kind} {details}")

    def break_cluster(self) -> None:
        cluster = self.clusters[self.random.choice(["dev", "staging", "staging", "prod"])]
        if self.chance(0.15):
            cluster.kill("m0")
            self.tell("a cluster cannot be reached:", cluster.name)
        else:
            fault = self.random.choice(list(Fault))
            cluster.set_fault(fault)
            self.tell(f"from now on, {fault.value} in", cluster.name)

    def lose_member(self, name: str) -> None:
        value = self.invariants.values[name]
        number = value if value > 0 and self.chance(0.8) else 0
        self.tell(f"{'a learner' if number else 'the voter'} dies between the recording and the merge in", name)
        self.clusters[name].kill(f"m{number}")

    def record(self) -> None:
        """Each job that applies has one that records, because production may have its own secrets."""
        for job in self.apply_jobs:
            _, self.last_log = self.runners["apply"].record(job, self.forge.main)
            assert "Recorded " in self.last_log, "the record job has stored nothing"
        self.store.after_job()

    def spoil_recording(self, names: list[str]) -> None:
        name = self.random.choice(names)
        earlier = self.random.choice(self.store.history[file_of(name)])
        kind, recording = self.random.choice(
            [
                ("is missing:", None),
                ("is two days old:", dated(earlier, timedelta(days=2))),
                ("is forged from an earlier one:", dated(earlier, timedelta(0))),
                ("is forged without the learner:", dated(without_learners(earlier), timedelta(0))),
            ]
        )
        self.tell(f"a recording {kind}", name)
        self.store.replace(name, recording)

    def repair(self) -> None:
        self.tell("all clusters are repaired")
        for cluster in self.clusters.values():
            cluster.repair()

    def drift(self) -> None:
        cluster = self.clusters[self.random.choice(ORDER)]
        if cluster.is_reachable:
            self.tell("a learner is removed by hand from", cluster.name)
            cluster.drift()
            self.invariants.look()

    def apply_manually(self, name: str | None = None) -> None:
        name = name or self.random.choice(ORDER)
        self.tell("a manual run applies", name)
        self.clusters[name].repair()
        (self.folder / "manual.yaml").write_text(self.forge.files[name])
        command = ["env", f"HOME={self.folder}", "etcdplan", "apply", "--yes", "--file=manual.yaml"]
        ended = subprocess.run(command, cwd=self.folder, capture_output=True, text=True, check=False)
        assert ended.returncode == 0, f"the manual run fails:\n{ended.stdout}{ended.stderr}"
        self.invariants.after_manual_run(name)

    def change(self) -> None:
        """One request, or two that are reviewed before either is merged."""
        for request in [self.open() for _ in range(2 if self.chance(0.15) else 1)]:
            with_learner = [name for name in request.edits if self.invariants.values[name] > 0]
            if self.chance(0.4 if with_learner else 0.1):
                self.lose_member(self.random.choice(with_learner or list(request.edits)))
            if self.chance(0.1):
                self.plan_late(request)
            else:
                self.start_or_drop(self.merge(request))

    def push(self) -> None:
        self.start_or_drop(self.merge(self.forge.open(self.edits("a direct push")), is_direct=True))

    def edits(self, who: str) -> Files:
        files, number = self.forge.files, len(self.forge.requests) + 1
        if self.history and self.chance(0.15):
            kind, edits = "reverts the last merge:", self.history[-1]
        elif self.history and self.chance(0.2):
            kind, edits = "reverts one file:", dict([self.random.choice(list(self.history[-1].items()))])
        elif self.history and self.chance(0.5):
            name = self.random.choice(ORDER)
            kind, edits = "adds a remark:", {name: f"{files[name]}# {number}\n"}
        else:
            names = self.random.choice([ALL, ALL[1:], ALL[1:], ALL[1:], EARLY, LATE])
            kind, edits = "changes", {name: self.clusters[name].file(number) for name in names}
        self.tell(f"{who} {kind}", f"{ {name: value_in(text) for name, text in edits.items()} }, number {number}")
        return edits

    def open(self) -> Request:
        request = self.forge.open(self.edits("a request"))
        if self.chance(0.35):
            self.tell("the record job has not run since the last request")
        else:
            self.record()
        if self.chance(0.4):
            self.spoil_recording(ORDER if self.chance(0.3) else list(request.edits))
        for job in self.plan_jobs:
            if self.chance(0.05):
                self.tell("a plan is cancelled:", job.name)
            else:
                self.plan(request, job)
                if self.lacks_recording() and self.chance(0.8):
                    self.record_and_plan_again(request, job)
        if self.chance(0.05):
            self.tell("a push is not planned")
            self.forge.push(request)
        return request

    def plan(self, request: Request, job: Job, before_write: Callable[[], None] = lambda: None) -> None:
        answer_is_lost = self.chance(0.1)

        def answer(call: Call) -> tuple[int, str]:
            nonlocal answer_is_lost
            if call.input:
                before_write()
            output = self.forge.answer(*call.api(), call.input)
            if call.input and answer_is_lost:
                self.tell("the forge takes a comment, and answers with 502")
                answer_is_lost = False
                return 1, "HTTP 502"
            return 0, json.dumps(output)

        seen = {name: self.seen_by_plan(name) for name in job.clusters if name in request.edits}
        commit = self.forge.trial_merge(request)
        _, self.last_log = self.runners["plan"].plan(job, request, commit, self.plan_from, answer)
        shown = {name: (value, value_in(request.edits[name])) for name, value in seen.items() if value is not None}
        for name in list(shown):
            # On a busy machine a cluster may answer too late. The job then says so, and shows no plan for it.
            if f"cannot reach `http://{self.clusters[name].network}.10:2379`: no answer" in self.last_log:
                self.tell("a plan gets no answer from", name)
                del shown[name]
            elif f"recording of `{file_of(name)}`" in " ".join(self.last_log.split()):
                self.tell("a plan rejects the recording of", name)
                del shown[name]
        request.shown = {name: it for name, it in request.shown.items() if request.merge or name not in job.clusters}
        if not request.merge:
            request.shown |= shown

    def seen_by_plan(self, name: str) -> int | None:
        """The value from which a cluster's plan starts, unless it can have none."""
        if self.plan_from == "recording":
            return self.store.value(name)
        cluster = self.clusters[name]
        return self.invariants.values[name] if cluster.is_reachable and not cluster.is_sick() else None

    def lacks_recording(self) -> bool:
        return "record again" in " ".join(self.last_log.split())

    def record_and_plan_again(self, request: Request, job: Job) -> None:
        """Does what a check says that lacks a recording."""
        self.tell("the check says to record again")
        if "repair that" in " ".join(self.last_log.split()) or not all(
            it.is_reachable for it in self.clusters.values()
        ):
            self.repair()
        self.record()
        self.plan(request, job)
        assert not self.lacks_recording(), "Honest: a new recording does not help the check"

    def plan_late(self, request: Request) -> None:
        """A job plans again, and the merge comes just before its comment. That voids the review."""
        self.tell("a plan is written after the merge of", request.number)
        job, runs = self.random.choice(self.plan_jobs), list[Run]()

        def merge() -> None:
            if not runs:
                request.shown = {name: it for name, it in request.shown.items() if name not in job.clusters}
                runs.append(self.merge(request))

        self.plan(request, job, merge)
        self.start_or_drop(runs[0] if runs else self.merge(request))

    def merge(self, request: Request, is_direct: bool = False) -> Run:
        before = dict(self.forge.files)
        self.history.append({name: before[name] for name in request.edits})
        merge = self.forge.merge(request, squashes=is_direct or self.chance(0.5), is_direct=is_direct)
        self.invariants.on_merge(merge, before)
        self.tell("merged:", request.number)
        if self.is_gitlab and self.chance(0.5):
            self.tell("an emoji changes the time of the comments")
            for comment in request.comments:
                comment.updated_at = self.forge.now()
        self.runs.append(Run(merge))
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
        self.tell("a re-run, from job", f"{run.green_jobs + 1} of push {run.merge.position}")
        self.start(run)

    def resume(self) -> None:
        self.tell("somebody starts the workflow")
        self.start(Run(self.forge.merges[-1], resume_id=1000 + len(self.story)))

    def start(self, run: Run, is_calm: bool = False) -> None:
        """Runs the jobs that are not green yet, until one fails."""
        for job in self.apply_jobs[run.green_jobs :]:
            if run.green_jobs and not is_calm and self.chance(0.25):
                self.tell("the next job is rejected")
                return
            is_green = self.apply(run, job, None if is_calm or self.chance(0.8) else self.random.choice(MISHAPS))
            self.tell("a job passes:" if is_green else "a job fails:", f"{job.clusters} of push {run.merge.position}")
            is_by_a_person = run.resume_id is not None or job in run.started_jobs
            run.started_jobs.add(job)
            for name in self.invariants.after_job(run.merge, job, is_green, is_by_a_person):
                is_own = self.forge.last_touch(name) is run.merge
                self.tell("  it has changed" if is_own else "  for an earlier merge, it has changed", name)
            if not is_green:
                return
            run.green_jobs += 1

    def apply(self, run: Run, job: Job, mishap: str | None) -> bool:
        calls, unlucky = 0, self.random.randrange(2, 9)

        def answer(call: Call) -> tuple[int, str]:
            nonlocal calls
            calls += 1
            if mishap and (bool(call.input) if mishap == MISHAPS[2] else calls == unlucky):
                self.tell(mishap)
                if mishap == MISHAPS[0]:
                    raise RunnerLost
                return 1, "HTTP 403" if mishap == MISHAPS[2] else "HTTP 502"
            return 0, json.dumps(self.forge.answer(*call.api(), call.input))

        is_green, self.last_log = self.runners["apply"].apply(job, run.merge, answer, run.resume_id)
        return is_green


def play(seed: int) -> Counter[str] | None:
    """Returns what has happened in a sequence that has passed."""
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        sequence = Sequence(seed, Path(folder))
        try:
            sequence.play()
        except AssertionError as error:
            print(sequence.last_log, *sequence.story, f"Seed {seed} has failed: {error}\n", sep="\n", flush=True)
            return None
        finally:
            for cluster in sequence.clusters.values():
                cluster.kill()
        return sequence.seen
