"""What must hold in every sequence. It is judged by the state of the stand-ins, and never by the scripts' markers."""

from collections import defaultdict

from clusters import ORDER, Cluster
from forge import Request
from jobs import Job


class Invariants:
    def __init__(self, clusters: dict[str, Cluster]) -> None:
        self.clusters = clusters
        # By the number of a request: the clusters that have had its change, those that have matched a later file, and
        # those of both kinds that were well when last asked.
        self.changed: dict[int, set[str]] = defaultdict(set)
        self.complete: dict[int, set[str]] = defaultdict(set)
        self.well: dict[int, set[str]] = defaultdict(set)
        self.down_before: dict[tuple[int, str], set[str]] = {}

    def before_apply(self, request: Request, job: Job) -> None:
        for name in job.clusters:
            self.down_before.setdefault((request.number, name), set(self.clusters[name].down))

    def on_change(self, request: Request, name: str, change: str) -> None:
        """A later review that shows the change again has a rollout of its own, with its own earlier clusters."""
        assert request.merge and change in request.merge.shown, (
            f"{name} gets a change that no comment of request {request.number} showed before the merge"
        )
        passed = self.well[request.number] & self.changed[request.number]
        for earlier in ORDER[: ORDER.index(name)]:
            assert earlier not in request.merge.touched or earlier in passed, (
                f"{name} gets the change of request {request.number}, which {earlier} has not passed"
            )

    def after_apply(self, request: Request, name: str, wanted: int) -> None:
        cluster, number = self.clusters[name], request.number
        assert request.merge
        if cluster.is_reachable and cluster.value == int(request.merge.files[name].split()[0]):
            self.changed[number].add(name)
        if cluster.is_reachable and cluster.value == wanted:
            self.complete[number].add(name)
        serves = cluster.is_reachable and not cluster.has_alarm and cluster.down <= self.down_before[number, name]
        if serves and name in self.complete[number]:
            self.well[number].add(name)
        else:
            self.well[number].discard(name)

    def on_green(self, request: Request, job: Job) -> None:
        assert request.merge
        undone = set(request.merge.touched) & set(job.clusters) - self.well[request.number]
        assert not undone, f"a job of request {request.number} is green, although {sorted(undone)} are not done"

    def at_end(self, request: Request) -> None:
        """For a request without a late plan: neither a mark nor an emoji has revoked its review."""
        assert request.merge
        reviews = "".join(comment.body for comment in request.comments if f" commit={request.commit} " in comment.body)
        assert all(change in reviews for change in request.merge.shown), f"request {request.number} has lost its review"
