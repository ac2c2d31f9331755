"""A real Gitea, which holds the repositories, pull requests and comments."""

import http.client
import json
import shutil
import subprocess
from dataclasses import dataclass
from typing import Any

from machine import LOGS, WORK, attempt, run, wait_until

ADDRESS = "127.0.0.1:3000"
OWNER = "platform"
BOT = "ci-bot"
OTHER_BOT = "other-bot"
FOLDER = WORK / "gitea"
SETTINGS = f"""
RUN_USER = nobody
WORK_PATH = {FOLDER}
[server]
HTTP_ADDR = 127.0.0.1
ROOT_URL = http://{ADDRESS}/
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = sqlite3
SQLITE_JOURNAL_MODE = WAL
SQLITE_TIMEOUT = 60000
[security]
INSTALL_LOCK = true
[cron.update_checker]
ENABLED = false
[actions]
ENABLED = false
[git.config]
uploadpack.allowAnySHA1InWant = true
"""

tokens: dict[str, str] = {}
tokens_without_push: dict[str, str] = {}
servers: list[subprocess.Popen[bytes]] = []


@dataclass
class Response:
    status: int
    body: bytes
    content_type: str = "application/json"


def start() -> None:
    FOLDER.mkdir()
    (FOLDER / "app.ini").write_text(SETTINGS)
    for path in FOLDER, FOLDER / "app.ini":
        shutil.chown(path, "nobody")
    gitea = ["setpriv", "--reuid=nobody", "--regid=nogroup", "--clear-groups", "env", f"HOME={FOLDER}"]
    gitea += ["gitea", f"--config={FOLDER}/app.ini"]
    run(*gitea, "migrate")
    for name in OWNER, BOT, OTHER_BOT:
        account = ["--admin", "--random-password", "--must-change-password=false", f"--email={name}@example.invalid"]
        run(*gitea, "admin", "user", "create", f"--username={name}", *account)
        generate = [*gitea, "admin", "user", "generate-access-token", f"--username={name}", "--raw"]
        tokens[name] = run(*generate, "--scopes=all").split()[-1]
        tokens_without_push[name] = run(*generate, "--scopes=read:repository", "--token-name=read").split()[-1]
    with (LOGS / "gitea.log").open("w") as log:
        servers.append(subprocess.Popen([*gitea, "web"], cwd=FOLDER, stdout=log, stderr=log))
    wait_until("Gitea answers", lambda: attempt("curl", "--fail", f"http://{ADDRESS}/api/healthz").returncode == 0)


def send(method: str, path: str, body: bytes, headers: dict[str, str]) -> Response:
    connection = http.client.HTTPConnection(ADDRESS)
    connection.request(method, path, body, headers)
    answer = connection.getresponse()
    response = Response(answer.status, answer.read(), answer.getheader("Content-Type", ""))
    connection.close()
    return response


def try_api(method: str, path: str, body: object = None, user: str = OWNER) -> Response:
    headers = {"Authorization": f"token {tokens[user]}", "Content-Type": "application/json"}
    return send(method, f"/api/v1/{path}", json.dumps(body).encode() if body else b"", headers)


def api(method: str, path: str, body: object = None, user: str = OWNER) -> Any:
    response = try_api(method, path, body, user)
    assert response.status < 300, f"{method} {path}: {response}"
    return json.loads(response.body or "null")
