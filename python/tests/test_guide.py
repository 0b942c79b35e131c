"""Runs the programs of the manual outside of the checkout, on the packages that `make python-package` builds."""

import json
import os
import re
import subprocess
import sys

import pytest
from conftest import BINARY, ROOT, until

import kvraft

VERSION = json.loads((ROOT / "package.json").read_text())["version"]
KEYS, WATCHES, LOCKS, APPLICATION, FIXTURE = re.findall(
    r"```python\n(.*?)```", (ROOT / "docs/python.md").read_text(), re.S
)
(README,) = re.findall(r"```python\n(.*?)```", (ROOT / "README.md").read_text(), re.S)
UNTIL = """
import time
def until(condition):
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.02)
"""


def install(directory, requirement):
    flags = [
        "--quiet",
        "--no-index",
        "--no-deps",
        "--no-build-isolation",
        "--no-cache-dir",
        f"--target={directory}",
    ]
    subprocess.run([sys.executable, "-m", "pip", "install", *flags, requirement], check=True)
    assert (directory / "kvraft/py.typed").exists()
    return directory


@pytest.fixture(scope="module")
def installed(tmp_path_factory):
    return install(tmp_path_factory.mktemp("wheel"), ROOT / f"dist/python/kvraft-{VERSION}-py3-none-any.whl")


@pytest.fixture
def run(server, tmp_path):
    with kvraft.connect(server.url, timeout=60) as db:
        db.delete_prefix("shop/")

    def run(package, program, *command):
        (tmp_path / "test_it.py").write_text(program)
        path = f"{os.path.dirname(BINARY)}:{os.environ['PATH']}"
        env = {"PATH": path, "KVRAFT_URL": server.url, "PYTHONPATH": str(package)}
        return subprocess.check_output(
            [sys.executable, *command, "test_it.py"], cwd=tmp_path, env=env, text=True
        )

    return run


def printed_by(program):
    return "".join(re.findall(r"print\(.*  # (.*\n)", program))


@pytest.mark.parametrize(
    "program", [KEYS, WATCHES, LOCKS, README], ids=["keys", "watches", "locks", "readme"]
)
def test_a_program_prints_what_its_comments_say(run, installed, program):
    assert run(installed, program) == printed_by(program)


def test_the_first_example_keeps_its_ttl(run, installed):
    assert run(installed, KEYS + '    print(db.get_record("shop/tea").expires is None)').endswith("False\n")


def test_the_application_limits_visits_and_leaves_no_key_of_its_own(run, installed):
    visits = """
from fastapi.testclient import TestClient
with TestClient(app) as client:
    with kvraft.connect() as other, other.cache(prefix="shop/") as keys:
        until(lambda: "shop/runs" in keys and client.get("/livez").json()["peers"])
    print([client.post("/visits/ada").json() for _ in range(3)][1:])
with kvraft.connect() as other:
    print([record.key for record in other.scan(prefix="shop/")])
"""
    assert run(installed, APPLICATION + UNTIL + visits).splitlines() == [
        "[{'visits': 2, 'sale': False, 'peers': 1}, {'detail': 'Too Many Requests'}]",
        "[b'shop/runs', b'shop/visits/ada']",
    ]


def test_the_application_outlasts_a_job_that_fails(run, installed):
    failing = """
from fastapi.testclient import TestClient
tries = []
async def run_job(db):
    tries.append(1)
    raise KeyError
with TestClient(app) as client:
    until(lambda: len(tries) > 1)
    print(client.post("/visits/ada").status_code)
"""
    assert run(installed, APPLICATION + UNTIL + failing) == "200\n"


def test_the_application_starts_without_a_quorum(run, installed, cluster):
    with kvraft.connect(cluster.url, timeout=60) as db:
        db.put("shop/flags/sale", "true")
        survivor = cluster.index_of(db)
        until(lambda: db.get("shop/flags/sale", stale=True))
    for me in {0, 1, 2} - {survivor}:
        cluster.kill(me)
    start = f"""
import os
from fastapi.testclient import TestClient
os.environ["KVRAFT_URL"] = {cluster.url!r}
with TestClient(app) as client:
    print(client.get("/livez").json())
"""
    assert run(installed, APPLICATION + start) == "{'flags': 1, 'peers': 0}\n"


def test_the_fixture_starts_a_server(run, installed):
    assert "1 passed" in run(installed, FIXTURE, "-m", "pytest")


def test_the_package_installs_from_a_git_url(run, tmp_path):
    repository = tmp_path / "repository"
    git = [
        "git",
        f"--git-dir={repository}",
        f"--work-tree={ROOT}",
        "-c",
        "user.name=a",
        "-c",
        "user.email=a@example.com",
    ]
    subprocess.run(["git", "init", "--quiet", "--bare", repository], check=True)
    for words in (["add", "python"], ["commit", "--quiet", "--message=client"]):
        subprocess.run([*git, *words], cwd=ROOT, check=True)
    package = install(tmp_path / "package", f"kvraft @ git+file://{repository}#subdirectory=python")
    assert run(package, KEYS) == printed_by(KEYS)
