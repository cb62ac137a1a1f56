"""What `happysim check` says of a failure, and how it treats shrinking."""

import pickle
import time
from dataclasses import replace

import pytest

from happysim import Node, World, action, always, check, explore, shrink
from happysim.front.reporting import progress, search_listener
from happysim.front.reporting.reporter import with_notes
from happysim.front.reporting.rows import Row
from happysim.front.reporting.totals import Outcome
from happysim.model.note import unexplored, vacuous
from happysim.sandbox.watchdog import Watchdog, suspended_watchdog
from happysim.search.shrinking import delta_debugger, shortest
from happysim.search.shrinking.deadline import Deadline
from happysim.trace import minimize
from tests.front.commands.test_check_early_output import AFTER, ENDLESS
from tests.front.test_cli import BREAKS, HOLDS, interrupted
from tests.support.tables import slow_case

AT_RANDOM = "check", "properties/lock.py::unfenced", "--by", "uniform", "--seed", "3"


def test_a_failure_names_its_line_and_prints_a_command_that_replays_it(project):
    text = project.count("p.py", HOLDS + BREAKS + "again = tiny.over(counting)\n").read_text()
    said = project.run("check", "p.py")
    line = text.splitlines().index("def tiny(world):")
    assert f"property: p.py:{line}\n" in said.out
    assert f"    p.py:{line + 3}: " in said.out
    command = next(each for each in said.out.splitlines() if each.startswith("replay: "))
    assert project.run(*command.split()[2:]).code == 1
    assert said.out.endswith("\n1 passed, 2 failed, 0 inconclusive\n")


def test_a_vacuous_property_does_not_taint_its_neighbor(project):
    vacuous = "from happysim.invariants import mutual_exclusion\n"
    vacuous += "alone = mutual_exclusion(counting, holds=lambda node: node.n > 9)\n"
    project.count("p.py", HOLDS + vacuous)
    said = project.run("check", "p.py")
    assert said.code == 3
    assert said.out.count("doubt: ") == 1
    assert said.out.endswith("\n1 passed, 0 failed, 1 inconclusive\n")


def test_a_counterexample_is_announced_before_it_is_shrunk(lock, monkeypatch, capsys):
    seen = []
    monkeypatch.setattr(
        minimize, "shrink", lambda verdict, **_: seen.append(capsys.readouterr().out) or verdict
    )
    lock.run(*AT_RANDOM)
    assert "unfenced: violated in " in seen[0]


@pytest.mark.parametrize("patience", [0.0, 600.0], ids=["slow search", "only slow shrinking"])
def test_the_message_and_the_trace_are_shown_once_before_a_long_shrink(
    project, monkeypatch, capsys, patience
):
    seen = []

    def shrink(verdict, **_):
        monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
        Deadline().has_passed()
        Deadline().has_passed()
        seen.append(capsys.readouterr().out)
        seen.append((project.root / seen[0].split()[-1]).exists())
        return verdict

    monkeypatch.setattr(search_listener, "PATIENCE", patience)
    monkeypatch.setattr(minimize, "shrink", shrink)
    project.count("p.py", BREAKS)
    project.run("check", "p.py", "--by", "uniform", "--workers", "1")
    early, has_trace = seen
    assert early.count("violated in") == early.count("it is 2") == 1
    assert has_trace


@pytest.mark.slow
def test_shrinking_shows_progress(lock, monkeypatch):
    monkeypatch.setattr(progress, "_FIRST_SECONDS", 0.0)
    assert "shrinking unfenced: 7 steps so far, " in lock.run(*AT_RANDOM, "-v").err


@pytest.mark.slow
def test_ctrl_c_in_the_search_for_a_shorter_run_ends_shrinking_and_the_check(lock, monkeypatch):
    monkeypatch.setattr(
        shortest, "explore", lambda *a, **how: explore(*a, **how).stopped_by("interrupt")
    )
    lock.count("properties/later.py", HOLDS)
    said = lock.run(*AT_RANDOM[:2], "properties/later.py", *AT_RANDOM[2:])
    assert "interrupted; this is the shortest counterexample so far" in said.out
    assert "small" not in said.out
    assert (said.code, said.out.count("saved: ")) == (1, 1)


def test_ctrl_c_while_shrinking_ends_the_search_that_still_runs(project, monkeypatch):
    monkeypatch.setattr(search_listener, "PATIENCE", 0.0)
    monkeypatch.setattr(minimize, "shrink", interrupted)
    project.write("p.py", ENDLESS + AFTER.replace("other", "endless").replace("'c'", "'a'"))
    said = project.run("check", "p.py", "--max-worlds", "50000")
    assert "interrupted after" in said.out
    assert (said.code, said.out.count("saved: ")) == (1, 1)


@pytest.mark.slow
def test_the_budget_of_a_search_does_not_interrupt_the_shrinking_inside_it():
    with Watchdog(0.01, None) as outer, suspended_watchdog(), Watchdog(0.01, None) as inner:
        assert inner._timer is not None
        inner.deadline, outer._patience = None, 0
        time.sleep(0.3)
    assert outer.ended is None


class Counter(Node):
    n: int = 0

    @action
    def count(self, host):
        self.n += 1


@pytest.mark.parametrize("steps", [100, slow_case(400)])
def test_a_shortest_run_is_shrunk_in_linear_time(monkeypatch, steps):
    found = check(always(World.of(Counter("c")))(lambda world: world["c"].n < steps))
    replayed, follow = [], delta_debugger.follow_under

    def counting(rules, world, schedule, *rest, **how):
        replayed.extend(schedule)
        return follow(rules, world, schedule, *rest, **how)

    monkeypatch.setattr(delta_debugger, "follow_under", counting)
    best = shrink(found)
    assert (best.shortest, best.minimal, len(best.schedule)) == (True, True, steps)
    assert len(replayed) <= 2 * steps


def test_a_note_is_still_text_and_survives_pickling():
    note = pickle.loads(pickle.dumps(vacuous("p is vacuous: no leader", "no leader", "p")))
    assert (note, note.kind.value, note.brief) == (
        "p is vacuous: no leader",
        "vacuous",
        "no leader",
    )
    assert (note.concerns("p"), note.concerns("q")) == (True, False)


def test_ctrl_c_while_a_scenario_is_built_keeps_the_earlier_verdicts(project):
    slow = "def slow():\n    raise KeyboardInterrupt\nlater = small.over(slow)\n"
    project.count("p.py", HOLDS + slow)
    said = project.run("check", "p.py")
    assert said.code == 3
    assert said.flat.endswith(
        "1 passed, 0 failed, 0 inconclusive; interrupted, the rest was not checked"
    )


def test_a_property_that_is_only_part_of_an_expression_is_not_checked(project):
    parts = "scenario = always(counting)(lambda world: False).scenario\n"
    parts += "text = repr(always(counting)(lambda world: False))\n"
    project.count("p.py", HOLDS + parts)
    assert project.run("check", "p.py").flat.endswith("1 passed, 0 failed, 0 inconclusive")


@pytest.mark.parametrize("decorator", ["eventually", "eventually_always", "recovers"])
def test_a_decorator_without_a_scenario_is_an_error_beside_other_properties(project, decorator):
    bare = f"from happysim import {decorator}\n@{decorator}\ndef lost(world):\n    return False\n"
    project.count("p.py", HOLDS + bare)
    said = project.run("check", "p.py")
    assert (said.code, "p.lost: a property needs a scenario" in said.err) == (2, True)


def test_the_summary_of_a_long_reason_does_not_end_at_a_colon(project):
    project.count(
        "p.py",
        """
@always(counting)
def listed(world):
    return world["a"].n < 1 or "these are wrong:\\n  a"
""",
    )
    out = project.run("check", "p.py::listed").out
    assert ": these are wrong\n" in out.partition("replay:")[2]
    assert "these are wrong: a" in next(project.root.rglob("*.trace")).read_text()


def test_the_totals_count_the_passes_with_a_caveat():
    plain = Row("p.py", "p", Outcome.PASSED, "Holds")
    noted = replace(plain, own=(unexplored("no drops"),))
    assert with_notes([plain, noted], is_verbose=True) == "1 with a note"
    assert with_notes([plain, noted], is_verbose=False) == "1 with a note, which -v shows"
