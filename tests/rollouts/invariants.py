"""The five invariants of docs/ci.md. They are judged by the real clusters, and never by the comments' markers."""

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

    def wanted(self, name: str) -> int:
        return value_in(self.forge.files[name])

    def look(self) -> None:
        self.values |= {name: it.value() for name, it in self.clusters.items() if it.is_reachable}
        self.waiting = {name for name in self.waiting if self.values[name] != self.wanted(name)}

    def on_merge(self, merge: Merge, before: dict[str, str]) -> None:
        for name in merge.touched:
            self.used_up.discard(name)
            if merge.shown.get(name) == (self.values[name], self.wanted(name)):
                self.waiting.add(name)
            elif value_in(before[name]) != self.wanted(name):
                self.waiting.discard(name)
        self.look()

    def after_job(self, merge: Merge, job: Job, is_green: bool) -> list[str]:
        """Returns the clusters that the job has changed."""
        before = dict(self.values)
        self.look()
        changed = [name for name in ORDER if self.has_begun(name) or self.values[name] != before[name]]
        for name in changed:
            wanted, last = value_in(merge.files[name]), self.forge.last_touch(name)
            assert name in job.clusters and wanted == self.wanted(name), f"Current: main has altered {name}"
            start, end = last.shown.get(name, (wanted, None))
            assert end == wanted != start, f"Reviewed: no comment has shown this change of {name}"
            assert name not in self.used_up, f"Once: the review of {name} is used a second time"
            for earlier in ORDER[: ORDER.index(name)]:
                is_done = earlier not in self.waiting and not self.clusters[earlier].is_sick()
                assert is_done, f"In order: {name} is changed before {earlier} is done"
            if self.values[name] == wanted:
                self.used_up.add(name)
        for name in job.clusters:
            is_left = name in self.waiting and self.forge.last_touch(name).position <= merge.position
            assert not (is_green and is_left), f"Honest: the job is green, and {name} still waits"
        return changed

    def has_begun(self, name: str) -> bool:
        file = self.clusters[name].folder / "begun"
        has_begun = file.exists()
        file.unlink(missing_ok=True)
        return has_begun

    def after_manual_run(self, name: str) -> None:
        if self.has_begun(name):
            self.used_up.add(name)
        self.look()
