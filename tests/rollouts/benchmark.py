"""What a run on main adds to the apply of one cluster among 50: python3 -B tests/rollouts/benchmark.py"""

import json
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from statistics import median

from clusters import Cluster
from forge import Forge
from jobs import Call, Job, Runner

ROUNDS = 7


def timed(work: Callable[[], object]) -> float:
    start = time.monotonic()
    work()
    return time.monotonic() - start


def measure(folder: Path, clusters: dict[str, Cluster]) -> None:
    forge = Forge(folder / "origin", {name: cluster.file(0) for name, cluster in clusters.items()})
    runner, job, calls = Runner(folder / "runner", forge.folder, False), Job("", tuple(clusters)), list[Call]()

    def answer(call: Call) -> tuple[int, str]:
        calls.append(call)
        return 0, json.dumps(forge.answer(*call.api(), call.input))

    def etcdplan(*arguments: str) -> None:
        subprocess.run(
            ["env", f"HOME={folder}", "etcdplan", *arguments], cwd=runner.checkout, capture_output=True, check=True
        )

    def one_round(name: str, twin: str) -> tuple[float, float, float, int]:
        request = forge.open({name: clusters[name].file(1)})
        assert runner.plan(job, request, forge.trial_merge(request), answer)[0]
        merge = forge.merge(request, squashes=False, is_direct=False)
        calls.clear()
        run = timed(lambda: runner.apply(job, merge, answer))
        assert clusters[name].value() == 1
        plan = timed(lambda: etcdplan("plan", "--file=clusters"))
        (folder / "twin.yaml").write_text(clusters[twin].file(1))
        apply = timed(lambda: etcdplan("apply", "--yes", f"--file={folder}/twin.yaml"))
        clusters[twin].drift()
        return run, apply, plan, len(calls)

    names = list(clusters)
    rounds = [one_round(names[index], names[-1 - index]) for index in range(ROUNDS)]
    run, apply, plan, count = (median(column) for column in zip(*rounds, strict=True))
    print(
        f"the run {run:.2f} s, its apply alone {apply:.2f} s, a plan of all {plan:.2f} s, {count:.0f} calls to the forge"
    )
    print(f"the run adds {(run - apply) / plan:.1f} times that plan")


with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as name:
    fleet = {f"c{index:02}": Cluster(f"c{index:02}", f"127.99.{index}", Path(name, f"c{index}")) for index in range(50)}
    try:
        for member in fleet.values():
            member.start()
        measure(Path(name), fleet)
    finally:
        for member in fleet.values():
            member.kill()
