"""The command line: its output, compared with golden files, and its exit codes.

`GOLDEN=write pytest tests/front/test_cli.py` rewrites the golden files; review the diff.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from happysim.front.commands import listing
from happysim.front.reporting import progress
from happysim.trace import minimize
from properties.support.sizes import sized
from tests.support.project import Project
from tests.support.tables import slow_case

GOLDEN = Path(__file__).parent / "golden"

# Properties for the tables of cases below.
HOLDS = "\n@always(counting)\ndef small(world):\n    return world['a'].n < 4\n"
BREAKS = "\n@always(counting)\ndef tiny(world):\n    return world['a'].n < 2 or 'it is 2'\n"


def masked(text: str) -> str:
    """Return a command's output `text` without its timings."""
    return re.sub(r"(?m)(^  .* states?), \d+\.\d s$", r"\1", text)


def agrees_with_golden(name: str, text: str) -> None:
    file = GOLDEN / name
    if os.environ.get("GOLDEN") == "write":
        file.write_text(text, encoding="utf-8")
    remedy = "where the new text is right, GOLDEN=write pytest tests/front/test_cli.py keeps it"
    assert text == file.read_text(encoding="utf-8"), remedy


# -- the first minute ----------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("name", "command", "code"),
    [
        slow_case("check.txt", "check properties --save traces", 1),
        ("list.txt", "list", 0),
        ("replay.txt", "replay {trace}", 1),
        ("show-table.txt", "show --table {trace}", 0),
        ("shrink.txt", "shrink {long}", 0),
    ],
)
def test_the_output_matches_its_golden_file(
    lock: Project, name: str, command: str, code: int
) -> None:
    trace = lock.trace() if "{" in command else Path()
    long = lock.write("traces/lock/by-hand.trace", longer(trace)) if "{long}" in command else trace
    said = lock.run(*command.format(trace=trace, long=long.name and long).split())
    assert (said.code, said.err) == (code, "")
    agrees_with_golden(name, masked(said.out))


def longer(trace: Path) -> str:
    """Return the text of `trace` with an unnecessary step added."""
    extra = "fire lock lease @ ?\n"
    last = "deliver c1 -> store"
    return trace.read_text().replace(last, f"{extra}{last}")


def test_a_saved_trace_is_in_its_golden_file(lock: Project) -> None:
    agrees_with_golden("trace.txt", lock.trace().read_text())


@pytest.mark.slow
def test_a_replay_of_a_fixed_bug_says_what_has_changed_if_asked(lock: Project) -> None:
    trace = lock.trace()
    lock.edit("properties/lock.py", ("not self.fenced or ", ""))
    said = lock.run("replay", str(trace))
    assert said.code == 0
    assert "unfenced is no longer violated on this schedule\n" in said.out
    assert "diverged" not in said.out
    verbose = lock.run("replay", "-v", str(trace))
    assert "replay diverged after `deliver c1 -> store Write(token=1)`: store." in verbose.flat


# -- exit codes ----------------------------------------------------------------------------------

CODES = {
    "all hold": (0, HOLDS, ()),
    "one is broken": (1, HOLDS + BREAKS, ()),
    "a mistake is caught": (0, BREAKS + "caught = must_break(tiny.over(counting, name='a'))\n"
                            "tiny = None\n", ()),
    "a mistake is not caught": (1, HOLDS + "caught = must_break(small)\n", ()),
    "a budget ran out": (3, HOLDS, ("--max-worlds", "2")),
    "all hold without dead messages": (0, HOLDS, ("--reduce", "--by", "dfs")),
    "random runs decide nothing": (3, HOLDS, ("--by", "uniform", "--runs", "3")),
    "broken weighs more than unknown": (1, HOLDS + BREAKS, ("--max-worlds", "3")),
    "a bound is stated, and holds": (0, HOLDS, ("--max-depth", "2")),
    "a scenario raises": (2, "\n@always(lambda: 1 / 0)\ndef p(world):\n    return True\n", ()),
    "broken weighs more than a scenario that raises": (
        1, BREAKS + "\n@always(lambda: 1 / 0)\ndef p(world):\n    return True\n", ()
    ),
    "a handler raises": (1, HOLDS + "\nclass Bad(Counter):\n    def go(self, host):\n"
                         "        raise KeyError(self.n)\n"
                         "bad = small.over(lambda: World.of(Bad('a')))\n", ()),
}  # fmt: skip


@pytest.mark.parametrize(("code", "text", "options"), CODES.values(), ids=CODES)
def test_the_exit_code_says_how_it_went(
    project: Project, code: int, text: str, options: tuple[str, ...]
) -> None:
    project.count("p.py", text)
    assert project.run("check", "p.py", *options).code == code


@pytest.mark.slow
def test_replay_distinguishes_broken_from_fixed_and_witness_from_counterexample(
    project: Project,
) -> None:
    project.count("p.py", BREAKS)
    trace = project.trace("p.py")
    assert project.run("replay", str(trace)).code == 1
    project.count("p.py", BREAKS.replace("< 2", "< 9"))
    mended = project.run("replay", str(trace))
    assert (mended.code, mended.flat) == (
        0,
        f"{trace} tiny no longer violated tiny is no longer violated on this schedule, "
        "though every state is as recorded "
        "the schedule was followed exactly; searched 4 states near it, "
        "then 4 states of the scenario: exhaustive 1 passed, 0 failed, 0 inconclusive",
    )


def test_a_reachable_property_replays_as_reached(project: Project) -> None:
    text = "\n@reachable(counting)\ndef two(world):\n    return world['a'].n == 2\n"
    project.count("p.py", text)
    trace = project.witness("p.py", "two")
    said = project.run("replay", str(trace))
    assert said.code == 0
    assert "two is reached in 2 steps, as recorded" in said.out
    assert "broken" not in said.out
    assert "act go" not in said.out
    for option in ("-v", "--full"):
        assert "act go" in project.run("replay", option, str(trace)).out
    project.count("p.py", text.replace("== 2", "== 5"))
    assert project.run("replay", str(trace)).code == 3


@pytest.mark.slow
def test_a_timed_trace_replays_in_virtual_time(project: Project) -> None:
    """A simulated failure is saved with its times, and its timed replay fails until it is fixed."""
    project.write("ring.py", RING)
    assert project.run("check", "ring.py", "--save", "kept").code == 1
    (trace,) = [each for each in Path("kept").glob("*/*.trace") if " s\n" in each.read_text()]
    said = project.run("replay", "--in-time", str(trace))
    assert said.code == 1
    assert "rings_once is violated in 2 steps, at 2 s\n" in said.out
    assert "broken: it rang twice" in said.out
    late = project.run("replay", "--in-time", str(trace), "--timer", "ring=3")
    assert late.code == 2
    assert "step 1 at 1 s, fire a ring, cannot happen: timer ring has 2 s left" in late.err
    # The timer fires for the third time after the end of the trace.
    project.write("ring.py", RING.replace("< 2", "< 3"))
    assert project.run("replay", "--in-time", str(trace)).code == 1
    project.write("ring.py", RING.replace("< 2", "< 9"))
    mended = project.run("replay", "--in-time", str(trace))
    assert mended.code == 0
    assert "105 simulated runs near it, then 1 run of the scenario: not exhaustive" in mended.flat
    assert mended.flat.endswith(" 1 sampled, no violation")


RING = """
from happysim import Node, World, always, bounded, on, simulated

class Bell(Node):
    rang: int = 0

    def on_start(self, host):
        host.set_timer("ring", 1)

    @on.timer("ring")
    def ring(self, host):
        self.rang += 1
        host.set_timer("ring", 1)

@bounded(by=simulated(until=5))
def one():
    return World.of(Bell("a"))

@always(one)
def rings_once(world):
    return world["a"].rang < 2 or "it rang twice"
"""


@pytest.mark.slow
def test_a_saved_trace_is_realised_within_bounds_or_ruled_out(project: Project) -> None:
    """The exit code is 1 if the trace can happen, 0 if it cannot, and 3 if that is unknown."""
    ring = RING.replace("@bounded(by=simulated(until=5))\n", "")
    project.write("ring.py", ring)
    assert project.run("check", "ring.py", "--save", "kept").code == 1
    (trace,) = Path("kept").glob("*/*.trace")
    assert project.run("replay", "--in-time", str(trace)).code == 2
    made = project.run("realise", str(trace), "--drift", "0.1", "--save", "timed")
    assert made.code == 1
    assert (
        f"{trace}: rings_once is violated in virtual time, at 2 s:\n1 fire a ring\n2 fire"
        in made.out
    )
    assert "replay: happysim replay --in-time timed/ring/rings_once--" in made.out
    (timed,) = Path("timed").glob("*/*.trace")
    assert project.run("replay", "--in-time", str(timed)).code == 1
    late = project.run("realise", str(trace), "--timer", "ring=3:4", "--save", "later")
    assert "replay: happysim replay --in-time --timer ring=3:4 later/ring/" in late.out
    assert project.run("realise", str(trace), "--seconds", "1e-9").code == 3
    project.write("ring.py", ring.replace("< 2", "< 3"))
    mended = project.run("realise", str(trace))
    assert mended.code == 2
    assert "rings_once is no longer violated: this schedule does not violate it" in mended.err


def test_a_timed_run_of_a_scenario_with_a_list_is_saved(project: Project) -> None:
    ring = RING.replace("def one():", "def one(names=()):")
    ring = ring.replace('Bell("a")', "*map(Bell, names)")
    project.write("ring.py", ring.replace("@always(one)", "@always(one, names=['a'])"))
    said = project.run("check", "ring.py", "--save", "kept")
    assert (said.code, said.err) == (1, "")
    for trace in Path("kept").glob("*/*.trace"):
        assert "argument: names = ['a']" in trace.read_text()
        assert project.run("replay", str(trace)).code == 1


def test_a_trace_that_bounds_rule_out_exits_with_0(project: Project) -> None:
    """Three seconds on one clock outlast one second on another, unless the drift is large."""
    two = RING.replace("@bounded(by=simulated(until=5))\n", "")
    two = two.replace('World.of(Bell("a"))', 'World.of(Bell("a"), Bell("b"))')
    project.write("race.py", two.replace("< 2 or", "< world['b'].rang + 3 or"))
    assert project.run("check", "race.py", "--save", "kept").code == 1
    (trace,) = Path("kept").glob("*/*.trace")
    ruled_out = project.run("realise", str(trace), "--drift", "0.1")
    assert ruled_out.code == 0
    assert "cannot happen; these constraints conflict:" in ruled_out.out
    assert project.run("realise", str(trace), "--drift", "0.6").code == 1


OWN_POLICY = """
from dataclasses import replace
from happysim import bfs

class Shallow:
    def explore(self, scenario, properties, bounds, progress=None):
        return bfs().explore(scenario, properties, replace(bounds, max_depth=2), progress)

@bounded(by=Shallow())
def bounded_counting():
    return counting()

@always(bounded_counting)
def small(world):
    return world["a"].n < 2
"""


def test_a_scenario_may_name_a_policy_of_its_own(project: Project) -> None:
    project.count("p.py", OWN_POLICY)
    said = project.run("check", "p.py")
    assert (said.code, said.err) == (0, "")
    assert "within depth 2" in said.out


# -- bad usage -----------------------------------------------------------------------------------

MAGIC = "happysim trace 2"
WRONG = {
    "no such file": ("check nope.py", r"nope\.py: there is no such file or folder; did you"),
    "one colon": ("check p.py:small", r"no such file or folder; write FILE::PROPERTY"),
    "no such property": ("check p.py::tiny", r"p\.py: no property 'tiny' there; it has small$"),
    "a folder's property": ("check .::small", r"name one property of one file: FILE::PROPERTY"),
    "no name": ("check p.py::", r"name one property of one file: FILE::PROPERTY"),
    "no properties": ("check empty.py", r"empty\.py: no properties there; define one with @always"),
    "no folder": ("check", r"no such file or folder; name a file with properties, or put"),
    "no Python": ("check some.txt", r"properties must be in a Python file \(\.py\)"),
    "syntax": ("check syntax.py", r"syntax\.py: cannot be imported: SyntaxError: .*line 2\)"),
    "import": ("check import.py", r"No module named 'nothing_here'; install it, .*\n  at import"),
    "exit": ("check exit.py", r"exit\.py: cannot be imported: SystemExit: 0\n  at exit\.py:1"),
    "not called": ("check bare.py", r"bare\.p: .* write @always\(scenario\)"),
    "property raises": ("check raises.py", r"p raised KeyError: 7; .*\n  at raises\.py:\d+, in p"),
    "no return": ("check none.py", r"none\.py, counting\(\): property p returned None .*`return`"),
    "no world": ("check world.py", r"counting_not\(\) returned a NoneType, not a World; end"),
    "scenario raises": ("check zero.py", r"Error: .*\n  at zero\.py:\d+, in s\n +return 1 / 0"),
    "not a message": ("check send.py", r"B\.go on a, host\.send: .*\n  at send\.py:\d+, in go\n"),
    "wrong command": ("chekc p.py", r"'chekc' is not a command; did you mean `happysim check`"),
    "no command": ("", r"usage: happysim .*\n(.*\n)+ +check +check properties\n"),
    "no count": ("check p.py --max-worlds 0", r"'0' is not a whole number of at least 1"),
    "negative": ("check p.py --max-depth -3", r"'-3' is not a whole number of at least 1"),
    "no number": ("check p.py --runs many", r"'many' is not a whole number of at least 1"),
    "no time": ("check p.py --seconds 0", r"'0' is not a positive number"),
    "no seconds": ("check p.py --seconds soon", r"'soon' is not a positive number"),
    "runs of bfs": ("check p.py --runs 50", r"--runs needs --by delays, guided, pct, "),
    "random runs reduced": ("check p.py --by uniform --reduce",
                            r"--reduce needs --by bfs or dfs; --by uniform takes --seed, "),
    "random runs on disk": ("check p.py --by uniform --disk there",
                            r"--disk needs --by bfs; --by uniform takes --seed, "),
    "a proof in less memory": ("check p.py --by smt --memory fingerprint",
                               r"--memory needs --by bfs or dfs; --by smt takes none of these"),
    "checkpoints of none": ("check p.py --every 3", r"--every needs --checkpoint FILE or"),
    "runs of steps": ("check p.py --by swarm --steps 3",
                      r"--steps needs --by delays, pct or uniform; --by swarm takes --seed"),
    "no trace": ("replay nope.trace", r"nope\.trace: cannot be read as a trace: No such file"),
    "no text": ("show binary.trace", r"binary\.trace: cannot be read as a trace: .* UTF-8"),
    "cut short": ("show cut.trace", r"line 6: the file is truncated: its last line must be"),
    "two pictures": ("show a.trace --table --plot p.png", r"--plot: not allowed with argument --t"),
    "no such timer": ("realise two.trace --timer rign=1:2",
                      r"--timer rign: no node has such a timer; the timers are: none"),
    "timer in time": ("replay two.trace --in-time --timer rign=1", r"--timer rign: no node has"),
    "no drift": ("realise a.trace --drift fast", r"'fast' is not a number of seconds: write"),
    "least above most": ("realise a.trace --latency 3:1", r"'3:1': the minimum is greater"),
    "no time for it": ("realise a.trace --seconds -1", r"'-1' is not a positive number"),
    "timers": ("replay a.trace --timer t=1:2", r"--timer applies only to .*; add --in-time"),
    "no timer": ("replay a.trace --in-time --timer 1:2", r"'1:2': write NAME=MIN:MAX"),
    "no number of a timer": ("replay a.trace --in-time --timer t=1:x", r"'x' is not a number of s"),
    "no latency": ("realise a.trace --latency fast", r"'fast' is not a number of seconds: write"),
    "no bounds": ("realise a.trace --drift 1", r"a\.trace: cannot be read as a trace"),
    "a folder as a trace": ("show .", r"\.: cannot be read as a trace: it is a folder; name one"),
    "not a trace": ("shrink p.py", r"p\.py, line 1: not a trace: it should begin with `happysim"),
    "two traces": ("shrink a.trace b.trace", r"shrink takes one trace"),
}  # fmt: skip


@pytest.mark.parametrize(
    ("command", "said"), [*WRONG.values()][:: sized(3, 1)], ids=[*WRONG][:: sized(3, 1)]
)
def test_bad_usage_is_reported_in_a_line_and_exits_with_2(
    project: Project, command: str, said: str
) -> None:
    project.count("p.py", HOLDS)
    stated = "\n@always(counting)\ndef p(world):\n    "
    project.count("raises.py", f"{stated}return {{}}[7]\n")
    project.count("none.py", f"{stated}world['a'].n < 2\n")
    project.count("bare.py", "\n@always\ndef p(world):\n    return True\n")
    project.count("world.py", "\ndef counting_not(): pass\np = always(counting_not)(len)\n")
    project.count("zero.py", "\ndef s():\n    return 1 / 0\np = always(s)(len)\n".lstrip())
    sends = "class B(Counter):\n    def go(self, host):\n        host.send('b', 1)\n"
    project.count("send.py", f"\n{sends}p = always(lambda: World.of(B('a')))(bool)\n")
    project.write("import.py", "import nothing_here\n")
    project.write("exit.py", "raise SystemExit(0)\n")
    project.write("syntax.py", "x = 1\ndef f(:\n")
    project.write("empty.py", "x = 1\n")
    project.write("some.txt", "")
    two = f"{MAGIC}\nproperty: p:small\nscenario: p:counting\n\nworld ?\n"
    project.write("two.trace", f"{two}act a go @ ? at 1 s\nend\n")
    project.write("cut.trace", f"{two}act a go @")
    Path("binary.trace").write_bytes(bytes(range(128, 256)))
    result = project.run(*command.split())
    assert result.code == 2
    assert re.search(said, result.err), result.err
    assert "Traceback" not in result.err + result.out


def test_one_scenario_that_raises_does_not_hide_the_others(project: Project) -> None:
    project.count("a.py", "\ndef s():\n    return 1 / 0\np = always(s)(len)\n")
    project.count("b.py", HOLDS)
    said = project.run("check", "a.py", "b.py")
    assert re.search(r"small +Holds \(exhaustive\)", said.out)
    assert "1 passed, 0 failed, 0 inconclusive; 1 not checked, see the errors" in said.out
    assert "happysim: a.py, s(): ZeroDivisionError" in said.err


def test_one_file_that_cannot_be_imported_does_not_hide_the_others(project: Project) -> None:
    project.count("properties/p.py", HOLDS)
    project.write("properties/wrong.py", "import happysim\nx = (\n")
    said = project.run("check")
    assert said.code == 2
    assert re.search(r"small +Holds \(exhaustive\)", said.out)
    assert "happysim: properties/wrong.py: cannot be imported: SyntaxError: " in said.err


@pytest.mark.slow
def test_a_liveness_property_is_searched_beside_the_others(project: Project) -> None:
    again = "\n@eventually(counting)\ndef never(world):\n    return False\n"
    project.count("p.py", f"from happysim import eventually\n{HOLDS}{again}")
    for by in ([], ["--by", "bfs"]):
        said = project.run("check", "p.py", *by)
        assert re.search(r"small +Holds \(exhaustive\)", said.out)
        assert said.code == 1
        assert "the goal is never reached; the run can stop here, because no message" in said.flat


def test_the_version_is_printed(project: Project) -> None:
    assert re.fullmatch(r"happysim \d+\.\d+\.\d+(\.dev\d+)?\n", project.run("--version").out)


# -- details of a check --------------------------------------------------------------------------


@pytest.mark.slow
def test_an_expected_violation_is_drawn_only_on_request(lock: Project) -> None:
    target = "properties/lock.py::caught"
    assert "broken: the store took [2, 1]" not in lock.run("check", target).out
    assert "broken: the store took [2, 1]" in lock.run("check", target, "--show").out


def test_a_raising_handler_is_drawn_if_another_violation_was_expected(
    project: Project,
) -> None:
    project.count(
        "p.py",
        f"{HOLDS}\nclass Bad(Counter):\n    def go(self, host):\n        raise KeyError(self.n)\n"
        "caught = must_break(small.over(lambda: World.of(Bad('a'))))\nsmall = None\n",
    )
    said = project.run("check", "p.py")
    assert said.code == 1
    assert re.search(r"another failure comes first .*Bad.go on a raised KeyError: 0", said.flat)
    assert "no_handler_raises: Broken (in 1 step, shortest)" in said.out


def test_an_allowed_unknown_is_not_reported_to_hold(project: Project) -> None:
    loose = "\n@bounded(max_worlds=2, unknown_passes=True)\ndef s():\n    return counting()\n"
    project.count("p.py", f"from happysim import bounded\n{HOLDS}{loose}part = small.over(s)\n")
    said = project.run("check", "p.py")
    assert said.code == 0
    assert "\n1 passed, 0 failed, 1 inconclusive (1 allowed)\n" in said.out


@pytest.mark.slow
def test_a_random_counterexample_is_shrunk_and_shows_its_original_length(lock: Project) -> None:
    said = lock.run("check", "properties/lock.py::unfenced", "--by", "uniform", "--seed", "3")
    found = re.search(r"unfenced: violated in (\d+) steps; shrinking.*: Broken \(in 7 ", said.flat)
    assert found is not None
    assert int(found[1]) > 7


@pytest.mark.slow
def test_a_property_requested_twice_is_checked_once(lock: Project) -> None:
    said = lock.run("check", "properties/lock.py::caught", "properties", "properties/lock.py")
    assert said.out.count("  caught  ") == 1


def test_a_handler_that_raises_is_drawn_once_for_all_its_properties(project: Project) -> None:
    raises = "class Bad(Counter):\n    def go(self, host):\n        raise KeyError(self.n)\n"
    stated = "@always(bad)\ndef {0}(world):\n    return True\n"
    project.count("p.py", f"{raises}def bad():\n    return World.of(Bad('a'))\n"
                  + stated.format("p") + stated.format("q"))  # fmt: skip
    said = project.run("check", "p.py", "--save", "traces")
    assert len(re.findall(r"(?m)^  [pq] +Broken .*\n.*Bad\.go on a raised KeyError", said.out)) == 2
    assert said.out.count("broken: Bad.go on a raised KeyError: 0 (p.py, line ") == 1
    assert said.out.count("saved: traces/p/no_handler_raises--") == 1


def test_a_fault_that_cannot_happen_gets_a_note(project: Project) -> None:
    scenario = "lambda: World.of(Counter('a'), faults=Faults(drops=1))"
    project.count("p.py", f"from happysim import Faults\np = always({scenario})(bool)\n")
    said = project.run("check", "p.py")
    assert (said.code, "drops" in said.out) == (0, False)
    assert said.flat.endswith("; 1 with a note, which -v shows")
    said = project.run("check", "p.py", "-v")
    assert re.search(r"Holds \(exhaustive\).* note: .*drops", said.flat)


def test_a_name_with_brackets_is_printed_as_it_is(project: Project) -> None:
    project.count("p.py", BREAKS.replace("it is 2", "[red]it[/red] is [2]"))
    assert "[red]it[/red] is [2]" in project.run("check", "p.py").out.splitlines()[-3]


def test_a_long_reason_is_cut_in_the_table_and_whole_in_the_diagram(
    project: Project,
) -> None:
    project.count("p.py", BREAKS.replace("it is 2", "it is 2\\nand more"))
    picture, _, table = project.run("check", "p.py").out.partition("replay: ")
    assert "it is 2" in table
    assert "and more" not in table
    assert "and more" in picture


def test_a_trace_that_was_edited_is_not_overwritten(lock: Project) -> None:
    trace = lock.trace()
    edited = trace.read_text().replace("store took", "shop took")
    trace.write_text(edited)
    said = lock.run("check", "properties/lock.py::unfenced", "--save", "traces")
    assert said.code == 1
    assert f"not saved: {trace} was edited after it was saved" in said.out
    assert trace.read_text() == edited


# -- show and shrink -----------------------------------------------------------------------------


def test_show_reports_a_trace_that_no_longer_fails(project: Project) -> None:
    project.count("p.py", BREAKS)
    trace = project.trace("p.py")
    project.count("p.py", BREAKS.replace("< 2", "< 9"))
    said = project.run("show", str(trace))
    assert said.code == 0
    assert "tiny is no longer violated on this schedule" in said.out
    assert "Broken" not in said.out


@pytest.mark.parametrize("folder", ["traces/lock", slow_case("kept"), slow_case(".")])
def test_shrink_leaves_the_old_trace_and_writes_beside_it(lock: Project, folder: str) -> None:
    text = longer(lock.trace())
    (lock.root / "traces").rename(lock.root / "old")
    long = lock.write(f"{folder}/long.trace", text)
    before = lock.files()
    said = lock.run("shrink", str(long.relative_to(lock.root)))
    made = lock.files().keys() - before.keys()
    assert "8 steps before, 7 now" in said.out
    assert {name: lock.files()[name] for name in before} == before
    (new,) = made
    beside = "traces" if folder == "traces/lock" else folder
    assert Path(new).parent == Path(beside, "lock")


def test_shrink_of_a_passing_trace_says_that_there_is_nothing_to_do(project: Project) -> None:
    project.count("p.py", BREAKS)
    trace = project.trace("p.py")
    project.count("p.py", BREAKS.replace("< 2", "< 9"))
    before = project.files()
    said = project.run("shrink", str(trace))
    assert (said.code, project.files()) == (2, before)
    assert "tiny is no longer violated on this schedule" in said.out
    assert "there is nothing to shrink" in said.out


# -- being interrupted ---------------------------------------------------------------------------

MANY = """
def wide():
    return World.of(*[Counter(f"a{i}") for i in range(6)])

@always(wide)
def later(world):
    return True

@always(wide)
def soon(world):
    return world["a0"].n < 1

@always(counting)
def never_judged(world):
    return True
"""


def interrupted(*_: Any, **__: Any) -> None:
    raise KeyboardInterrupt


def test_ctrl_c_ends_a_check_with_its_partial_results(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    # 4 ** 6 states; the search reports progress every 512.
    monkeypatch.setattr(progress.Progress, "__call__", interrupted)
    project.count("p.py", MANY)
    said = project.run("check", "p.py")
    assert said.code == 1  # a violation outranks an unknown verdict
    assert re.search(r"later Unknown .* interrupted after [\d,]+ states?; if the", said.flat)
    assert re.search(r"soon +Broken \(in 1 step, shortest\)", said.out)
    assert "never_judged" not in said.out
    assert "interrupted, the rest was not checked" in said.out
    assert project.run("check", "p.py::later").code == 3


def test_ctrl_c_ends_a_whole_timed_check_and_not_one_scenario(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(progress.Progress, "__call__", interrupted)
    project.count("p.py", MANY)
    properties = ("p.py::later", "p.py::never_judged")
    said = project.run("check", *properties, "--by", "swarm", "--until", "1", "--workers", "1")
    assert said.code == 3
    assert re.search(r"later +Unknown .*\n +no violation in 1 simulated run; interrupted", said.out)
    assert "never_judged" not in said.out
    assert "interrupted, the rest was not checked" in said.out


def test_ctrl_c_while_shrinking_keeps_the_smallest_so_far(
    lock: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    long = lock.write("long.trace", longer(lock.trace()))

    def shrink(verdict: Any, progress: Any, **_: Any) -> None:
        progress(verdict.schedule[:6] + verdict.schedule[7:])
        raise KeyboardInterrupt

    monkeypatch.setattr(minimize, "shrink", shrink)
    said = lock.run("shrink", long.name)
    assert said.code == 0
    assert "interrupted; this is the shortest counterexample so far" in said.out
    assert "8 steps before, 7 now; saved: lock/" in said.out


@pytest.mark.slow
def test_ctrl_c_while_shrinking_in_a_check_loses_no_counterexample(
    lock: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(minimize, "shrink", interrupted)
    said = lock.run("check", "properties/lock.py", "--save", "kept")
    assert said.code == 1
    assert "interrupted; this is the shortest counterexample so far" in said.out
    assert "saved: kept/lock/" in said.out


def test_ctrl_c_anywhere_else_exits_with_3_and_no_traceback(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(listing, "collect_properties", interrupted)
    assert project.run("list", ".") == (3, "", "happysim: interrupted\n")


ENDLESS = """
import sys

class Endless(Counter):
    @action
    def go(self, host):
        self.n += 1

@always(lambda: World.of(Endless("a"), Endless("b")))
def p(world):
    if world["a"].n == 1:
        print("searching", file=sys.stderr, flush=True)
    return True
"""


@pytest.mark.slow
def test_a_signal_ends_a_real_search_and_its_reader_may_leave_early(project: Project) -> None:
    project.count("p.py", ENDLESS)
    command = [sys.executable, "-m", "happysim", "check", "p.py"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as search:
        assert search.stdout is not None
        assert search.stderr is not None
        search.stdout.close()  # as `head` does when it has enough
        assert search.stderr.readline() == b"searching\n"
        search.send_signal(signal.SIGINT)
        said = search.stderr.read()
    # The property may be evaluated again before the signal arrives.
    assert (search.returncode, said.replace(b"searching\n", b"")) == (3, b"")


@pytest.mark.slow
def test_an_ascii_terminal_gets_only_ascii(lock: Project) -> None:
    command = [sys.executable, "-m", "happysim", "replay", str(lock.trace())]
    environment = {**os.environ, "PYTHONIOENCODING": "ascii"}
    finished = subprocess.run(command, env=environment, capture_output=True, check=False)
    assert (finished.returncode, finished.stderr) == (1, b"")
    assert b"token: 0 -> 1" in finished.stdout
    assert finished.stdout.isascii()


def test_a_scenario_that_exits_does_not_pass(project: Project) -> None:
    text = "import sys\nfrom happysim import always\n"
    text += "fine = always(lambda: sys.exit(0))(lambda w: True)\n"
    project.write("leaves.py", text)
    said = project.run("check", "leaves.py")
    assert said.code == 2
    assert "calls sys.exit()" in said.err


@pytest.mark.parametrize("by", [(), slow_case(("--by", "bfs"))])
def test_one_worker_fits_a_policy_without_workers(project: Project, by: tuple[str, ...]) -> None:
    source = "from happysim import bfs\nfine = always(bounded(by=bfs())(counting))(lambda w: True)"
    project.count("p.py", source)
    assert project.run("check", "p.py", *by, "--workers", "1").code == 0
    assert "--workers needs --by" in project.run("check", "p.py", *by, "--workers", "2").err


@pytest.mark.slow
def test_a_misspelled_scenario_of_a_suite_gets_the_members_of_its_invariant(
    project: Project,
) -> None:
    project.write("p.py", "from happysim import suites\nmine = suites.paxos()\n")
    said = project.run("check", "p.py::mine.never_stuck[transient]")
    assert said.code == 2
    assert "it has mine.never_stuck[" in said.err
