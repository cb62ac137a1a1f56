"""Under pytest, a search whose code has not changed is not repeated."""

from __future__ import annotations

import re
import shutil
import sys
import textwrap
from html.entities import html5
from importlib.machinery import EXTENSION_SUFFIXES
from pathlib import Path
from types import ModuleType

import pytest

from happysim.front.plugin.cache import entries
from tests.front.test_default_budget import MODELS, STYLES
from tests.front.test_saved_runs import OUTSIDE, VOTERS
from tests.support.compiler_faults import FOLLOWERS
from tests.support.project import COUNTER, LOCK, fresh_imports
from tests.support.tables import slow_case

SMALL = """
@always(counting)
def small(world):
    return world["a"].n < 9
"""
POSITIVE = SMALL.replace("small", "positive").replace("< 9", ">= 0")
# The one run of its search cannot take both actions. Top-ups make more runs.
COIN = """
from happysim import Node, World, action, always, bounded, uniform

class Coin(Node):
    side: int = 0

    @action(over=[1, 2], when=lambda self, side: not self.side)
    def toss(self, host, side):
        self.side = side
        {handler}

@bounded(by=uniform(runs=1), unknown_passes=True)
def coin():
    return World.of(Coin("a"))

@always(coin)
def lucky(world):
    return {answer}
"""


@pytest.fixture
def only_new_modules():
    """Leave out that fixture's patch, because a search key includes patched functions."""


@pytest.fixture
def session(project, pytester, monkeypatch):
    """Run pytest with the cache, expect its exit `code`, and return its output in one line."""
    if sys.gettrace() is not None:
        pytest.skip("the cache is off under coverage")
    monkeypatch.delenv("HAPPYSIM_CACHE")
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    monkeypatch.setenv("PYTEST_PLUGINS", "happysim.front.pytest_plugin")
    monkeypatch.setattr(sys, "dont_write_bytecode", True)
    pytester.makeini("[pytest]\nhappysim_workers = 1\n")

    def run(*options, code=0):
        with fresh_imports(pytester.path):
            result = pytester.runpytest_inprocess("-v", "--no-header", *options)
        assert code in (None, result.ret)
        return " ".join(result.stdout.str().split())

    return run


def stored():
    return sorted(Path(".pytest_cache/d/happysim").glob("*"))


def _runs_in_header(said):
    found = re.search(r"([\d,]+) runs?, [\d.]+ s", said)
    return int(found[1].replace(",", "")) if found else 0


def test_only_the_changed_design_is_searched_again(project, session):
    project.write("test_a.py", COUNTER + SMALL + POSITIVE)
    project.write("test_b.py", COUNTER + SMALL)
    assert "cached" not in session()
    project.write("test_b.py", COUNTER.replace("+= 1", "+= 2") + SMALL)
    said = session()
    assert "3 proved, 0 failed, 0 inconclusive; 2 cached" in said
    assert re.search(r"searched test_b.py: counting\(\): \S*Counter\S* has changed", said)
    assert "searched test_a.py" not in said
    assert len(stored()) == 2


def test_a_pass_that_waived_a_witness_does_not_stand_for_a_confirmed_one(project, session):
    design = FOLLOWERS.replace("in self.followers:", "in list(self.followers):")
    waiver = '("b"), allows=["unconfirmed-handlers"])'
    project.write("test_a.py", design.replace('("b"))', waiver))
    session()
    project.write("test_a.py", design)
    assert "cached" not in session()
    assert "1 cached" in session()


@pytest.mark.slow
def test_a_patch_of_a_fixture_is_in_the_key(project, session, monkeypatch):
    fixture = """
import os, pytest
STEP = 1

@pytest.fixture(autouse=True)
def step(monkeypatch):
    monkeypatch.setattr("test_a.STEP", int(os.environ.get("STEP", 1)))
"""
    project.write("test_a.py", COUNTER.replace("+= 1", "+= STEP") + SMALL + fixture)
    session()
    assert "1 cached" in session()
    monkeypatch.setenv("STEP", "9")
    session(code=1)
    assert not stored()


@pytest.mark.parametrize(
    "option",
    [
        "--happysim-strict",
        slow_case("--happysim-seed=1"),
        slow_case("-ohappysim_seed=1"),
        slow_case("--happysim-for=1s"),
        slow_case("-ohappysim_cache=false"),
        slow_case("-pno:cacheprovider"),
        slow_case("--cache-clear"),
        slow_case("--happysim-budget=3"),
        slow_case("-ohappysim_by=dfs"),
        slow_case("-ohappysim_max_depth=9"),
    ],
)
def test_an_option_turns_the_cache_off_or_changes_the_key(project, session, option):
    project.write("test_a.py", COUNTER + SMALL)
    session()
    assert "cached" not in session(option)


def test_nothing_is_stored_in_ci_or_under_a_tracer(project, session, monkeypatch):
    project.write("test_a.py", COUNTER + SMALL)
    sys.settrace(lambda *event: None)
    try:
        assert "the cache is off under coverage" in session()
    finally:
        sys.settrace(None)
    monkeypatch.setenv("TF_BUILD", "True")
    assert "the cache is off because the variable TF_BUILD is set" in session()
    assert not stored()


def test_a_wrong_setting_is_named(project, session):
    project.write("test_a.py", COUNTER + SMALL)
    assert "happysim_cache = 'maybe': write true or" in session("-ohappysim_cache=maybe", code=1)


@pytest.mark.slow
def test_a_selection_leaves_the_pass_of_all_tests(project, session):
    project.write("test_a.py", COUNTER + SMALL + POSITIVE)
    session()
    session("-ksmall")
    assert "1 cached" in session("-ksmall")
    assert "2 cached" in session()


LOSSY = """
from happysim import Faults

lossy = small.over(lambda: World.of(Counter("a"), faults=Faults(drops=1)))
"""


def test_a_cached_pass_reads_like_the_first(project, session):
    runs = """
full = reachable(counting)(lambda world: world["a"].n == 3)
caught = must_break(always(counting)(lambda world: world["a"].n < 2))
"""
    project.write("test_a.py", COUNTER + SMALL + runs + LOSSY)
    first, second = (session("-Werror", "--happysim-witnesses") for _ in range(2))
    assert "4 cached" in second
    assert "Faults(drops=1) was never injected" in second
    assert "= witnesses =" in second
    second = re.sub(r" \(cached\)| note: cached, because its code has not changed", "", second)
    verdicts = re.compile("= verdicts =.* happysim: ")
    assert verdicts.search(first)[0] == verdicts.search(second)[0]


@pytest.mark.parametrize(
    "style",
    [
        slow_case("one node"),
        slow_case("nodes"),
        slow_case("monitor"),
        "liveness",
        slow_case("timed"),
    ],
)
@pytest.mark.slow
def test_the_runs_of_top_ups_add_up(project, session, style):
    project.write("test_a.py", f"{MODELS}prop = {STYLES[style]}")
    first, *later = (session("--happysim-budget=0.05") for _ in range(3))
    runs = [int(re.search(r"([\d,]+) new run", said)[1].replace(",", "")) for said in later]
    assert 0 < runs[0] < runs[1]
    before = _runs_in_header(first)
    listed = re.findall(r"(?<!last) ([\d,]+) (?:random|guided|timed) run", " ".join(first.split()))
    assert before == sum(int(count.replace(",", "")) for count in listed)
    assert _runs_in_header(later[1]) == before + runs[1]
    assert "happysim: 1 sampled, no violation; 1 cached" in later[1]
    assert later[1].count("proved while") == first.count("proved while")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("handler", "answer"),
    [
        ("", "world['a'].side != BAD"),
        ("assert side != BAD", "world['a'].side >= 0"),
        ("", "1 / (world['a'].side - BAD) != 0"),
    ],
    ids=["violation", "exception", "error"],
)
def test_the_find_of_a_top_up_stays_a_failure(project, session, handler, answer):
    model = COIN.format(handler=handler, answer=answer)
    for bad in "12":
        shutil.rmtree(".happysim", ignore_errors=True)
        project.write("test_a.py", model.replace("BAD", bad))
        if "PASSED" in session(code=None):
            break
    failure = next(said for _ in range(30) if "FAILED" in (said := session(code=None)))
    is_error = "ZeroDivisionError" in failure
    assert ("replay: happysim replay" in failure) is not is_error
    assert "cached" not in failure
    session("--lf", code=1)
    if not is_error:
        shutil.rmtree(".happysim")
    assert "new runs have failed since its last pass" in session(code=1)
    project.write("test_a.py", model.replace("BAD", "3"))
    session()
    assert "1 cached" in session()


def test_a_sample_that_the_clock_has_cut_is_not_stored(project, session):
    scenario = "bounded(seconds=0.1, unknown_passes=True)(counters)"
    project.write("test_a.py", f"{MODELS}prop = always({scenario})(counted)")
    session(code=None)
    assert not stored()


@pytest.mark.slow
def test_a_capped_sample_keeps_its_note_and_grows(project, session, monkeypatch):
    monkeypatch.setattr("happysim.sandbox.cap.WALL_CLOCK_SHARE", 600)
    project.write("test_a.py", f"{MODELS}prop = always(beating)(fine)")
    first = session()
    second = session()
    assert "1 cached" in second
    assert re.search(r"the cap of .*?% of a budget", first)[0] in second
    assert _runs_in_header(second) > _runs_in_header(first)


@pytest.mark.slow
def test_a_crdt_suite_is_cached_and_gets_new_runs(project, session):
    suite = """
from happysim import suites

class Flag:
    def __init__(self, name):
        self.value = False

    def set(self):
        self.value = True

    def merge(self, other):
        self.value |= other.value

flag = suites.state_crdt(Flag, updates=[Flag.set], merge=Flag.merge, value="value")
"""
    project.write("test_a.py", suite)
    session("-ohappysim_runs=20")
    said = session("-ohappysim_runs=20")
    assert "6 cached" in said
    assert "new runs since its search" in said


@pytest.mark.slow
def test_a_call_that_hangs_in_a_top_up_fails_the_test(project, session, monkeypatch):
    monkeypatch.setattr("happysim.runner.top_up._JOB_SECONDS", 4.0)
    spin = """
    @action(when=lambda self: self.side == BAD)
    def spin(self, host):
        while True:
            pass
"""
    model = COIN.format(handler=spin, answer="world['a'].side >= 0")
    for bad in "12":
        project.write("test_a.py", model.replace("BAD", bad))
        session("-ohappysim_seconds=3", code=None)
        if stored():
            break
    assert any("did not end" in session("-ohappysim_seconds=3", code=None) for _ in range(30))


@pytest.mark.slow
def test_verify_is_cached(project, session):
    test = """
from happysim.testing import verify

def test_it():
    assert verify(small, within=lambda world: world["a"].n < 2).bounds
"""
    project.write("test_a.py", COUNTER + SMALL + test)
    session()
    assert "1 cached" in session("--junitxml=out.xml")
    assert '<property name="small.cached" value="true"' in Path("out.xml").read_text()
    project.write("test_a.py", COUNTER + SMALL + test.replace("< 2", "< 3"))
    assert re.search(r"searched test_a.py::test_it: \S+ \S*<lambda> has changed", session())


@pytest.mark.slow
def test_only_the_search_near_a_trace_is_cached(project, session, monkeypatch):
    monkeypatch.setattr("happysim.trace.bug_search.PLAN_WORK", 1000)
    broken = LOCK.partition("@reachable")[0].replace("bool = True", "bool = False")
    project.write("properties/lock.py", broken)
    session("--happysim-save=traces", code=1)
    project.write("properties/lock.py", broken.replace("not self.fenced or ", ""))
    assert "searched near traces" in session("traces")
    assert "replayed with a cached search: 1" in session("traces")
    project.write("properties/lock.py", broken)
    session("traces", code=1)
    assert not stored()


@pytest.mark.slow
def test_the_workers_of_xdist_share_the_cache(project, session):
    project.write("test_a.py", COUNTER + SMALL + POSITIVE)
    assert "searched test_a.py" in session("-pxdist", "-n1")
    assert "2 cached" in session("-pxdist", "-n1")


@pytest.mark.slow
def test_a_damaged_cache_only_costs_a_search(project, session):
    project.write("test_a.py", COUNTER + SMALL)
    session()
    (file,) = stored()
    file.write_text(file.read_text().replace('["worlds", 4]', '["worlds", 5]'))
    assert entries.UNREADABLE in session()
    shutil.rmtree(file.parent)
    file.parent.touch()  # Nobody can write below a file, not even root.
    assert "cached" not in session()


@pytest.mark.slow
def test_a_file_that_is_only_imported_is_in_the_key(project, session):
    project.write("test_a.py", "import outer\n" + COUNTER + SMALL)
    project.write("outer.py", "try:\n    from inner import SIZE\nfinally:\n    pass")
    project.write("inner.py", "SIZE = 1")
    session()
    project.write("inner.py", "SIZE = 2")
    assert "the file of inner has changed" in session()
    project.write("conftest.py", "SIZE = 3")
    assert "a conftest.py or __init__.py has changed" in session()


@pytest.mark.slow
def test_code_that_was_edited_after_its_import_is_not_stored(project, session):
    edit = "import time\ntime.sleep(0.05)\nwith open(__file__, 'a') as file: file.write('#')\n"
    project.write("test_a.py", COUNTER + SMALL + edit)
    assert "test_a.py has changed during this session" in session()
    assert not stored()


@pytest.mark.slow
def test_a_rebuilt_extension_is_a_change(project, session, monkeypatch):
    extension = ModuleType("compiled")
    file = Path(f"compiled{EXTENSION_SUFFIXES[0]}").absolute()
    extension.__file__ = str(file)
    project.write("test_a.py", COUNTER + SMALL)

    def session_with(binary):
        file.write_bytes(binary)
        monkeypatch.setitem(sys.modules, "compiled", extension)
        return session()

    session_with(b"1")
    assert "1 cached" in session()
    assert f"{file.name} has changed" in session_with(b"2")
    project.write("test_a.py", "import compiled\n" + COUNTER + SMALL)
    assert "the extension compiled may read outside data" in session_with(b"\0fopen64\0")


@pytest.mark.slow
@pytest.mark.parametrize("options", [[], ["-ohappysim_by=bfs"], ["-ohappysim_max_depth=9"]])
def test_the_top_up_of_a_proof_finds_a_change_that_the_key_misses(
    project, session, monkeypatch, options
):
    monkeypatch.setattr("happysim.runner.top_up._SECONDS_MIN", 60)
    monkeypatch.setattr("happysim.runner.top_up._SECONDS", 60)
    model = COUNTER.replace("+= 1", "+= int(html.unescape('&step;'))")
    project.write("test_a.py", "import html\n" + model + SMALL)
    monkeypatch.setitem(html5, "step;", "1")
    session(*options)
    assert "1 cached" in session(*options)
    monkeypatch.setitem(html5, "step;", "9")
    assert "new runs contradict its stored proof" in session(*options, code=1)
    assert not stored()


@pytest.mark.slow
@pytest.mark.parametrize("workers", [1, 2])
def test_the_searches_of_a_suite_that_read_are_not_stored(project, session, monkeypatch, workers):
    monkeypatch.setattr("happysim.runner.worker_searches._SECONDS_ALONE", 0)
    suite = """
import os
from happysim import suites
from happysim.sans_io import connect

class Voter:
    def __init__(self, name):
        self.outbox = []
        self.leads = name == "n1"
    def receive(self, sender, sent): pass
    def tick(self): self.leads |= os.path.exists("everyone_leads")

Server = connect(lambda name, peers: Voter(name), receive="receive", outbox="outbox", tick="tick")
suite = suites.leader_election(Server, leads="impl.leads")
"""
    options = f"-ohappysim_workers={workers}", "-ohappysim_runs=2", "-kchanges or crashes"
    project.write("test_a.py", suite)
    assert "Voter.tick has used" in session(*options, code=None)
    assert not stored()
    project.write("test_a.py", suite.replace("os.path.exists", "os.path.isabs"))
    session(*options, code=None)
    assert len(stored()) > 1


@pytest.mark.slow
@pytest.mark.parametrize("patcher", ["@pytest.fixture(autouse=True)\ndef step", "def test_step"])
def test_a_patch_between_two_searches_is_in_the_second_key(project, session, monkeypatch, patcher):
    monkeypatch.setattr(textwrap.TextWrapper, "fill", textwrap.TextWrapper.fill)
    model = "import textwrap\n" + COUNTER.replace("+= 1", "+= int(textwrap.fill('1'))") + SMALL
    patch = f"""
import os, pytest
{patcher}():
    if step := os.environ.get("STEP"):
        textwrap.TextWrapper.fill = lambda self, text: step
"""
    for name in "abc":
        project.write(f"test_{name}.py", model)
    project.write("test_d.py", patch + model)
    session()
    assert "4 cached" in session()
    monkeypatch.setenv("STEP", "2")
    assert "3 cached" in session()


@pytest.mark.slow
@pytest.mark.parametrize(
    "model",
    [
        pytest.param(VOTERS, id="collected"),
        pytest.param(
            VOTERS.replace("@always(voters)\n", "") + "def test_it(): verify(always(voters)(safe))",
            id="verify",
        ),
    ],
)
def test_pytest_compares_a_cached_pass_with_the_traces_of_today(project, session, model):
    project.write("test_a.py", model.replace("$TERM", "1"))
    session("--happysim-budget=0.2", code=1)
    (trace,) = Path(".happysim").rglob("*.trace")
    line = OUTSIDE.format(trace.as_posix())
    project.write("test_a.py", model.replace("$TERM", "-1"))
    assert line in session("--happysim-budget=0.2")
    cached = session("--happysim-budget=0.2")
    assert " cached" in cached
    assert line in cached
    trace.unlink()
    cached = session("--happysim-budget=0.2")
    assert "(cached)" in cached
    assert "proved while" in cached
    assert "saved run" not in cached
