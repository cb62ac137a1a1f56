"""An error of a handler, or of a property, is shown with the shortest run that leads to it."""

# ruff: noqa: RUF001 - pictures

from __future__ import annotations

from pathlib import Path

import pytest

from properties.support.sizes import sized
from tests.support.project import Project
from tests.support.tables import slow_case

# The third of three steps of `a` has a bug; `b` is irrelevant to it.
WRONG = """
from happysim import Node, World, action, always, must_break, quiescent, reachable, step_always

class Counter(Node):
    wrong: bool = False
    n: int = 0

    @action(when=lambda self: self.n < 3)
    def go(self, host):
        self.n += 1
        if self.wrong and self.n == 3:
            {handler}

def counting(wrong=False):
    return World.of(Counter("a", wrong), Counter("b"))

"""
BY_HAND = "@always(counting, wrong=True)\ndef p(world):\n    return True\n"
WAY = """
    a
  0 │
  1 ■   act go  n: 0 → 1
  2 ■   act go  n: 1 → 2
× 3 {last}
    ╵
  Not involved in this run: b
"""


def assert_no_violation(project: Project, output: str) -> None:
    assert "broken" not in output.lower()
    assert "saved" not in output
    assert not list(project.root.rglob("*.trace"))


def trace_of_older_release(project: Project, monkeypatch: pytest.MonkeyPatch, *words: str) -> Path:
    """Save the run to the error of `p.py`, as 0.9.0 did. Such traces must still replay."""
    with monkeypatch.context() as patch:
        patch.setattr("happysim.front.reporting.reporter.error_behind", lambda verdict: None)
        project.run("check", "p.py", *words, "--save", "traces")
    (path,) = project.root.glob("traces/p/*.trace")
    return path


@pytest.mark.slow
@pytest.mark.parametrize(
    ("handler", "said"),
    [
        ("host.reply(1)", "host.reply: no message is being handled"),
        ("host.set_timer('t', seconds=1)", "host.set_timer: no handler for the timer 't'"),
        ("self.m = 1", "a.m is not a declared field of Counter"),
        ("import time; time.time()", "Counter.go on a calls time.time()"),
    ],
)
@pytest.mark.parametrize("by", sized(["bfs", "pct"], ["bfs", "dfs", "uniform", "pct"]))
def test_a_handler_error_is_a_counterexample(
    project: Project, monkeypatch: pytest.MonkeyPatch, handler: str, said: str, by: str
) -> None:
    project.write("p.py", WRONG.format(handler=handler) + BY_HAND)
    checked = project.run("check", "p.py", "--by", by, "--save", "traces")
    assert checked.code == 2
    assert WAY.format(last="╳   act go") in checked.out
    assert "0 passed, 0 failed, 0 inconclusive; 1 not checked, see the errors" in checked.out
    assert "happysim: p.py, counting(wrong=True): Counter.go on a" in checked.err
    assert said in checked.err
    assert_no_violation(project, checked.out)
    path = trace_of_older_release(project, monkeypatch, "--by", by)
    replayed = project.run("replay", str(path))
    assert replayed.code == 1
    assert "no_handler_raises is violated in 3 steps, as recorded" in replayed.out
    project.edit("p.py", (handler, "pass"))
    assert "no longer violated" in project.run("replay", str(path)).out


@pytest.mark.parametrize(
    ("judged", "said"),
    [
        (
            "@always(counting)\ndef p(world):\n    return 1 // (3 - world['a'].n) < 9\n",
            "raised Zero",
        ),
        slow_case(
            "@always(counting)\ndef p(world):\n    return world['a'].n < 3 or None\n",
            "returned None",
        ),
        (
            "@reachable(counting)\ndef p(world):\n    return 1 // (3 - world['a'].n) > 9\n",
            "raised Zero",
        ),
        slow_case(
            "@step_always(counting)\ndef p(a, b):\n    return 1 // (3 - b['a'].n) < 9\n",
            "raised Zero",
        ),
        ("p = must_break(always(counting)(lambda w: 1 // (3 - w['a'].n) < 9))\n", "raised Zero"),
    ],
)
def test_a_property_error_is_a_counterexample(project: Project, judged: str, said: str) -> None:
    project.write("p.py", WRONG.format(handler="pass") + judged)
    checked = project.run("check", "p.py")
    assert checked.code == 2
    assert WAY.format(last="■   act go  n: 2 → 3") in checked.out
    assert f"happysim: p.py, counting(): property p {said}" in checked.err
    assert_no_violation(project, checked.out)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("by", "steps"),
    [("bfs", 0), ("bfs", 2), ("uniform", 2), ("simulated", 2), ("swarm", 2)],
)
def test_a_guard_that_raises_is_a_counterexample(
    project: Project, monkeypatch: pytest.MonkeyPatch, by: str, steps: int
) -> None:
    guard = f"self.n < 3 and (not self.wrong or 1 / ({steps} - self.n))"
    project.write("p.py", WRONG.format(handler="pass") + BY_HAND)
    project.edit("p.py", ("self.n < 3", guard), ("+= 1", "+= host.choose([1, 1.0])"))
    checked = project.run("check", "p.py", "--by", by, "--save", "traces")
    assert checked.code == 2
    way, _, reason = checked.out.partition("× error")
    assert reason.startswith(": see below")
    assert "Counter.go on a: its guard raised ZeroDivisionError" in checked.err
    assert (way.count(" ■ ") >= steps, way.count(" ╳ ")) == (True, 1)
    assert by in ("simulated", "swarm") or way.count("act go") == steps + 1
    assert guard in checked.err
    assert_no_violation(project, checked.out)
    path = trace_of_older_release(project, monkeypatch, "--by", by)
    replayed = project.run("replay", str(path))
    assert (replayed.code, "as recorded" in replayed.out) == (1, True), replayed
    project.edit("p.py", (guard, "self.n < 3"))
    assert "no longer violated" in project.run("replay", str(path)).out


def test_an_error_does_not_keep_other_properties_from_being_checked(project: Project) -> None:
    raises = "@always(counting)\ndef p(world):\n    return 1 // (3 - world['a'].n) < 9\n"
    small = "@always(counting)\ndef small(world):\n    return world['a'].n < 4\n"
    tiny = "@always(counting)\ndef tiny(world):\n    return world['a'].n < 2\n"
    project.write("p.py", WRONG.format(handler="pass") + raises + small + tiny)
    checked = project.run("check", "p.py")
    assert checked.code == 1
    assert "1 passed, 1 failed, 0 inconclusive; 1 not checked" in checked.out
    assert "tiny: Broken (in 2 " in checked.out
    assert "p: Error (in 3 " in checked.out


def test_a_goal_that_an_exception_fails_is_not_drawn_as_holding(project: Project) -> None:
    goal = "\n@reachable(counting, wrong=True)\ndef one(world):\n    return world['a'].n == 1\n"
    project.write("p.py", WRONG.format(handler="raise KeyError") + BY_HAND + goal)
    checked = project.run("check", "p.py", "--save", "traces")
    assert checked.code == 1
    assert "Holds" not in checked.out


def test_a_handler_exception_is_shown_beside_a_violation(project: Project) -> None:
    tiny = "@always(counting, wrong=True)\ndef tiny(world):\n    return world['b'].n < 3\n"
    project.write("p.py", WRONG.format(handler="raise KeyError(7)") + tiny)
    checked = project.run("check", "p.py")
    assert checked.code == 1
    assert "1 failed, 0 inconclusive\n" in checked.out
    assert "tiny: Broken (in 3 steps, shortest)\n" in checked.out
    assert WAY.format(last="╳   act go") in checked.out
    assert "× broken: Counter.go on a raised KeyError: 7" in checked.out
    # An expected violation passes, whatever else the run does.
    project.edit("p.py", ("def tiny(", "def large("))
    project.write(
        "q.py", "from p import large\nfrom happysim import must_break\nq = must_break(large)\n"
    )
    checked = project.run("check", "q.py")
    assert (checked.code, "KeyError" in checked.out) == (0, False)


# -- timed runs ------------------------------------------------------------------------------------

IN_TIME = """
from happysim import *

@message
class Add: ...

class Counter(Node):
    n: int = 0

    def on_start(self, host):
        host.set_timer("tick", seconds=1)

    @on.timer("tick")
    def tick(self, host):
        host.send("a", Add())
        host.set_timer("tick", seconds=1)

    @on(Add)
    def add(self, host, sender, request):
        self.n += 1
        if self.n == 3:
            {handler}

def counting():
    return World.of(Counter("a"))

"""
TRUE = "p = always(counting)(lambda world: True)"
RAISES = "lambda *worlds: 1 // (3 - worlds[-1]['a'].n) < 9"
NEVER = RAISES.replace("<", ">")


@pytest.mark.parametrize("by", sized(["swarm"], ["simulated", "swarm"]))
@pytest.mark.parametrize(
    ("handler", "judged", "said"),
    [
        ("host.choose([1, 2]); host.send('a', 1)", TRUE, "is not a message"),
        slow_case("host.send(request, 'a')", TRUE, "the name comes first"),
        slow_case("host.send('a', host.now)", TRUE, "is not a message"),
        slow_case("return 1", TRUE, "returned a int"),
        slow_case("self.m = 1", TRUE, "a.m is not a declared field"),  # which a live run sees later
        slow_case("import time; time.time()", TRUE, "calls time.time()"),
        slow_case("pass", f"p = must_break(always(counting)({RAISES}))", "raised Zero"),
        slow_case("pass", f"p = step_always(counting)({RAISES})", "raised Zero"),
        slow_case("pass", f"p = reachable(counting)({NEVER})", "raised Zero"),
        slow_case("pass", f"p = together(counting, always(counting)({RAISES}))", "raised Zero"),
        slow_case(
            "pass",
            "@monitor(counting)\nclass p:\n"
            "    def __call__(self, world, name): return world['a'].n < 3 or None",
            "returned None",
        ),
    ],
)
def test_a_timed_error_is_a_counterexample_without_needless_faults(
    project: Project, monkeypatch: pytest.MonkeyPatch, handler: str, judged: str, said: str, by: str
) -> None:
    project.write("p.py", IN_TIME.format(handler=handler) + judged)
    checked = project.run("check", "p.py", "--by", by, "--runs", "4", "--save", "traces")
    assert checked.code == 2
    assert said in checked.err
    assert said not in checked.out
    assert_no_violation(project, checked.out)
    # The timer fires and its message arrives, three times.
    assert "Error (in 6 steps" in checked.out
    path = trace_of_older_release(project, monkeypatch, "--by", by, "--runs", "4")
    replayed = project.run("replay", str(path))
    assert replayed.code == (2 if "reachable" in judged else 1)
    assert said in replayed.out + replayed.err


@pytest.mark.parametrize("by", ["bfs", "simulated"])
@pytest.mark.parametrize("wrong", ["7", slow_case("call('a', Add)"), "post('a', Add)"])
def test_a_client_script_error_is_a_counterexample(project: Project, wrong: str, by: str) -> None:
    script = f"def user():\n    yield sleep(0.5)\n    yield {wrong}\n"
    project.write("p.py", IN_TIME.format(handler="pass") + script + TRUE)
    project.edit("p.py", ('Counter("a")', 'Counter("a"), Script("c", user)'))
    checked = project.run("check", "p.py", "--by", by, "--max-depth", "4")
    assert checked.code == 2
    assert ("× error" in checked.out, "script c" in checked.err) == (True, True)


def test_an_error_in_one_of_several_properties_is_not_an_expected_violation(
    project: Project,
) -> None:
    judged = f"p = must_break(together(counting, always(counting)({RAISES})))"
    project.write("p.py", IN_TIME.format(handler="pass") + judged)
    assert project.run("check", "p.py").code == 2


@pytest.mark.slow
@pytest.mark.parametrize(
    ("handler", "code"), [("host.id", 2), ("host.choose([])", 1), ("raise KeyError(7)", 1)]
)
def test_a_timed_run_is_shown(project: Project, handler: str, code: int) -> None:
    project.write("p.py", IN_TIME.format(handler=handler) + TRUE)
    checked = project.run("check", "p.py", "--by", "simulated")
    title = "Broken" if code == 1 else "Error"
    assert (checked.code, f"{title} (in 6 steps" in checked.out) == (code, True), checked.err
