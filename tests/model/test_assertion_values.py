"""The text of a failed assertion has only values that it had then, and writing it never raises."""

from __future__ import annotations

import asyncio
import warnings
from contextlib import ExitStack, suppress
from dataclasses import dataclass

import pytest

from happysim import Node, World, always, check, explore, program
from happysim.model.assertions import text as assertion_text
from happysim.model.assertions.text import exception_text
from happysim.model.assertions.values import ValueWriter
from happysim.spec.assertions.explanation import explain

# While a test runs, `conftest.py` tolerates nothing.
TOLERATED_FOR_USERS = assertion_text._TOLERATED

SOURCE = """
def changed_by_finally():
    held = ["x"]
    try:
        assert not held
    finally:
        held.clear()

def bound_by_finally():
    depth = 1
    try:
        assert depth == 0
    finally:
        depth = 99

def changed_by_with():
    held, wanted = ["x"], 0
    with ExitStack() as stack:
        stack.callback(held.append, "y")
        assert len(held) == wanted

def check(held):
    assert not held

def changed_by_caller():
    held = ["x"]
    try:
        check(held)
    except AssertionError:
        held.append("y")
        raise

def changed_by_condition():
    stack, wanted = [2], 1
    assert stack.pop() == wanted

def changed_by_message():
    held = ["x", "y"]
    assert not held, held.pop()

def rebound_by_call():
    count = 0
    def bump():
        nonlocal count
        count += 1
        return 5
    assert count == bump()

def after_cleanup():
    held = ["x"]
    with suppress(KeyError):
        held.append("y")
    assert not held

def two_on_a_line():
    a, b = 0, 1
    assert a == 0; a = 1; assert b == 0

def frozen_argument():
    ballot = Ballot(1)
    assert ballot.is_final()

def huge():
    a = 10 ** 5000
    assert a == 0

def huge_message():
    assert False, 10 ** 5000

def unbound_proxy():
    proxy = Proxy()
    assert proxy is None

def compared(counter):
    assert [counter] == [1]

def cleared_by_message():
    held = ["x"]
    assert not held, held.insert(0, "y")

def read_by_message():
    held = ["x"]
    assert not held, "has " + ", ".join(sorted(held))

def beside_other_handlers():
    held = ["x"]
    try:
        assert not held
    except (KeyError, asyncio.CancelledError):
        held.append("y")

def beside_a_wider_handler():
    held = ["x"]
    try:
        assert not held
    except KeyError:
        pass
    except (OSError, Exception):
        held.append("y")
        raise

def beside_a_rebound_handler():
    held, KeyError = ["x"], Exception
    try:
        assert not held
    except KeyError:
        held, KeyError = ["y"], OSError
        raise

def raised_later():
    held = ["x"]
    try:
        assert not held
    except AssertionError as error:
        failure = error
    held.append("y")
    raise failure

def unpacked_iterator():
    parts = [iter([1, 2])]
    assert sum(*parts) == 9

def like_an_address():
    place = "block at 0xff"
    assert place == "block at 0x00"

def with_an_address():
    assert False, f"no {object()}"

def counted():
    counts = []
    def count():
        counts.append(1)
        return len(counts)
    wanted = 0
    assert count() == wanted

def formatted():
    held = ["x"]
    assert held == [
        f"{held[0]}!",
    ]

def looked_up(value):
    assert value["key"] == 0

def read(value):
    assert value.number == 0

def written(value):
    assert str(value) == ""

async def leaves(held):
    assert not held

async def grows(held):
    held.append("y")

async def changed_by_other_task():
    held = ["x"]
    first = asyncio.create_task(leaves(held))
    await asyncio.create_task(grows(held))
    await first

async def changed_in_the_same_turn():
    held, event = ["x"], asyncio.Event()
    async def wakes():
        event.set()
        await asyncio.sleep(0)
        held.append("y")
    task = asyncio.create_task(wakes())
    await event.wait()
    assert not held

async def after_all_tasks():
    held = ["x"]
    await asyncio.gather(grows(held), grows(held))
    assert not held
"""


@dataclass(frozen=True)
class Ballot:
    number: int

    def is_final(self):
        return False


class Proxy:
    @property
    def __class__(self):
        raise RuntimeError("outside of a request")


class Counter:
    comparisons = 0
    __hash__ = None

    def __eq__(self, other):
        self.comparisons += 1
        return False


@pytest.fixture
def functions(tmp_path):
    """Return the functions of `SOURCE`, whose assertions pytest has not rewritten."""
    path = tmp_path / "handlers.py"
    path.write_text(SOURCE)
    names = {each.__name__: each for each in (asyncio, ExitStack, suppress, Ballot, Proxy)}
    exec(compile(SOURCE, str(path), "exec"), names)
    return names


def _error_of(function, *arguments):
    with pytest.raises(AssertionError) as caught:
        function(*arguments)
    return caught.value


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("changed_by_finally", "assert not held"),
        ("bound_by_finally", "assert depth == 0"),
        ("changed_by_with", "assert len(held) == wanted, where wanted = 0"),
        ("changed_by_caller", "assert not held"),
        ("changed_by_condition", "assert stack.pop() == wanted, where wanted = 1"),
        ("changed_by_message", "y: assert not held"),
        ("rebound_by_call", "assert count == bump()"),
        ("after_cleanup", "assert not held, where held = ['x', 'y']"),
        ("two_on_a_line", "assert b == 0, where b = 1"),
        ("frozen_argument", "assert ballot.is_final(), where ballot = Ballot(number=1)"),
        ("cleared_by_message", "None: assert not held"),
        ("read_by_message", "has x: assert not held, where held = ['x']"),
        ("beside_other_handlers", "assert not held, where held = ['x']"),
        ("beside_a_wider_handler", "assert not held"),
        ("beside_a_rebound_handler", "assert not held"),
        ("raised_later", "assert not held"),
        ("unpacked_iterator", "assert sum(*parts) == 9"),
    ],
)
def test_a_value_is_shown_only_if_it_cannot_have_changed(functions, name, expected):
    assert exception_text(_error_of(functions[name])) == f"AssertionError: {expected}"


def test_a_property_shows_no_value_that_its_cleanup_has_changed(functions):
    assert explain(_error_of(functions["bound_by_finally"])) == "assert depth == 0"


@pytest.mark.parametrize(
    ("name", "expected"),
    [
        ("changed_by_other_task", "assert not held ("),
        ("changed_in_the_same_turn", "assert not held ("),
        ("after_all_tasks", "assert not held, where held = ['x', 'y', 'y'] ("),
    ],
)
def test_a_program_shows_no_value_that_another_task_has_changed(functions, name, expected):
    prop = always(lambda: World.of(program("p", functions[name])))(bool)
    reasons = [
        each.reason for each in explore(prop.scenario, prop).verdicts.values() if each.broken
    ]
    assert expected in reasons[0]


@pytest.mark.parametrize("write", [exception_text, explain])
@pytest.mark.parametrize(
    ("name", "statement"),
    [("huge", "a == 0"), ("huge_message", "False"), ("unbound_proxy", "proxy is None")],
)
def test_a_value_that_cannot_be_written_does_not_hide_the_failure(
    functions, monkeypatch, write, name, statement
):
    monkeypatch.setattr(assertion_text, "_TOLERATED", TOLERATED_FOR_USERS)
    assert f"assert {statement}" in write(_error_of(functions[name]))


@pytest.mark.parametrize("write", [exception_text, explain])
def test_our_own_tests_see_a_bug_in_the_code_that_writes_values(functions, monkeypatch, write):
    def deprecated(*arguments):
        warnings.warn("it will be removed", DeprecationWarning, stacklevel=1)

    monkeypatch.setattr(ValueWriter, "shown", deprecated)
    with pytest.raises(DeprecationWarning):
        write(_error_of(functions["after_cleanup"]))


def test_the_comparison_of_a_mutable_object_does_not_run_again(functions):
    counter = Counter()
    exception_text(_error_of(functions["compared"], counter))
    assert counter.comparisons == 1


def test_a_property_shows_no_result_that_changes_with_each_evaluation(functions):
    assert explain(_error_of(functions["counted"])) == "assert count() == wanted, where wanted = 0"


def test_an_f_string_keeps_its_quotes_which_each_python_would_choose_differently(functions):
    assert 'assert held == [f"{held[0]}!"]' in exception_text(_error_of(functions["formatted"]))


def test_only_the_address_of_an_object_is_left_out(functions):
    text = exception_text(_error_of(functions["like_an_address"]))
    assert text.endswith("""== "block at 0x00", where place = 'block at 0xff'""")
    assert "no <object object>: " in exception_text(_error_of(functions["with_an_address"]))


@pytest.mark.parametrize(
    ("name", "base", "hook"),
    [
        ("looked_up", dict, "__missing__"),
        ("read", object, "__getattribute__"),
        ("written", object, "__str__"),
        ("written", object, "__repr__"),
    ],
)
def test_no_hook_of_an_object_runs_again(functions, name, base, hook):
    calls = []

    def record(self, *arguments):
        if arguments not in [(), ("key",), ("number",)]:
            return object.__getattribute__(self, *arguments)
        calls.append(arguments)
        return "1"

    value = type("Hooked", (base,), {hook: record, "number": 1})()
    exception_text(_error_of(functions[name], value))
    assert len(calls) == 1


class AnyAttribute(Exception):
    def __getattr__(self, name):
        return None


def raises_any_attribute():
    raise AnyAttribute("no such key")


def test_an_exception_that_has_every_attribute_is_not_taken_for_an_assertion():
    prop = always(lambda: World.of(program("p", raises_any_attribute)))(bool)
    reasons = [
        each.reason for each in explore(prop.scenario, prop).verdicts.values() if each.broken
    ]
    assert "AnyAttribute: no such key" in reasons[0]


class Details(Exception):
    def __getattr__(self, name):
        return {"code": 7}[name]


class Defaults(Exception):
    def __getattr__(self, name):
        return "unknown"


@pytest.mark.parametrize("is_program", [False, True])
@pytest.mark.parametrize(
    ("make", "expected"),
    [
        (lambda: Details("full"), "Details: full ("),
        (lambda: Defaults("full"), "Defaults: full ("),
        (lambda: ValueError(f"no {object()}"), "ValueError: no <object object> ("),
    ],
)
def test_any_exception_is_a_violation_with_a_text_that_repeats(make, expected, is_program):
    class Raising(Node):
        async def on_start(self, host):
            await host.sleep(1)
            raise make()

    async def main():
        raise make()

    process = program("p", main) if is_program else Raising("p")
    assert expected in check(always(lambda: World.of(process))(bool)).reason


class Locking(Node):
    term: int = 3

    async def on_start(self, host):
        async with host.lock():
            await host.sleep(1)
            assert self.term == 4


def test_the_lock_of_a_node_changes_no_value():
    verdict = check(always(lambda: World.of(Locking("a")))(lambda world: True))
    assert "where self.term = 3" in verdict.reason


def test_nor_does_a_handler_that_waits_for_that_lock():
    class Contended(Locking):
        async def on_start(self, host):
            await host.gather(super().on_start(host), self.advance(host))

        async def advance(self, host):
            async with host.lock():
                self.term = 5

    verdict = check(always(lambda: World.of(Contended("a")))(lambda world: True))
    assert "self.term = 5" not in verdict.reason
