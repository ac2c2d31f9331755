"""The recordings in the forge's repository, and what can go wrong with them."""

import json
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from clusters import file_of, value_of

REF = "refs/etcdplan/recordings"

# One cluster's line.
Recording = dict[str, Any]


class Store:
    def __init__(self, repository: Path) -> None:
        self.repository = repository
        # Every recording that a job has stored, for each cluster's file.
        self.history: dict[str, list[Recording]] = {}

    def git(self, *arguments: str, text: str = "") -> str:
        command = ["git", "-c", "user.name=a", "-c", "user.email=a@example.invalid", *arguments]
        ended = subprocess.run(command, cwd=self.repository, input=text, text=True, capture_output=True, check=True)
        return ended.stdout.strip()

    def read(self) -> dict[str, Recording]:
        if not self.git("for-each-ref", REF):
            return {}
        lines = map(json.loads, self.git("show", f"{REF}:recordings.jsonl").splitlines())
        return {line["file"]: line for line in lines}

    def after_job(self) -> None:
        assert self.git("rev-list", "--count", REF) == "1", "the recordings have a history"
        for file, recording in self.read().items():
            self.history.setdefault(file, []).append(recording)

    def replace(self, name: str, recording: Recording | None) -> None:
        """Writes the store as anybody with a token could."""
        lines = self.read() | {file_of(name): recording}
        blob = self.git(
            "hash-object", "-w", "--stdin", text="".join(f"{json.dumps(it)}\n" for it in lines.values() if it)
        )
        tree = self.git("mktree", text=f"100644 blob {blob}\trecordings.jsonl\n")
        self.git("update-ref", REF, self.git("commit-tree", "-m", "Forged", tree))

    def value(self, name: str) -> int | None:
        """The value that a cluster's recording shows, unless it shows none, or an alarm."""
        recording = self.read().get(file_of(name), {})
        if "members" not in recording or "disturbances" in recording:
            return None
        return value_of([it for it in recording["members"] if it["role"] == "learner"])


def dated(recording: Recording, age: timedelta) -> Recording:
    return recording | {"observedAt": (datetime.now(UTC) - age).strftime("%Y-%m-%dT%H:%M:%SZ")}


def without_learners(recording: Recording) -> Recording:
    """A plan from this hides the removal of a member."""
    if "members" not in recording:
        return recording
    return recording | {"members": [it for it in recording["members"] if it["role"] != "learner"]}
