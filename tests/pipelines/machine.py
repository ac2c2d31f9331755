"""Folders and processes."""

import os
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
EXAMPLES = SOURCE / "examples/ci"
WORK = Path.home()
LOGS = Path(os.environ["LOGS"])


def attempt(*command: str | Path, cwd: Path = WORK) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


def run(*command: str | Path, cwd: Path = WORK) -> str:
    """Returns the output of a command that must succeed."""
    ended = attempt(*command, cwd=cwd)
    assert ended.returncode == 0, f"{command}\n{ended.stdout}{ended.stderr}"
    return ended.stdout.strip()


def wait_until(what: str, condition: Callable[[], object]) -> None:
    """The limit only ends a test that would hang."""
    deadline = time.monotonic() + 300
    while not condition():
        assert time.monotonic() < deadline, f"gave up waiting until {what}"
        time.sleep(0.1)


def replace(file: Path, old: str, new: str) -> None:
    text = file.read_text()
    assert old in text, f"{file} lacks {old!r}"
    file.write_text(text.replace(old, new))


def append(file: Path, text: str) -> None:
    file.write_text(file.read_text() + text)
