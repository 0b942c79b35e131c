"""Runs the programs of docs/recipes, and checks their types."""

import json
import os
import subprocess
import sys
from contextlib import ExitStack

import pytest
from conftest import PATIENCE, ROOT, until

import kvraft

RECIPES = ROOT / "docs/recipes"
SOURCE = str(ROOT / "python/src")


@pytest.fixture(scope="module")
def url(server):
    url = server.administer("user", "add", "recipes", "--url")
    server.administer("user", "grant", "recipes", "admin")
    return url


@pytest.fixture
def db(url):
    with kvraft.connect(url, timeout=PATIENCE) as db:
        yield db


@pytest.fixture
def start(url):
    def start(*words):
        env = {"KVRAFT_URL": url, "PYTHONPATH": SOURCE}
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        process = subprocess.Popen([sys.executable, "-B", *words], cwd=RECIPES, env=env, text=True, **pipes)
        ends.enter_context(process)
        ends.callback(process.kill)
        return process

    with ExitStack() as ends:
        yield start


def stop(process):
    process.terminate()
    output = process.communicate()[0]
    assert process.returncode == 0, output
    return output


def test_flags_take_effect_at_once_and_an_invalid_one_is_ignored(start, db):
    db.put("flags/checkout", '{"percent": 101}')
    program = """
from fastapi.testclient import TestClient
from flags import app
with TestClient(app) as client:
    print(client.get("/checkout/ada").json())
    client.put("/flags/checkout", json={"percent": 100})
    print(client.get("/checkout/ada").json(), client.get("/livez").json())
"""
    assert start("-Wignore", "-c", program).communicate()[0].splitlines() == [
        "A cache ignores the value of 'flags/checkout', for which decode raises ValidationError",
        "old checkout",
        "new checkout {'flags': 1, 'current': True}",
    ]


def test_only_the_leader_works_and_the_next_one_follows(start, db):
    first = start("election.py")
    assert first.stdout.readline().startswith("Leading")
    second = start("election.py")
    until(lambda: db.count(prefix="locks/scheduler/") == 2 and db.get("ticks"))
    stop(first)
    assert second.stdout.readline().startswith("Leading")
    ticks = db.get("ticks")
    until(lambda: db.get("ticks") != ticks)
    stop(second)
    assert db.count(prefix="locks/") == 0


def test_each_job_is_done_once_within_its_quota_and_a_bad_one_is_given_up(start, db):
    workers = [start("job_queue.py") for _ in range(2)]
    db.put("mail/jobs/invalid", "no JSON")
    assert "OutOfBounds" in start("job_queue.py", "nobody", *["ada@example.org"] * 6).communicate()[0]
    until(lambda: db.count(prefix="mail/jobs/") == 0)
    output = "".join(map(stop, workers))
    assert [output.count("Sent to ada@example.org"), output.count("has failed")] == [5, 3]
    assert [db.get("sent/ada@example.org"), db.count(prefix="mail/failed/")] == [b"5", 2]


def test_strict_mypy_accepts_the_recipes():
    command = [sys.executable, "-m", "mypy", "--strict", *map(str, RECIPES.glob("*.py"))]
    subprocess.run(command, cwd=ROOT / "python", env=os.environ | {"MYPYPATH": SOURCE}, check=True)


def test_strict_pyright_accepts_the_recipes(tmp_path):
    settings = {"typeCheckingMode": "strict", "extraPaths": [SOURCE]}
    (tmp_path / "pyrightconfig.json").write_text(json.dumps(settings))
    for recipe in RECIPES.glob("*.py"):
        recipe.copy_into(tmp_path)
    env = os.environ | {"PYRIGHT_PYTHON_IGNORE_WARNINGS": "1"}
    subprocess.run(
        [sys.executable, "-m", "pyright", "--pythonpath", sys.executable], cwd=tmp_path, env=env, check=True
    )
