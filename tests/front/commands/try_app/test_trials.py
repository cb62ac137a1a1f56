"""`happysim try` uses an app's answers to sequential requests as its oracle."""

from __future__ import annotations

import sys

import pytest

from happysim.front.cli import main
from happysim.front.commands.try_app import time_budget
from happysim.front.commands.try_app.checker import Checker
from happysim.front.commands.try_app.example_values import Style
from happysim.front.commands.try_app.routes import routes_of
from tests.support.tables import slow_case

fastapi, pydantic = map(pytest.importorskip, ("fastapi", "pydantic"))

APP = """
import asyncio, os
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

count, lock = 0, asyncio.Lock()

async def add(request):
    global count
    {}
    return JSONResponse(count)

app = Starlette(routes=[Route("/add", add, methods=["POST"])])
"""
WAIT = "await asyncio.sleep(0.01)"
WRITE = "with open('data/n', 'ab', 0) as file: file.write(b'1'); count = file.tell()"
FOLDER = ["--folder", "data"]


@pytest.fixture
def tried(tmp_path, monkeypatch, capsys, request):
    def run(body, *options):
        (tmp_path / "tried_app.py").write_text(APP.format(body))
        return main(["try", *options]), "".join(capsys.readouterr())

    if not request.node.get_closest_marker("slow"):
        monkeypatch.setattr(time_budget, "_RUNS", (2,))
        monkeypatch.setattr(time_budget.TimeBudget, "_search", lambda *_, **__: None)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    yield run
    sys.modules.pop("tried_app", None)


@pytest.mark.parametrize(
    ("body", "options", "code", "said"),
    [
        slow_case(f"{WAIT}; count += 1", [], 0, ["4 passed, 0 failed"]),
        slow_case(
            f"seen = count; {WAIT}; count = seen + 1",
            [],
            1,
            ["twice at once:", "add, line 11: seen=0", "got 200 1, expected 200 2"],
        ),
        (
            f"await lock.acquire(); {WAIT}; lock.release()",
            [],
            1,
            ["add is cancelled in sleep()", "is not answered"],
        ),
        slow_case(
            "{}['pear']", [], 1, ["alone:", "KeyError: 'pear' (tried_app.py, line 11, in add)"]
        ),
        slow_case(WRITE, FOLDER, 1, ["acknowledged, but its effect was"]),
        slow_case(f"{WRITE}; os.fsync(file)", FOLDER, 0, ["4 passed"]),
        ("os.system('true')", [], 2, ["tried_app.py, line 11", "os.system"]),
        slow_case("pass", ["--request", "add"], 2, ["'add' is not a request"]),
        ("pass", ["--seconds", "1e-9"], 3, ["the time ran out"]),
    ],
    ids=["right", "race", "cancel", "error", "unsynced", "synced", "rejected", "usage", "time"],
)
def test_it_says_what_went_wrong(tried, body, options, code, said) -> None:
    found, text = tried(body, "tried_app:app", *options)
    assert found == code, text
    assert all(each in text for each in said), text


class Order(pydantic.BaseModel):
    items: list[str]
    count: int = pydantic.Field(gt=2)
    note: str = ""


def test_requests_are_made_up_from_the_schema() -> None:
    app = fastapi.FastAPI()

    @app.put("/orders/{number}")
    def put(number: int, who: str, order: Order):
        pass

    requests = [each.request(Style(), 0, lambda *_: None) for each in routes_of(app)]
    assert [*map(str, requests)] == ['PUT /orders/1?who=a {"items": ["a"], "count": 3}']


RACY_THREADS = """
from starlette.applications import Starlette
from starlette.responses import JSONResponse
from starlette.routing import Route

count = 0

def add(request):
    global count
    seen = count
    count = seen + 1
    return JSONResponse(seen)

app = Starlette(routes=[Route("/add", add, methods=["POST"])])
"""


@pytest.mark.usefixtures("finer_steps")
@pytest.mark.parametrize(("options", "code"), [([], 1), slow_case(["--preemptions", "0"], 0)])
def test_random_runs_preempt_a_thread_by_default(options, code, tmp_path, monkeypatch):
    (tmp_path / "racy_app.py").write_text(RACY_THREADS)
    monkeypatch.setattr(time_budget, "_RUNS", (12,))
    monkeypatch.setattr(time_budget.TimeBudget, "_search", lambda *_, **__: None)
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    try:
        assert main(["try", "racy_app:app", *options]) == code
    finally:
        sys.modules.pop("racy_app", None)


@pytest.mark.slow
@pytest.mark.usefixtures("finer_steps")
def test_no_random_runs_follow_a_search_that_has_covered_them(tried, monkeypatch):
    runs = []
    sample = Checker.sample

    def counted(checker, trial):
        runs.append(trial.runs)
        sample(checker, trial)

    monkeypatch.setattr(Checker, "sample", counted)
    monkeypatch.setattr(time_budget, "_RUNS", (1, 1, 1, 20))
    code, said = tried("count += 1", "tried_app:app", "--seconds", "600")
    assert code == 0
    assert "sampled" in said
    assert max(runs) < 19
