"""A real cluster of local processes, with users, and its topology file."""

import itertools
import json
import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from machine import WORK, append, attempt, replace, run

PASSWORDS = {"root": "secret-of-root", "reader": "secret-of-reader"}

networks = itertools.count(1)

# The directory that the jobs on main get as a secret.
SECRETS = WORK / ".secrets"


class Cluster:
    def __init__(self, file: Path, name: str, voters: int) -> None:
        """Only writes the file."""
        self.file = file
        self.network = f"127.0.{next(networks)}"
        self.data = WORK / self.network
        shared = "common.yaml" if file.with_name("common.yaml").exists() else "../common.yaml"
        file.parent.mkdir(exist_ok=True)
        file.write_text(
            f"apiVersion: etcdplan/v2\nextends: {shared}\ncluster: {{ name: {name} }}\n"
            f"driver: {{ kind: process, process: {{ etcd: etcd, root: {self.data} }} }}\n"
            "members:\n" + "".join(self.entry(number) for number in range(voters))
        )

    def entry(self, number: int, role: str = "voter") -> str:
        url = f"http://{self.network}.1{number}"
        return f'  - {{ name: infra{number}, role: {role}, peerURLs: ["{url}:2380"], clientURLs: ["{url}:2379"] }}\n'

    def start(self) -> None:
        self.apply_by_hand("--bootstrap")
        for user, password in PASSWORDS.items():
            self.etcdctl("user", "add", f"{user}:{password}")
            self.etcdctl("role", "add", user)
            self.etcdctl("user", "grant-role", user, user)
        self.etcdctl("role", "grant-permission", "reader", "--prefix", "read", "etcdplan/")
        self.etcdctl("auth", "enable")

    def kill(self) -> None:
        for process in self.processes():
            with suppress(ProcessLookupError):
                os.kill(process, signal.SIGKILL)

    def kill_member(self, number: int) -> None:
        (file,) = (self.data / f"infra{number}").rglob("etcd.pid")
        os.kill(int(file.read_text().split()[0]), signal.SIGKILL)

    def add_learner(self, number: int = 5) -> None:
        """Edits the file. This is the quickest change that can be seen in the cluster."""
        append(self.file, self.entry(number, "learner"))

    def remove_learner(self, number: int = 5) -> None:
        replace(self.file, self.entry(number, "learner"), "")

    def replace_voter(self, old: int, new: int) -> None:
        replace(self.file, self.entry(old), self.entry(new))

    def apply_by_hand(self, *flags: str) -> None:
        ended = as_root("etcdplan", "apply", "--yes", "--file", self.file, *flags)
        assert ended.returncode == 0, ended.stdout + ended.stderr

    def etcdctl(self, *arguments: str) -> str:
        access = [f"--endpoints={self.network}.10:2379", f"--user=root:{PASSWORDS['root']}"]
        return run("etcdctl", *access, "--dial-timeout=1m", "--command-timeout=1m", *arguments)

    def members(self) -> list[int]:
        """The numbers of the live members, also of those that have not started."""
        members = json.loads(self.etcdctl("member", "list", "--write-out=json"))["members"]
        return sorted(int(member["peerURLs"][0].removesuffix(":2380")[-1]) for member in members)

    def processes(self) -> set[int]:
        return {int(file.read_text().split()[0]) for file in self.data.rglob("etcd.pid")}


def as_root(*command: str | Path, cwd: Path = WORK) -> subprocess.CompletedProcess[str]:
    """Runs a command in which etcdplan logs in as etcd's user root."""
    return attempt("env", "ETCDPLAN_USER=root", f"ETCDPLAN_PASSWORD={PASSWORDS['root']}", *command, cwd=cwd)
