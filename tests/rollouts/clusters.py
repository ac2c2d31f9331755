"""Stand-in clusters, and an etcdplan that plans and applies for them. A file has one value, which its cluster should have."""

import hashlib
import json
from dataclasses import dataclass, field
from enum import Enum
from pathlib import Path

ORDER = ["dev", "staging", "prod"]
MEMBERS = ["a", "b", "c"]


class Fault(Enum):
    """What each change does to a cluster until it is repaired."""

    STEP_FAILS = "a step fails"
    ALARM = "an alarm stops all writes"
    MEMBER_DIES = "a member dies"


@dataclass
class Cluster:
    name: str
    value: int = 0
    is_reachable: bool = True
    has_alarm: bool = False
    down: set[str] = field(default_factory=set)
    fault: Fault | None = None

    def repair(self) -> None:
        """The learner c stays down."""
        self.is_reachable, self.has_alarm, self.fault = True, False, None
        self.down -= {"b"}

    def change_id(self, wanted: int) -> str | None:
        """A refused plan has none."""
        if self.has_alarm and wanted != self.value:
            return None
        return hashlib.sha256(f"{self.name} {self.value} {wanted}".encode()).hexdigest()[:32]

    def members(self) -> list[dict[str, object]]:
        return [
            {
                "id": f"{ORDER.index(self.name)}{name}",
                "name": name,
                "peerURLs": [f"http://{name}.{self.name}:2380"],
                "health": "dead" if name in self.down else "healthy",
            }
            for name in MEMBERS
        ]

    def apply(self, wanted: int, expected: str) -> tuple[str, int]:
        """Returns the outcome and the exit code."""
        if not self.is_reachable:
            return "failed", 1
        if wanted == self.value:
            return "unchanged", 3 if self.has_alarm or self.down else 0
        if self.has_alarm:
            return "refused", 3
        if expected != self.change_id(wanted):
            return "stale", 4
        if self.fault == Fault.STEP_FAILS:
            return "stopped", 5
        self.value = wanted
        if self.fault == Fault.ALARM:
            self.has_alarm = True
            return "fellShort", 3
        if self.fault == Fault.MEMBER_DIES:
            self.down.add("b")
        return "applied", 0


def file_of(name: str) -> str:
    return f"clusters/{name}.yaml"


def wanted_value(checkout: Path, name: str) -> int:
    return int((checkout / file_of(name)).read_text().split()[0])


def option(arguments: list[str], name: str) -> list[str]:
    """The values of `NAME=VALUE`."""
    return [argument.removeprefix(f"{name}=") for argument in arguments if argument.startswith(f"{name}=")]


def plan(clusters: dict[str, Cluster], checkout: Path, arguments: list[str]) -> int:
    changed = Path(arguments[arguments.index("--changed") + 1]).read_text().split("\0")
    markers, plans, code = [], [], 0
    for file in (file for file in option(arguments, "--file") if file in changed):
        cluster = clusters[Path(file).stem]
        wanted = wanted_value(checkout, cluster.name)
        change = cluster.change_id(wanted) if cluster.is_reachable else None
        markers.append(f"<!-- etcdplan:v1 file={file.replace('/', '%2F')} {f'change={change} ' if change else ''}-->\n")
        code = code if change else 3
        if cluster.is_reachable:
            summary, base = {"steps": int(wanted != cluster.value)}, {"members": cluster.members()}
            document = {"source": {"file": file}, "applyable": bool(change), "summary": summary, "base": base}
            plans.append(json.dumps(document) + "\n")
    Path(option(arguments, "markdown")[0]).write_text("".join(markers) + ("### The plans\n" if markers else ""))
    Path(option(arguments, "json")[0]).write_text("".join(plans))
    return code


def plan_one(clusters: dict[str, Cluster], checkout: Path, arguments: list[str]) -> tuple[int, str]:
    cluster = clusters[Path(option(arguments, "--file")[0]).stem]
    summary = {"steps": int(wanted_value(checkout, cluster.name) != cluster.value)}
    return (0, json.dumps({"applyable": True, "summary": summary})) if cluster.is_reachable else (1, "")


def result(cluster: Cluster, change: str | None, expected: str, outcome: str, code: int) -> str:
    """The fields of `apply --format json` that the scripts read."""
    health = {
        "takesWrites": not cluster.has_alarm,
        "alarms": ["NOSPACE"] * cluster.has_alarm,
        "members": cluster.members(),
    }
    steps = [{"title": "restart a"}]
    return json.dumps(
        {
            "outcome": outcome,
            "exitCode": code,
            "reason": None if outcome in ("applied", "unchanged") else f"the outcome is {outcome}",
            "changeID": change,
            "expectedID": expected,
            "stepsDone": steps if outcome in ("applied", "fellShort") else [],
            "stepsLeft": steps if outcome in ("stopped", "stale") else [],
            "findings": [],
            "cluster": health if cluster.is_reachable else None,
        }
    )
