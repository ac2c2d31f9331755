"""Real clusters of one voter. A file has one value, and its cluster should have the learner with that number."""

import json
import os
import signal
import subprocess
import time
import urllib.request
from contextlib import suppress
from enum import Enum
from pathlib import Path
from typing import Any

ORDER = ["dev", "staging", "prod"]
HERE = Path(__file__).resolve().parent


class Fault(Enum):
    """What each change does to a cluster until it is repaired."""

    STEP_FAILS = "a step fails"
    ALARM = "an alarm is raised"


class Cluster:
    def __init__(self, name: str, network: str, folder: Path) -> None:
        self.name, self.network, self.folder = name, network, folder
        self.is_reachable = False
        folder.mkdir(parents=True)

    def file(self, value: int) -> str:
        member = json.dumps([str(HERE / "member"), str(self.folder)])[:-1]
        members = [self.entry(0, "voter")] + [self.entry(value, "learner")] * (value > 0)
        hooks = f"hooks: {{ prepare: {member}, prepare] }}\n" if (self.folder / "prepared").exists() else ""
        return (
            f"# {value}\napiVersion: etcdplan/v2\ncluster: {{ name: {self.name} }}\n"
            f"driver: {{ kind: exec, exec: {{ start: {member}, start], stop: ['true'] }} }}\n"
            f"{hooks}members:\n{''.join(members)}"
        )

    def entry(self, number: int, role: str) -> str:
        url = f"http://{self.network}.{10 + number}"
        return f'  - {{ name: m{number}, role: {role}, peerURLs: ["{url}:2380"], clientURLs: ["{url}:2379"] }}\n'

    def start(self) -> None:
        """Starts the voter."""
        self.launch(0)
        self.is_reachable = True

    def launch(self, number: int) -> None:
        url = f"http://{self.network}.{10 + number}"
        settings = {"NAME": f"m{number}", "INITIAL_CLUSTER": f"m{number}={url}:2380"}
        settings |= dict.fromkeys(["LISTEN_PEER_URLS", "INITIAL_ADVERTISE_PEER_URLS"], f"{url}:2380")
        settings |= dict.fromkeys(["LISTEN_CLIENT_URLS", "ADVERTISE_CLIENT_URLS"], f"{url}:2379")
        variables = os.environ | {f"ETCD_{name}": value for name, value in settings.items()}
        subprocess.run([HERE / "member", self.folder, "launch"], env=variables, check=True)
        deadline = time.monotonic() + 60
        while not self.serves(number):
            assert time.monotonic() < deadline, f"m{number} of {self.name} does not start"
            time.sleep(0.05)

    def serves(self, number: int) -> bool:
        with suppress(OSError):
            return bool(self.call("maintenance/status", {}, number).get("leader"))
        return False

    def call(self, path: str, body: object, number: int = 0) -> Any:
        url = f"http://{self.network}.{10 + number}:2379/v3/{path}"
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
            url, json.dumps(body).encode()
        ) as answer:
            return json.load(answer)

    def learners(self) -> list[Any]:
        return [it for it in self.call("cluster/member/list", {})["members"] if it.get("isLearner")]

    def value(self) -> int:
        return value_of(self.learners())

    def make_new_hosts_bare(self) -> None:
        """From now on, a member starts only after the `prepare` hook, which later files have."""
        (self.folder / "prepared").touch()

    def prepared(self) -> list[str]:
        return (self.folder / "prepared").read_text().split()

    def is_sick(self) -> bool:
        return (self.folder / "sick").exists()

    def set_fault(self, fault: Fault) -> None:
        (self.folder / fault.name).write_text(f"{self.network}.10")

    def drift(self) -> None:
        for learner in self.learners():
            self.call("cluster/member/remove", {"ID": learner["ID"]})

    def repair(self) -> None:
        for fault in Fault:
            (self.folder / fault.name).unlink(missing_ok=True)
        if not self.is_reachable:
            self.start()
        if (number := self.value()) > 0 and not (self.folder / f"m{number}.pid").exists():
            self.launch(number)
        for alarm in self.call("maintenance/alarm", {}).get("alarms", []):
            self.call("maintenance/alarm", alarm | {"action": "DEACTIVATE"})
        (self.folder / "sick").unlink(missing_ok=True)

    def kill(self, pattern: str = "*") -> None:
        for file in self.folder.glob(f"{pattern}.pid"):
            self.is_reachable &= file.stem != "m0"
            with suppress(ProcessLookupError):
                os.kill(int(file.read_text()), signal.SIGKILL)
            file.unlink()


def file_of(name: str) -> str:
    return f"clusters/{name}.yaml"


def value_in(text: str) -> int:
    return int(text.split()[1])


def value_of(learners: list[Any]) -> int:
    """It is negative for a learner that has not started."""
    for learner in learners:
        number = int(learner["peerURLs"][0].removesuffix(":2380").rsplit(".", 1)[1]) - 10
        return number if learner.get("name") else -number
    return 0
