"""Two checks of a property are two failures, and one check is one, whatever its values."""

import enum
import json
import pickle
import runpy
import sys
from contextlib import nullcontext
from dataclasses import replace
from itertools import count
from types import SimpleNamespace

import pytest

import happysim
from happysim import Node, World, action, always, bfs, check, monitor, no_deadlock, together
from happysim.search.checkpoint.findings import findings_as_data, restore_findings
from happysim.search.property_checker import Finding
from happysim.spec.failure_kinds import kind_of_verdict
from happysim.spec.identity.failed_check import check_in
from happysim.trace.file.record import trace_of
from happysim.trace.saved_failure import is_saved_failure


class Store(Node):
    lost: tuple = ()
    twice: tuple = ()
    role: str = ""
    error: str = ""

    def on_start(self, host):
        self.role = "leader" if len(self.lost + self.twice) == 1 else "follower"
        if self.lost:
            self.error = f"{self.lost[0]} was lost"
        elif self.twice:
            self.error = f"{self.twice[0]} came twice"

    def problems(self):
        return [f"no {key}" for key in self.lost] + [f"two {key}" for key in self.twice]


def store(**fields):
    return World.of(Store("s", **fields))


def two_returns(world):
    if world["s"].lost:
        return False
    return not world["s"].twice


def conjunction(world):
    node = world["s"]
    return not node.lost and not node.twice


def assertions(world):
    assert not world["s"].lost, world["s"].role
    assert len([key for key in world["s"].twice if key]) == 0, world["s"].role


def same_words(world):
    with nullcontext():
        if world["s"].lost:
            return f"{world['s'].lost[0]} is wrong"
        return f"{world['s'].twice[0]} is wrong"


def flag(world):
    is_fine = True
    if world["s"].lost:
        is_fine = False
    is_fine &= not world["s"].twice
    return is_fine


def is_empty(keys):
    if len(keys) > 1:
        return is_empty(keys[1:])
    return not keys


def recursion(world):
    assert is_empty(world["s"].lost)
    assert is_empty(world["s"].twice)


def is_write(command):
    return command == "set x"


def unrelated_helper(world):
    if world["s"].lost:
        return len([key for key in world["s"].lost if is_write(key)]) > 5
    return False


def attributes(world):
    for name in ("lost", "twice"):
        for command in ("set x", "del y"):
            if command in getattr(world["s"], name):
                return f"{name} has {command}"
    return True


def table_of_limits(world):
    for name, limit in LIMITS.items():
        assert len(getattr(world["s"], name)) <= limit, f"{name}: {limit}"


def table_with_one_message(world):
    for rule in RULES:
        if not rule(world["s"]):
            return "a rule is violated"
    return True


LIMITS = {"lost": 0, "twice": 0}
RULES = [lambda node: not node.lost, lambda node: not node.twice]
WAYS = [
    two_returns,
    conjunction,
    assertions,
    same_words,
    flag,
    recursion,
    unrelated_helper,
    attributes,
    table_of_limits,
    lambda world: len(world["s"].lost) <= 0 <= -len(world["s"].twice),
    lambda world: all(rule(world["s"]) for rule in RULES),
    lambda world: all(
        not node.is_up or (not node.lost and not node.twice) for node in world.nodes()
    ),
    table_with_one_message,
    lambda world: f"the store says: {world['s'].error}",
    lambda world: "problems:\n" + "\n".join(world["s"].problems()),
]
VALUES = ("set x",), ("del y", "incr z")


def assert_two_kinds(make):
    kinds = []
    for bug in "lost", "twice":
        props = [make(**{bug: value}) for value in VALUES]
        kinds.append({check_in(prop.judge(prop.scenario.worlds[""])).kind for prop in props})
    assert [*map(len, kinds)] == [1, 1]
    assert kinds[0] != kinds[1]


@pytest.mark.parametrize("function", WAYS)
def test_each_check_is_one_kind(function):
    assert_two_kinds(lambda **fields: always(store, **fields)(function))


def test_a_built_in_property_passes_on_the_check():
    assert_two_kinds(lambda **fields: together(store, always(store)(flag), **fields))
    assert_two_kinds(lambda **fields: no_deadlock(store, done=flag, **fields))


def test_a_monitor_is_not_changed_by_the_second_call():
    class Watcher:
        calls = 0

        def __call__(self, world, name):
            self.calls += 1
            return two_returns(world)

    prop = monitor(store)(Watcher)
    watcher = Watcher()
    reasons = [prop.ask(watcher, store(**{bug: (1,)}), "s") for bug in ("lost", "twice")]
    assert check_in(reasons[0]).kind != check_in(reasons[1]).kind
    assert watcher.calls == 2


def failed_check(function, **fields):
    return check_in(always(store)(function).judge(store(**fields)))


def test_saved_digests_are_the_same_on_every_python():
    found = [failed_check(function, twice=VALUES[0]).digests for function in WAYS]
    assert " ".join(map("-".join, found)) == (
        "9b35 e0a7 ac05 aea5-47d8 f6b1 c704-74c2-1338 98fc 8817-ef54-b237 c68f-ef54 d1f3 "
        "2777-cf5a 888e 2777-b646-040f aea5-2367-5848 6637-ebbe-d2a2"
    )


def test_the_rewriting_of_assertions_changes_nothing():
    plain = runpy.run_path(__file__)
    for function in assertions, recursion:
        expected = failed_check(plain[function.__name__], twice=(1,))
        assert failed_check(function, twice=(1,)) == expected is not None


def test_another_tracer_changes_nothing_and_stays_installed():
    def tracer(*_):
        return tracer

    before = sys.gettrace()
    sys.settrace(tracer)
    try:
        traced = failed_check(flag, lost=(1,))
        assert sys.gettrace() is tracer
    finally:
        sys.settrace(before)
    assert traced == failed_check(flag, lost=(1,)) is not None


def test_a_message_from_an_enum_keeps_its_value():
    problem = enum.Enum("Problem", {"LOST": "it is lost"}, type=str)
    assert always(store)(lambda world: problem.LOST).judge(store()) == "it is lost"


def test_a_worker_can_send_the_check():
    reason = always(store)(flag).judge(store(lost=(1,)))
    assert check_in(pickle.loads(pickle.dumps(reason))) == check_in(reason) is not None


class Loser(Store):
    @action(when=lambda self: len(self.lost) < 9)
    def lose(self, host):
        self.lost += (1,)


def loser():
    return World.of(Loser("s"))


@pytest.mark.slow
@pytest.mark.parametrize(
    "name", ["bfs", "dfs", "uniform", "pct", "delays", "guided", "state_sets", "smt", "simulated"]
)
def test_each_strategy_and_its_shrinker_report_the_check(name):
    strategy = getattr(happysim, name, None) or getattr(happysim.proofs, name)
    verdict = check(always(loser)(flag), by=strategy())
    expected = failed_check(flag, lost=(1,)).kind
    assert kind_of_verdict(verdict) == kind_of_verdict(happysim.shrink(verdict)) == expected


def test_a_checkpoint_keeps_the_check():
    prop = always(store)(flag)
    findings = {prop: Finding(0, prop.judge(store(lost=(1,))))}
    restored = {}
    checker = SimpleNamespace(
        properties=[prop], tables=None, findings=findings, cut_off={}, reopen=restored.update
    )
    restore_findings(checker, json.loads(json.dumps(findings_as_data(checker, 1))))
    assert check_in(restored[prop].reason) == failed_check(flag, lost=(1,)) is not None


LOST = "    if len(node.lost) > 0:\n        return False\n"
TWICE = "    if len(node.twice) > 0:\n        return False\n"
SOURCE = f"def intact(world):\n    node = world['s']\n{LOST}{TWICE}    return True\n"
EDITS = {
    "moved": ("def", "\n\n# A comment.\ndef"),
    "formatted": ("len(node.lost) > 0", "(\n len(node.lost,)\n >0)"),
    "renamed": ("node", "replica"),
    "reordered": (LOST + TWICE, TWICE + LOST),
    "new variable": ("if len(node.lost)", "size = len(node.lost)\n    if size"),
    "new check": (LOST, f"    if not node.role:\n        return False\n{LOST}"),
    "helper": ("intact(world):", "intact(world):\n    return helper(world)\ndef helper(world):"),
}


@pytest.fixture
def violated(tmp_path):
    paths = (tmp_path / f"rules{number}.py" for number in count())

    def verdict(source, **fields):
        path = next(paths)
        path.write_text(source)
        names = {"__name__": __name__}
        exec(compile(source, path, "exec"), names)
        return check(always(store, **fields)(names["intact"]), by=bfs())

    return verdict


def is_saved(trace, verdict):
    return is_saved_failure(trace, verdict.of, verdict.reason, as_recorded=False)


@pytest.mark.slow
def test_a_trace_knows_its_check_after_a_harmless_edit(violated):
    trace = trace_of(violated(SOURCE, lost=(1,)))
    for name, edit in EDITS.items():
        assert is_saved(trace, violated(SOURCE.replace(*edit), lost=(2, 3))), name
        assert not is_saved(trace, violated(SOURCE.replace(*edit), twice=(1,))), name


@pytest.mark.slow
def test_a_reworded_message_is_the_same_check(violated):
    trace = trace_of(violated(SOURCE.replace("False", "'it is bad'"), lost=(1,)))
    reworded = SOURCE.replace("False", "f'{node.name} went wrong'")
    assert is_saved(trace, violated(reworded, lost=(2,)))
    assert not is_saved(trace, violated(reworded, twice=(1,)))


@pytest.mark.slow
def test_known_limit_the_text_decides_for_an_old_trace_and_a_rewritten_check(violated):
    trace = trace_of(violated(SOURCE, lost=(1,)))
    for fields in {"lost": (2,)}, {"twice": (1,)}:
        assert is_saved(replace(trace, setup={}), violated(SOURCE, **fields))
        assert is_saved(trace, violated(SOURCE.replace("> 0", ">= 1"), **fields))
