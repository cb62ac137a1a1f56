"""A marked test whose changes no emulated run can keep has a real run, or else a doubt."""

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
    made = sqlite3.connect(":memory:", check_same_thread=False)
    yield made
    made.close()

@pytest.fixture(scope="module")
async def each_run():
    return []

@pytest.fixture
def patched(monkeypatch):
    monkeypatch.setattr(__name__ + ".MODE", "test")

@pytest.fixture(scope="module")
def audit():
    yield
    assert not USERS

@pytest.fixture
def stops():
    yield
    mock.patch.stopall()

MARK
{first}

{later}
"""
APP = """
JOBS = []

class Pool:
    size = 0
"""
ADDS = 'def test_first(): USERS.append("ann"); leave_a_thread()'
NO_USER = "def test_later(): assert not USERS"


class Case(NamedTuple):
    """Under plain pytest, `later` fails because `first` has changed `name`."""

    name: str
    first: str
    later: str
    options: str = ""


CASES = {
    "list": Case("USERS", ADDS, NO_USER),
    "marked later": Case("USERS", ADDS, f"MARK\n{NO_USER}"),
    "teardown": Case("USERS", ADDS, "def test_later(audit): pass"),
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
    ),
    "working folder": Case(
        "cwd",
        'def test_first(): os.chdir(".."); leave_a_thread()',
        'def test_later(): assert os.path.exists("app.py")',
    ),
    "logger beside caplog": Case(
        "logging",
        "def test_first(caplog):\n"
        ' logging.getLogger(os.environ["LOGGER"]).disabled = True; leave_a_thread()',
        'def test_later(): assert not logging.getLogger(os.environ["LOGGER"]).disabled',
    ),
    "patch": Case(
        "wrap",
        "def test_first(): textwrap.wrap = list; leave_a_thread()",
        'def test_later(): assert textwrap.wrap("ab") == ["ab"]',
    ),
}


def run_session(pytester, first, later, mark):
    pytester.makepyfile(app=APP)
    pytester.syspathinsert()
    table = SESSION.format(first=first, later=later).replace("MARK", mark)
    with (
        mock.patch.dict(os.environ, LOGGER=str(uuid4())),
        mock.patch.object(textwrap, "wrap", textwrap.wrap),
        chdir(pytester.path),
    ):
        return run(pytester, table, "")


def failed_in(outcomes):
    return {name for name, outcome in outcomes.items() if outcome == "failed"}


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_a_later_test_fails_as_in_plain_pytest_unless_the_loss_is_accepted(pytester, case):
    plain, _ = run_session(pytester, case.first, case.later, "")
    assert failed_in(plain) == {"test_later"}
    mark = f"@pytest.mark.every_order({case.options} allows=[])"
    marked, texts = run_session(pytester, case.first, case.later, mark)
    assert marked == plain
    assert "doubt" not in texts["test_later"]
    accepts = mark.replace("[]", f'["state:{case.name}"]')
    assert not failed_in(run_session(pytester, case.first, case.later, accepts)[0])


# By the reason for which they have no real run.
DOUBTS = {
    "it would take over 10 s": Case("USERS", f"{ADDS}; time.sleep(3600)", NO_USER),
    "it would take over": Case(
        "USERS", f"@pytest.mark.xfail\n{ADDS}; time.sleep(3600); 1 / 0", NO_USER
    ),
    "it would take": Case("USERS", f"{ADDS}; time.sleep(3600); pytest.skip()", NO_USER),
    "it would": Case(
        "each_run",
        "async def test_first(each_run): each_run.append(1); await asyncio.sleep(3600)",
        "",
    ),
    "it changes /": Case(
        "files",
        'def test_first(): open("cache", "w").close()',
        'def test_later(): assert not os.path.exists("cache")',
    ),
    "it has a least `latency`": Case("USERS", ADDS, NO_USER, "latency=(1, 2),"),
    "the fixture `table` may change an older database": Case(
        "table",
        "async def test_first(table): table.append(1)",
        "@pytest.fixture(scope='module')\n"
        "async def table(database): database.execute('create table users (name)'); return []",
    ),
    "the fixture `spool` may change an older folder": Case(
        "spool",
        "async def test_first(spool): spool.append(1)",
        "@pytest.fixture(scope='module')\n"
        "async def spool(folder): (folder / 'new').mkdir(); return []",
    ),
}


@pytest.mark.parametrize(("reason", "case"), DOUBTS.items(), ids=DOUBTS)
def test_a_test_without_a_real_run_has_a_doubt_whose_line_answers_it(pytester, reason, case):
    mark = f"@pytest.mark.every_order({case.options} allows=[])"
    outcomes, texts = run_session(pytester, case.first, case.later, mark)
    assert failed_in(outcomes) == {"test_first"}
    assert reason in " ".join(texts["test_first"].split())
    words = re.findall(r'allows=\["(.*)"\]', texts["test_first"])
    assert f"state:{case.name}" in words
    _, texts = run_session(pytester, case.first, case.later, mark.replace("[]", repr(words)))
    assert not texts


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
}


@pytest.mark.parametrize("first", HARMLESS.values(), ids=HARMLESS)
def test_a_change_that_does_not_outlive_its_test_needs_no_real_run(pytester, first):
    later = "def test_later(folder): assert [USERS, MODE, app.Pool.size] == [[], 'real', 0]"
    mark = "@pytest.mark.every_order(latency=(1, 2))"  # A loss would be a doubt.
    _, texts = run_session(pytester, first, later, mark)
    assert not texts


def test_a_failure_of_the_real_run_says_how_to_skip_it(pytester):
    pytester.makepyfile("""
        import pytest
        from happysim.sandbox.intercept import here

        USERS = []

        @pytest.mark.every_order(max_depth=50)
        def test_first():
            USERS.append(1)
            assert here.sandbox
    """)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(failed=1)
    result.stdout.fnmatch_lines(['*in the test\'s real run*allows=?"state:USERS"?*'])


def test_a_test_that_cannot_use_what_a_real_run_has_left_names_that(pytester):
    first = "def test_first(): USERS.extend(socket.socketpair())"
    later = "MARK\ndef test_later(): USERS[0].send(b'a')\n"
    later += "def test_closes(): [end.close() for end in USERS]"
    _, texts = run_session(pytester, first, later, "@pytest.mark.every_order")
    assert 'test_first has left that, pass allows=["state:USERS"]' in texts["test_later"]


def test_a_setup_that_cannot_be_repeated_beside_the_real_value_is_a_doubt(pytester):
    first = """
@pytest.fixture(scope="module")
async def spool(folder):
    (folder / "new").mkdir()
    yield
    (folder / "new").rmdir()

async def test_first(spool): pass"""
    later = "@pytest.mark.every_order(allows=[])\nasync def test_later(spool): pass\n"
    later += "async def test_last(spool): pass"
    _, texts = run_session(pytester, first, later, "")
    assert list(texts) == ["test_later"]
    assert 'allows=["state:spool"]' in texts["test_later"]
    _, texts = run_session(pytester, first, later.replace("[]", '["state:spool"]'), "")
    assert not texts
