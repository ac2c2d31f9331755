"""The invariants of docs/reference/pipeline.md, except the one in stories.py. The clusters decide, never the comments."""

from clusters import ORDER, Cluster, value_in
from forge import Forge, Merge
from jobs import Job


class Invariants:
    def __init__(self, clusters: dict[str, Cluster], forge: Forge) -> None:
        self.clusters, self.forge = clusters, forge
        # The value of each cluster when it was last seen.
        self.values = dict.fromkeys(ORDER, 0)
        # The clusters for which main asks for a reviewed change that they have not had, and those that have had an apply
        # since their file was last touched.
        self.waiting: set[str] = set()
        self.used_up: set[str] = set()
        # The merge whose change each waiting cluster lacks, and for each cluster the newest merge that a job has seen in it.
        self.lacks: dict[str, Merge] = {}
        self.proven = dict.fromkeys(ORDER, 0)
        # For each merge whose rollout has stopped, how many merges there were then.
        self.stops: dict[int, int] = {}

    def wanted(self, name: str) -> int:
        return value_in(self.forge.files[name])

    def look(self) -> None:
        self.values |= {name: it.value() for name, it in self.clusters.items() if it.is_reachable}
        self.waiting = {name for name in self.waiting if self.values[name] != self.wanted(name)}
        self.lacks = {name: it for name, it in self.lacks.items() if name in self.waiting}

    def on_merge(self, merge: Merge, before: dict[str, str]) -> None:
        for name in merge.touched:
            self.used_up.discard(name)
            if merge.shown.get(name) == (self.values[name], self.wanted(name)):
                self.waiting.add(name)
                self.lacks[name] = merge
            elif value_in(before[name]) != self.wanted(name):
                self.waiting.discard(name)
        self.look()

    def after_job(self, merge: Merge, job: Job, is_green: bool, is_by_a_person: bool) -> list[str]:
        """Returns the clusters that the job has changed."""
        before, lacked = dict(self.values), self.lacks
        self.look()
        for name in job.clusters:
            if self.values[name] == value_in(merge.files[name]) and self.clusters[name].is_reachable:
                self.proven[name] = max(self.proven[name], merge.position)
        changed = [name for name in ORDER if self.has_begun(name) or self.values[name] != before[name]]
        for name in changed:
            wanted, last = value_in(merge.files[name]), self.forge.last_touch(name)
            assert name in job.clusters and wanted == self.wanted(name), f"Current: main has altered {name}"
            start, end = last.shown.get(name, (wanted, None))
            assert end == wanted != start, f"Reviewed: no comment has shown this change of {name}"
            assert abs(before[name]) in (0, abs(start), wanted), f"Reviewed: no comment has shown what {name} loses"
            assert name not in self.used_up, f"Once: the review of {name} is used a second time"
            for earlier in ORDER[: ORDER.index(name)]:
                is_done = earlier not in self.waiting and not self.clusters[earlier].is_sick()
                assert is_done, f"In order: {name} is changed before {earlier} is done"
            if name in lacked:
                self.check_release(name, lacked[name], is_by_a_person)
            if self.values[name] == wanted:
                self.used_up.add(name)
        for name in job.clusters:
            is_left = name in self.waiting and self.forge.last_touch(name).position <= merge.position
            assert not (is_green and is_left), f"Honest: the job is green, and {name} still waits"
        if is_by_a_person and (is_green or changed):
            self.stops.clear()
        if not is_green and merge is self.forge.merges[-1]:
            self.stops |= {lacked[name].position: merge.position for name in changed if name in lacked}
        return changed

    def check_release(self, name: str, change: Merge, is_by_a_person: bool) -> None:
        for earlier in change.touched[: change.touched.index(name)]:
            assert self.proven[earlier] >= change.position, f"In order: {name} gets what {earlier} has not survived"
        if change.position in self.stops and not is_by_a_person:
            later = self.forge.merges[self.stops[change.position] :]
            plans = (plan for it in later for cluster, plan in it.shown.items() if cluster in change.touched)
            assert any(start != end for start, end in plans), f"Stopped: the rollout has continued to {name} by itself"

    def has_begun(self, name: str) -> bool:
        file = self.clusters[name].folder / "begun"
        has_begun = file.exists()
        file.unlink(missing_ok=True)
        return has_begun

    def after_manual_run(self, name: str) -> None:
        if self.has_begun(name):
            self.used_up.add(name)
        self.look()
