"""A later test has a doubt if it can reach a change that a marked test could not keep."""

from __future__ import annotations

import os
import re
import textwrap
from contextlib import chdir
from typing import NamedTuple
from unittest import mock
from uuid import uuid4

import pytest

from tests.front.plugin.every_order.test_same_outcomes import run

pytest_plugins = ["pytester"]

SESSION = """
import contextvars, functools, itertools, sqlite3, tempfile, textwrap, time
from unittest import mock
import app

# The heap that this suite freezes makes Hypothesis warn.
pytestmark.append(pytest.mark.filterwarnings("ignore:It looks like `register_random`"))

USER = contextvars.ContextVar("user", default=None)
USERS = []
MODE = "real"
LOCAL = threading.local()
NUMBERS = itertools.count()
registry = functools.cache(lambda: [])

def leave_a_thread():
    threading.Thread(target=threading.Event().wait, daemon=True).start()

@pytest.fixture(scope="module")
def shared():
    return []

@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("spool")

@pytest.fixture(scope="module")
def database():
    return OPEN[0]

@pytest.fixture(scope="module")
async def each_run():
    return []

@pytest.fixture
def drained():
    global USERS
    old, USERS = USERS, []
    return old

@pytest.fixture
def clean():
    USERS.clear()

@pytest.fixture
def fresh():
    global USERS
    USERS = []
    app.JOBS = list()
    app.POOL = app.Pool()

@pytest.fixture
def patched(monkeypatch):
    monkeypatch.setattr(__name__ + ".MODE", "test")

@pytest.fixture(scope="module")
def audit():
    yield
    assert not USERS

@pytest.fixture
def counted():
    return len(USERS)

@pytest.fixture
def needs_users():
    if not USERS:
        pytest.skip()

@pytest.fixture
def stops():
    yield
    mock.patch.stopall()

OPEN = [sqlite3.connect(":memory:", check_same_thread=False)]

MARK
{first}

{later}

def test_bystander(tmp_path):
    assert app.double(2) == 4

@pytest.mark.skip
def test_skipped():
    assert not USERS
"""
APP = """
JOBS = []

class Pool:
    size = 0

def double(number):
    return 2 * number

def count_jobs():
    return len(JOBS)
"""
ADDS = 'def test_first(): USERS.append("ann"); leave_a_thread()'
NO_USER = "def test_later(): assert not USERS"


class Case(NamedTuple):
    """Under plain pytest, `later` fails because `first` has changed `name`."""

    name: str
    first: str
    later: str
    options: str = ""
    # Whether any code can reach it.
    is_shared: bool = False


CASES = {
    "list": Case("USERS", ADDS, NO_USER),
    "marked later": Case("USERS", ADDS, f"@pytest.mark.every_order\n{NO_USER}"),
    "rebound": Case(
        "MODE",
        "def test_first():\n global MODE\n MODE = time.sleep(1.1) or time.time()",
        'def test_later(): assert MODE == "real"',
    ),
    "new global": Case(
        "READY",
        "def test_first(): app.READY = True; leave_a_thread()",
        'def test_later(): assert not hasattr(app, "READY")',
    ),
    "through a function": Case(
        "JOBS",
        "def test_first(): app.JOBS.append(1); leave_a_thread()",
        "def test_later():\n from app import count_jobs\n assert not count_jobs()",
    ),
    "class": Case(
        "Pool",
        "def test_first(): app.Pool.size += 1; leave_a_thread()",
        "def test_later(): assert not app.Pool().size",
    ),
    "fixture": Case(
        "shared",
        "def test_first(shared): shared.append(1); leave_a_thread()",
        "def test_later(shared): assert not shared",
    ),
    "fixture by name": Case(
        "shared",
        "def test_first(shared): shared.append(1); leave_a_thread()",
        'def test_later(request): assert not request.getfixturevalue("shared")',
    ),
    "fixture of each run": Case(
        "each_run",
        "async def test_first(each_run): each_run.append(1)",
        "async def test_later(each_run): assert not each_run",
    ),
    "dropped by a fixture": Case("USERS", ADDS, "def test_later(drained): assert not drained"),
    "read before a reset": Case(
        "USERS", ADDS, "def test_later(counted, clean): assert not counted"
    ),
    "read before an assignment": Case(
        "USERS", ADDS, "def test_later(counted, fresh): assert not counted"
    ),
    "other name of an assigned list": Case(
        "USERS", ADDS, "def test_later(fresh, users=USERS): assert not users"
    ),
    "skipped by a fixture": Case("USERS", ADDS, "def test_later(needs_users): assert False"),
    "strict xfail": Case(
        "USERS", ADDS, "@pytest.mark.xfail(strict=True)\ndef test_later(): assert USERS"
    ),
    "unittest": Case(
        "USERS",
        ADDS,
        "class TestCase(unittest.TestCase):\n"
        " def test_later(self): self.assertFalse(USERS)\n"
        " def test_other_method(self): pass",
    ),
    "cache": Case(
        "registry",
        "def test_first(): registry().append(1); leave_a_thread()",
        "def test_later(): assert not registry()",
    ),
    "counter": Case(
        "NUMBERS",
        "def test_first(): next(NUMBERS); leave_a_thread()",
        "def test_later(): assert not next(NUMBERS)",
    ),
    "thread-local": Case(
        "LOCAL", "def test_first(): LOCAL.user = 1", "def test_later(): assert not vars(LOCAL)"
    ),
    "context variable": Case(
        "USER", "def test_first(): USER.set(1)", "def test_later(): assert not USER.get()"
    ),
    "database": Case(
        "database",
        'def test_first(database): database.execute("create table users (name)")',
        'def test_later(database): database.execute("create table users (name)")',
    ),
    "temporary folder": Case(
        "files",
        'def test_first(folder): (folder / "job").touch(); leave_a_thread()',
        "def test_later(folder): assert not os.listdir(folder)",
    ),
    "example": Case(
        "USERS", "@few\n@given(st.booleans())\ndef test_first(flag): USERS.append(flag)", NO_USER
    ),
    "bound": Case("USERS", "def test_first(): USERS.append(1)", NO_USER, "max_depth=50,"),
    "skip": Case("USERS", "def test_first(): USERS.append(1); pytest.skip()", NO_USER),
    "xfail": Case("USERS", "@pytest.mark.xfail\ndef test_first(): USERS.append(1); 1 / 0", NO_USER),
    "variable in an example": Case(
        "environ",
        '@few\n@given(st.booleans())\ndef test_first(flag): os.environ["LOST_MODE"] = "on"',
        'def test_later(): assert os.path.expandvars("$LOST_MODE") != "on"',
        is_shared=True,
    ),
    "file": Case(
        "files",
        'def test_first(): open("cache", "w").close()',
        'def test_later(): assert not os.path.exists("cache")',
        is_shared=True,
    ),
    "working folder": Case(
        "cwd",
        'def test_first(): os.chdir(".."); leave_a_thread()',
        'def test_later(): assert os.path.exists("app.py")',
        is_shared=True,
    ),
    "logger beside caplog": Case(
        "logging",
        "def test_first(caplog):\n"
        ' logging.getLogger(os.environ["LOGGER"]).disabled = True; leave_a_thread()',
        'def test_later(): assert not logging.getLogger(os.environ["LOGGER"]).disabled',
        is_shared=True,
    ),
    "patch": Case(
        "wrap",
        "def test_first(): textwrap.wrap = list; leave_a_thread()",
        'def test_later(): assert textwrap.wrap("ab") == ["ab"]',
        is_shared=True,
    ),
}


def run_session(pytester, first, later, mark):
    pytester.makepyfile(app=APP)
    pytester.syspathinsert()
    table = SESSION.format(first=first, later=later).replace("MARK", mark)
    table += "\ndef test_closes(): OPEN[0].close()"
    with (
        mock.patch.dict(os.environ, LOGGER=str(uuid4())),
        mock.patch.object(textwrap, "wrap", textwrap.wrap),
        chdir(pytester.path),
    ):
        return run(pytester, table, "")


def failed_in(outcomes):
    return {name for name, outcome in outcomes.items() if outcome == "failed"} - {"test_closes"}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_a_later_test_that_plain_pytest_fails_has_a_doubt_whose_line_answers_it(pytester, case):
    mark = f"@pytest.mark.every_order({case.options} allows=[])"
    outcomes, texts = run_session(pytester, case.first, case.later, mark)
    assert failed_in(outcomes) == {"test_later", *["test_bystander"] * case.is_shared}
    answer = re.search(r"pass (allows=.*) to every_order of test_first", texts["test_later"])
    assert answer[1] == f'allows=["state:{case.name}"]'

    answered, _ = run_session(
        pytester, case.first, case.later, mark.replace("allows=[]", answer[1])
    )
    assert not failed_in(answered)
    plain, _ = run_session(pytester, case.first, case.later, "")
    assert failed_in(plain) == {"test_later"}


HARMLESS = {
    "own objects": "def test_first(tmp_path): (tmp_path / 'log').touch(); leave_a_thread()",
    "undone": "def test_first(): USERS.append(1); leave_a_thread(); time.sleep(1); USERS.pop()",
    "undone in an example": "@few\n@given(st.booleans())\n"
    "def test_first(flag): USERS.append(flag); time.sleep(1); USERS.pop()",
    "monkeypatch": """def test_first(monkeypatch):
    monkeypatch.setattr(time, "sleep", lambda seconds: None)
    monkeypatch.setattr(f"{__name__}.MODE", MODE + "?")
    monkeypatch.setattr(app.Pool, "size", 3)
    monkeypatch.setenv("LOST_MODE", "test")""",
    "patched by a fixture": "def test_first(patched):\n global MODE; MODE += '?'; leave_a_thread()",
    "working folder of monkeypatch": "def test_first(monkeypatch, tmp_path):\n"
    " monkeypatch.chdir(tmp_path); leave_a_thread()",
    "stopped mocks": """def test_first(stops):
    mock.patch("time.sleep").start()
    mock.patch(f"{__name__}.MODE", MODE + "?").start()
    leave_a_thread()""",
    "captures": """def test_first(caplog, capsys, recwarn):
    caplog.set_level(logging.INFO, "app")
    logging.getLogger("app").info("start")
    warnings.simplefilter("always")
    warnings.warn("old")
    leave_a_thread()""",
    "file as it was": "def test_first():\n"
    " os.rename('app.py', 'old.py'); os.rename('old.py', 'app.py'); open('app.py', 'a').close()",
    "random folder": "def test_first(): tempfile.mkdtemp()",
    "new folder of pytest": "def test_first(tmp_path_factory):\n"
    " tmp_path_factory.mktemp('own'); leave_a_thread()",
    "out of reach": "def test_first(shared): shared.append(1); leave_a_thread()",
}


@pytest.mark.parametrize("first", HARMLESS.values(), ids=HARMLESS)
def test_a_loss_that_no_later_test_can_see_is_no_doubt(pytester, first):
    later = "def test_later(folder): assert [USERS, MODE, app.Pool.size] == [[], 'real', 0]"
    _, texts = run_session(pytester, first, later, "@pytest.mark.every_order")
    assert not texts


@pytest.mark.parametrize("mark", ["", "@pytest.mark.every_order"])
def test_a_fixture_that_clears_the_container_erases_the_loss(pytester, mark):
    later = f"{mark}\ndef test_resets(clean, counted): assert not counted\n{NO_USER}"
    _, texts = run_session(pytester, ADDS, later, "@pytest.mark.every_order")
    assert not texts


@pytest.mark.parametrize("mark", ["", "@pytest.mark.every_order"])
def test_a_fixture_that_assigns_the_global_erases_the_loss(pytester, mark):
    first = f"{ADDS}; app.JOBS = [1]; app.POOL = 1"
    later = f"{mark}\ndef test_resets(fresh, counted): assert not counted + app.count_jobs()"
    later += "\ndef test_later(): assert app.POOL.size == len(USERS) == app.count_jobs()"
    _, texts = run_session(pytester, first, later, "@pytest.mark.every_order")
    assert not texts


def test_the_teardown_of_a_fixture_that_only_an_earlier_test_uses_is_a_doubt(pytester):
    first = f"def test_earlier(audit): pass\n@pytest.mark.every_order\n{ADDS}"
    _, texts = run_session(pytester, first, "", "")
    assert 'allows=["teardown:audit"]' in texts["test_first"]


def test_the_doubt_of_a_fixture_that_each_run_sets_up_names_its_scope(pytester):
    case = CASES["fixture of each run"]
    _, texts = run_session(pytester, case.first, case.later, "@pytest.mark.every_order")
    assert "give that fixture the scope of a function" in texts["test_later"]


def test_a_test_that_fails_without_the_lost_change_names_it(pytester):
    pytester.makepyfile(app=APP)
    pytester.makepyfile("""
        import pytest, app

        @pytest.mark.every_order(max_depth=50)
        def test_first():
            app.JOBS.append(1)

        def test_later():
            assert app.JOBS
    """)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["doubt: the changes of test_first to `JOBS` could not be kept*"])
