"""State in libraries, iterators, scripts and properties that a verdict depends on is found.

The writer of each design acts first, or late and briefly, so the first steps do not show it.
"""

from __future__ import annotations

import asyncio
import decimal
import functools
import hashlib
import importlib
import io
import ipaddress
import itertools
import logging
import queue
import re
import string
import sys
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor
from unittest.mock import Mock

import pytest
from rich.console import Console

from happysim import Node, Script, World, action, always, call, check, explore, on, remote, simulate
from happysim.errors import DeterminismError
from happysim.protocols.raft import RaftNode
from happysim.runner.samples import as_sample
from happysim.sandbox import hidden_state
from happysim.spec.budget import Budget, budget_sample_of
from happysim.spec.property import PropertyError

LIBRARY = """
import contextvars
import functools
import logging
import threading
from collections import OrderedDict

import breaker_settings


class Breaker:
    def __init__(self):
        self.is_open = False
        self.failures = 0

    def fail(self):
        self.failures += 1


class Squares:
    def __init__(self):
        self.known = {}

    def of(self, number):
        return self.known.setdefault(number, number * number)


OWNERS = {}


def claim(name):
    OWNERS[name] = True


def is_claimed(name):
    return name in OWNERS


calls = 0


def is_within_quota():
    global calls
    calls += 1
    return calls < 1000


class Bag:
    pass


class Table(dict):
    def __init__(self):
        self.is_open = False


class Recent:
    def __init__(self):
        self.keys = OrderedDict(a=1, b=2)


class Election:
    winner = None

    @classmethod
    def win(cls):
        cls.winner = "a"

    @classmethod
    def is_won(cls):
        return cls.winner is not None


log = logging.getLogger("breakers")
is_set_up = False


def set_up(is_strict):
    global is_set_up
    if not is_set_up:
        if is_strict and log.handlers:
            raise ValueError("it is set up twice")
        log.addHandler(logging.NullHandler())
        is_set_up = True


def new_flag():
    is_set = False

    def flag(sets=False):
        nonlocal is_set
        is_set |= sets
        return is_set

    return flag


in_closure = new_flag()


def new_box():
    content = None

    def put(value):
        nonlocal content
        content = value

    return put, lambda: content


def in_default(sets=False, seen=set()):
    seen.add(sets)
    return True in seen


def in_attribute(sets=False):
    in_attribute.is_set |= sets
    return in_attribute.is_set


in_attribute.is_set = False
local = threading.local()


def in_thread(sets=False):
    if sets:
        local.is_set = True
    return hasattr(local, "is_set")


user = contextvars.ContextVar("user", default=None)


def sum_of_two(numbers):
    rest = iter(numbers)

    def take():
        return next(rest)

    return take() + take()


def log_in():
    user.set("a")


def in_other_module(sets=None):
    if sets is not None:
        breaker_settings.is_set = sets
    return breaker_settings.is_set


class Base:
    flags = {"is_set": False}


class Derived(Base):
    @classmethod
    def flag(cls, sets=None):
        if sets is not None:
            cls.flags["is_set"] = sets
        return cls.flags["is_set"]


in_base_class = Derived.flag


class Levels:
    level = False


class OwnLevels(Levels):
    pass


def in_subclass(sets=None):
    return _level_of(OwnLevels, sets)


def _level_of(cls, sets):
    if sets is not None:
        cls.level = sets
    return cls.level


def in_hook_of_module(sets=None):
    if sets is not None:
        breaker_settings.hook = yes if sets else no
    return breaker_settings.hook()


def in_option(sets=None, name="is_set"):
    if sets is not None:
        setattr(breaker_settings, name, sets)
    return getattr(breaker_settings, name)


def yes():
    return True


def no():
    return False


hook = no


def in_hook(sets=None):
    global hook
    if sets is not None:
        hook = yes if sets else no
    return hook()


@functools.lru_cache(maxsize=1)
def settings():
    return {"is_set": False}


def in_result(sets=None):
    if sets is not None:
        settings()["is_set"] = sets
    return settings()["is_set"]


@functools.cache
def shared_breaker():
    return Breaker()


class Breakers:
    @staticmethod
    @functools.cache
    def shared():
        return Breaker()


@functools.lru_cache(maxsize=8)
def digits_of(number):
    return list(str(number))


__private = False


def in_private_global(sets=None):
    global __private
    if sets is not None:
        __private = sets
    return __private


class Options:
    __flag__ = False


def in_special_attribute(sets=None):
    if sets is not None:
        Options.__flag__ = sets
    return Options.__flag__


def in_new_attribute(sets=None, name="flag"):
    if sets is not None:
        setattr(Options, name, sets)
    return getattr(Options, name, False)


def in_new_attribute_of_function(sets=None):
    if sets is not None:
        yes.flag = sets
    return getattr(yes, "flag", False)


def in_new_global(sets=None, name="flag"):
    if sets is not None:
        globals()[name] = sets
    return globals().get(name, False)


CHOICES = {"memory": Bag(), "disk": Bag()}
chosen = None
is_degraded = False


def choose(option):
    global chosen
    if chosen is None:
        chosen = option


def is_chosen(option):
    return chosen == option


def connect():
    global is_degraded
    if chosen is None:
        is_degraded = True


def is_healthy():
    return not is_degraded
"""


@pytest.fixture
def library(tmp_path, monkeypatch):
    folder = tmp_path / "site-packages"
    folder.mkdir()
    (folder / "breakers.py").write_text(LIBRARY)
    (folder / "breaker_settings.py").write_text("is_set = False\ndef hook(): return False")
    monkeypatch.syspath_prepend(folder)
    yield importlib.import_module("breakers")
    del sys.modules["breakers"]
    del sys.modules["breaker_settings"]
    logging.getLogger("breakers").handlers.clear()


def check_with(write, read, **options):
    return check(reads_true(write, read, **options))


def reads_true(write, read, *, steps=2, allows=(), guard=lambda: True):
    """Return the property that a reader gets a true value, before and after a writer."""

    class Writer(Node):
        count: int = 0

        @action(when=lambda self: self.count < steps)
        def work(self, host):
            self.count += 1
            write(self.count)

    class Reader(Node):
        is_fine: bool = True

        @action(when=lambda self: guard())
        def look(self, host):
            self.is_fine = bool(read())

    def pair():
        return World.of(Writer("a"), Reader("b"), allows=allows)

    return always(pair)(lambda world: world["b"].is_fine)


@pytest.mark.parametrize(
    ("make", "write"),
    [
        (queue.Queue, lambda shared: shared.put(1)),
        (queue.PriorityQueue, lambda shared: shared.put(1)),
        (queue.SimpleQueue, lambda shared: shared.put(1)),
        (asyncio.Queue, lambda shared: shared.put_nowait(1)),
        (threading.Event, lambda shared: shared.set()),
        (threading.Lock, lambda shared: shared.acquire(False)),
        (threading.RLock, lambda shared: shared.acquire(False)),
        (threading.Semaphore, lambda shared: shared.acquire(False)),
        (lambda: {"a": queue.Queue()}, lambda shared: shared["a"].put(1)),
        (lambda: itertools.cycle("ab"), next),
        (lambda: itertools.chain(range(99), range(99)), next),
        (lambda: itertools.islice(itertools.repeat(1), 99), next),
        (lambda: zip(range(99), range(99), strict=True), next),
        (lambda: map(str, itertools.count()), next),
        (lambda: (1 for _ in [0] * 99), next),
    ],
)
def test_a_changed_queue_lock_or_iterator_is_an_error(make, write):
    shared = make()
    with pytest.raises(DeterminismError, match=re.escape('allows=["state:shared"]')):
        check_with(lambda step: write(shared), lambda: True)
    assert check_with(lambda step: write(shared), lambda: True, allows=["state:shared"]).holds


@pytest.mark.parametrize("size", [0, 5000])
@pytest.mark.parametrize("start", [21, 33])
def test_a_late_change_that_the_next_step_undoes_is_an_error(size, start):
    table = dict.fromkeys(range(size + 1), True)

    def write(step):
        table[size] = step != start

    with pytest.raises(DeterminismError, match="changes `table`"):
        check_with(write, lambda: table[size], steps=40)


def test_a_lock_that_a_late_step_takes_and_the_next_releases_is_an_error():
    lock = threading.Lock()

    def write(step):
        if step == 33:
            lock.acquire(False)
        elif lock.locked():
            lock.release()

    with pytest.raises(DeterminismError, match="changes `lock`"):
        check_with(write, lambda: not lock.locked(), steps=40)


@pytest.mark.parametrize("typed", [False, True])
@pytest.mark.parametrize("by_keyword", [False, True])
def test_any_mutated_result_of_a_cache_is_an_error(typed, by_keyword):
    @functools.lru_cache(typed=typed)
    def voters(group, term):
        return []

    def write(step):
        result = voters("a", term=step) if by_keyword else voters("a", step)
        if step == 20:
            result.append("a")

    with pytest.raises(DeterminismError, match=r"the cache of `.*voters`"):
        check_with(write, lambda: True, steps=20)


def test_so_is_a_dict_in_a_cache_of_limited_size():
    @functools.lru_cache(maxsize=100)
    def votes(term):
        return {}

    def write(step):
        if step == 20:
            votes(step)["a"] = True
        votes(step)

    with pytest.raises(DeterminismError, match=r"the cache of `.*votes`"):
        check_with(write, lambda: True, steps=20)


def test_a_cached_dict_whose_order_varies_is_not_a_change():
    @functools.cache
    def roles(term):
        names = ["ann", "bob"]
        return dict.fromkeys(names if not roles.cache_info().currsize else names[::-1])

    assert check_with(lambda step: roles(0), lambda: True, steps=3).holds


def test_an_object_of_a_library_that_is_written_before_each_read_is_an_error(library):
    breaker = library.Breaker()
    with pytest.raises(DeterminismError, match="probably in `breaker`"):
        check_with(lambda step: setattr(breaker, "is_open", True), lambda: breaker.is_open)


@pytest.mark.parametrize("kind", ["Bag", "Table"])
def test_so_is_the_first_attribute_of_an_object_or_one_of_a_dict(library, kind):
    shared = getattr(library, kind)()
    with pytest.raises(DeterminismError, match="probably in `shared`"):
        check_with(
            lambda step: setattr(shared, "is_open", True), lambda: getattr(shared, "is_open", False)
        )


def test_so_is_the_order_of_an_ordered_dict(library):
    recent = library.Recent()
    with pytest.raises(DeterminismError, match="probably in `recent`"):
        check_with(lambda step: recent.keys.move_to_end("a"), lambda: [*recent.keys] == ["b", "a"])
    assert [*recent.keys] == ["b", "a"]


def test_so_is_a_class_attribute_of_a_library(library):
    with pytest.raises(DeterminismError, match=r"probably in Election\.winner"):
        check_with(lambda step: library.Election.win(), library.Election.is_won)


def test_so_is_a_global_of_a_library_that_a_handler_changes_itself(library):
    with pytest.raises(DeterminismError, match="probably in the global `OWNERS` of breakers"):
        check_with(lambda step: library.OWNERS.update(a=True), lambda: library.OWNERS)


@pytest.mark.parametrize("name", ["in_closure", "in_default", "in_attribute", "in_thread"])
def test_so_is_state_that_a_function_of_a_library_keeps(library, name):
    flag = getattr(library, name)
    with pytest.raises(DeterminismError, match="probably in"):
        check_with(lambda step: flag(True), flag)


def test_so_is_the_second_closure_of_one_function(library):
    first = library.new_flag()
    second = library.new_flag()
    with pytest.raises(DeterminismError, match="probably in `is_set`"):
        check_with(lambda step: first() or second(True), second)


def test_so_is_a_variable_that_two_closures_share(library):
    put, get = library.new_box()
    with pytest.raises(DeterminismError, match="probably in `content`"):
        check_with(lambda step: put(True), get)


def test_a_closure_that_ends_with_its_step_keeps_the_proof(library):
    assert check_with(lambda step: library.sum_of_two([step, 1, 2]), lambda: True).holds


def test_a_context_variable_that_a_library_sets_prevents_a_proof(library):
    assert check_with(lambda step: library.log_in(), lambda: True).is_sampled


def test_a_console_is_only_output():
    console = Console(file=io.StringIO())
    assert check_with(lambda step: console.print(step), lambda: True).holds  # noqa: PLW0108


@pytest.mark.parametrize("earlier", [0, 2])
def test_a_late_and_brief_change_of_an_object_of_a_library_is_an_error(library, earlier):
    breaker = library.Breaker()
    squares = library.Squares()

    def write(step):
        squares.of(step)
        breaker.failures = {earlier: 1, 33: 2}.get(step, 0)

    with pytest.raises(DeterminismError, match="probably in `breaker`"):
        check_with(write, lambda: breaker.failures < 2, steps=40)


def test_a_brief_value_of_an_object_that_changes_often_leaves_no_proof(library):
    breaker = library.Breaker()

    def write(step):
        breaker.failures = 2 if step == 33 else step % 2

    assert check_with(write, lambda: breaker.failures < 2, steps=40).is_sampled


def test_a_flag_in_a_table_that_keeps_growing_leaves_no_proof(library):
    def write(step):
        library.OWNERS[step] = step % 2 == 0
        library.OWNERS["is_locked"] = step == 33

    assert check_with(write, lambda: not library.OWNERS.get("is_locked"), steps=40).is_sampled


def is_caught(write, read, **options):
    """Return whether the check that `reads_true` raises an error, or at least gives no proof."""
    try:
        return not check_with(write, read, **options).holds
    except DeterminismError:
        return True


@pytest.mark.parametrize("size", [300, 3000, 30_000])
@pytest.mark.parametrize("grows", [False, True])
def test_a_brief_entry_in_a_large_table_leaves_no_proof(library, size, grows):
    library.OWNERS.update(dict.fromkeys(range(-size, 0)))

    def write(step):
        if grows:
            library.OWNERS[step] = True
        if step == 333:
            library.OWNERS["is_locked"] = True
        if step == 334:
            del library.OWNERS["is_locked"]

    assert is_caught(write, lambda: "is_locked" not in library.OWNERS, steps=400)


def test_nor_does_a_brief_value_in_an_object_that_the_library_makes_later(library):
    def write(step):
        library.OWNERS.setdefault("a", {})["is_locked"] = step == 33

    assert is_caught(write, lambda: not library.OWNERS.get("a", {}).get("is_locked"), steps=40)


def test_nor_does_a_read_in_a_step_that_is_too_late_to_be_repeated(library):
    class Counter(Node):
        count: int = 0
        is_fine: bool = True

        @action(when=lambda self: self.count < 1500)
        def work(self, host):
            self.count += 1
            self.is_fine = self.count < 1400 or library.is_claimed("a")

    class Claimer(Node):
        @action
        def claim(self, host):
            library.claim("a")

    prop = always(lambda: World.of(Counter("a"), Claimer("b")))(lambda world: world["a"].is_fine)
    assert not check(prop).holds


@pytest.mark.parametrize(
    "name",
    [
        "in_other_module",
        "in_base_class",
        "in_subclass",
        "in_hook",
        "in_hook_of_module",
        "in_option",
        "in_result",
        "in_private_global",
        "in_special_attribute",
        "in_new_attribute",
        "in_new_attribute_of_function",
        "in_new_global",
    ],
)
def test_nor_does_a_brief_value_that_a_library_keeps_elsewhere(library, name):
    flag = getattr(library, name)
    assert is_caught(lambda step: flag(step == 33), lambda: not flag(), steps=40)


def test_nor_does_an_object_that_a_library_caches(library):
    shared = library.shared_breaker
    assert is_caught(lambda step: shared().fail(), lambda: True)
    shared.cache_clear()
    assert is_caught(lambda step: library.shared_breaker().fail(), lambda: True)
    assert is_caught(lambda step: library.Breakers.shared().fail(), lambda: True)


def test_nor_does_one_that_the_user_caches(library):
    @functools.cache
    def shared():
        return library.Breaker()

    assert is_caught(lambda step: shared().fail(), lambda: True)


def test_nor_does_a_result_that_the_step_which_caches_it_changes(library):
    assert is_caught(lambda step: library.in_result(True), library.in_result)


def test_cached_results_that_nothing_changes_keep_the_proof(library):
    assert check_with(library.digits_of, lambda: library.digits_of(1), steps=40).holds


def test_an_entry_without_those_that_were_added_before_is_an_error(library):
    def read():
        return not library.is_claimed(33) or library.is_claimed(1)

    with pytest.raises(DeterminismError, match="probably in the global `OWNERS`"):
        check_with(library.claim, read, steps=40)


def test_so_are_two_of_three_entries(library):
    with pytest.raises(DeterminismError, match="probably in the global `OWNERS`"):
        check_with(library.claim, lambda: set(library.OWNERS) != {2, 3}, steps=3)


def check_in_any_order(early, late, read):
    """Check a design in which the search calls `early` long before `late`."""

    class Writer(Node):
        left: int

        @action(when=lambda self: self.left > 0)
        def work(self, host):
            self.left -= 1
            if not self.left:
                early() if self.name == "early" else late()

    class Reader(Node):
        is_fine: bool = True

        @action
        def look(self, host):
            self.is_fine = read()

    def writers():
        return World.of(Writer("early", 8), Writer("late", 20), Reader("reader"))

    return check(always(writers)(lambda world: world["reader"].is_fine))


OPTIONS = {
    "classes": lambda library: (library.Bag, library.Table),
    "functions": lambda library: (library.yes, library.no),
    "tuples": lambda library: ((1, 0), (2, 0)),
    "frozen sets": lambda library: (frozenset("a"), frozenset("b")),
    "decimals": lambda library: (decimal.Decimal(1), decimal.Decimal(2)),
    "equal objects": lambda library: library.CHOICES.values(),
}


@pytest.mark.parametrize("kind", OPTIONS)
def test_a_value_that_only_another_order_stores_is_an_error(library, kind):
    first, second = OPTIONS[kind](library)
    with pytest.raises(DeterminismError, match="`chosen`"):
        check_in_any_order(
            lambda: library.choose(first),
            lambda: library.choose(second),
            lambda: not library.is_chosen(second),
        )


@pytest.mark.skipif(sys.version_info < (3, 15), reason="frozendict is new in 3.15")
def test_so_is_another_order_of_a_frozen_dict(library):
    first = frozendict(a=1, b=1)  # noqa: F821
    second = frozendict(b=1, a=1)  # noqa: F821
    with pytest.raises(DeterminismError, match="`chosen`"):
        check_in_any_order(
            lambda: library.choose(first | {"c": 1}),
            lambda: library.choose(second | {"c": 1}),
            lambda: [*(library.chosen or "")] != ["b", "a", "c"],
        )


def test_so_is_a_variable_that_only_another_order_changes(library):
    with pytest.raises(DeterminismError, match="of breakers"):
        check_in_any_order(lambda: library.choose("a"), library.connect, library.is_healthy)


def test_nor_do_some_of_many_entries_give_a_proof(library):
    assert is_caught(library.claim, lambda: set(library.OWNERS) != {*range(1, 31)}, steps=40)


@pytest.mark.parametrize("steps", [20, 400])
def test_a_cache_that_too_many_steps_fill_makes_a_sample(library, steps):
    squares = library.Squares()
    verdict = check_with(squares.of, lambda: True, steps=steps)
    assert verdict.is_sampled
    assert not verdict.doubts
    assert check_with(squares.of, lambda: True, steps=steps, allows=["state:squares"]).holds


def test_a_property_that_reads_what_handlers_change_in_a_library_has_no_proof(library):
    scenario = reads_true(lambda step: library.in_hook(step == 1), lambda: True).scenario
    assert not check(always(scenario)(lambda world: not library.in_hook())).holds


def test_no_other_thread_gives_such_a_design_a_proof(library):
    design = (lambda step: library.in_hook(step == 2)), (lambda: not library.in_hook())
    with ThreadPoolExecutor(1) as pool, pytest.raises(DeterminismError):
        pool.submit(check_with, *design, steps=3).result()
    is_over = threading.Event()
    idle = threading.Thread(target=is_over.wait)
    idle.start()
    try:
        assert check_with(*design, steps=3).is_sampled
    finally:
        is_over.set()
        idle.join()


@pytest.mark.parametrize("value", [int, lambda: []], ids=["entries", "objects"])  # noqa: PIE807
def test_a_table_that_is_too_large_to_compare_is_named_with_its_answer(library, value):
    library.OWNERS.update((key, value()) for key in range(30_000))
    design = (lambda step: None), (lambda: not library.is_claimed("a"))
    verdict = check_with(*design, steps=400)
    assert verdict.is_sampled
    assert 'allows=["state:OWNERS"]' in verdict.reason
    assert check_with(*design, steps=400, allows=["state:OWNERS"]).holds


def test_a_cache_that_only_reorders_its_entries_keeps_the_proof(library):
    recent = library.Recent()
    verdict = check_with(
        lambda step: recent.keys.move_to_end("ab"[step % 2]), lambda: True, steps=40
    )
    assert verdict.holds


def test_a_brief_value_in_a_table_that_has_grown_is_an_error(library):
    def write(step):
        library.OWNERS[step % 8] = step == 33

    with pytest.raises(DeterminismError, match="probably in the global `OWNERS`"):
        check_with(write, lambda: not any(library.OWNERS.values()), steps=48)


@pytest.mark.parametrize("size", [0, 5000])
@pytest.mark.parametrize("equal", [True, 1.0])
def test_a_brief_change_to_an_equal_number_of_another_class_is_an_error(size, equal):
    table = dict.fromkeys(range(size + 1), 1)
    number = 1

    def write_table(step):
        table[size] = equal if step == 33 else 1

    def write_number(step):
        nonlocal number
        number = equal if step == 33 else 1

    with pytest.raises(DeterminismError, match="changes `table`"):
        check_with(write_table, lambda: str(table[size]) == "1", steps=40)
    with pytest.raises(DeterminismError, match="changes `number`"):
        check_with(write_number, lambda: str(number) == "1", steps=40)


@pytest.mark.parametrize("is_in_method", [False, True])
def test_so_is_a_class_attribute_with_a_special_name(is_in_method):
    class Plugins:
        __registry__ = {}

    class Registering(Plugins):
        @classmethod
        def add(cls, step):
            cls.__registry__[step] = True

    def add(step):
        Plugins.__registry__[step] = True

    with pytest.raises(DeterminismError, match=r"Plugins\.__registry__"):
        check_with((lambda step: Registering.add(step)) if is_in_method else add, lambda: True)  # noqa: PLW0108


def test_so_is_a_file_in_memory():
    text = io.StringIO()
    with pytest.raises(DeterminismError, match="probably in `text`"):
        check_with(lambda step: text.tell() or text.write("a"), lambda: text.tell())  # noqa: PLW0108
    assert text.getvalue() == "a"


def test_a_change_that_cannot_be_undone_prevents_a_proof():
    context = decimal.Context()
    verdict = check_with(lambda step: setattr(context, "prec", 3), lambda: context.prec == 3)
    assert verdict.is_sampled
    assert not verdict.doubts
    assert 'allows=["state:context"]' in str(verdict)


def test_a_second_check_does_not_pass_because_the_first_has_made_the_change(library):
    prop = reads_true(lambda step: library.claim("a"), lambda: library.is_claimed("a"))
    for _ in range(2):
        with pytest.raises(DeterminismError, match="`OWNERS`"):
            check(prop)


def test_a_library_that_sets_itself_up_once_keeps_one_log_handler(library):
    assert check_with(lambda step: library.set_up(False), lambda: True).holds
    assert len(library.log.handlers) == 1


def test_a_setup_that_cannot_be_repeated_is_not_an_error(library):
    verdict = check_with(lambda step: library.set_up(True), lambda: True)
    assert verdict.is_sampled
    assert not verdict.doubts
    assert 'allows=["state:is_set_up"]' in str(verdict)


def test_an_object_of_a_library_that_a_later_step_resets_is_an_error(library):
    breaker = library.Breaker()

    def write(step):
        breaker.is_open = 3 < step < 12

    with pytest.raises(DeterminismError, match="probably in `breaker`"):
        check_with(write, lambda: not breaker.is_open, steps=12)


def test_a_guard_that_reads_an_object_of_a_library_is_an_error(library):
    breaker = library.Breaker()

    def write(step):
        breaker.is_open = True

    with pytest.raises(DeterminismError, match=r"the guard of Reader.*probably in `breaker`"):
        check_with(write, lambda: False, guard=lambda: breaker.is_open)


def test_a_global_of_a_library_that_is_written_before_each_read_is_an_error(library):
    with pytest.raises(DeterminismError, match="probably in the global `OWNERS` of breakers"):
        check_with(lambda step: library.claim("a"), lambda: library.is_claimed("a"))


def test_a_counter_in_an_object_of_a_library_is_a_doubt(library):
    breaker = library.Breaker()
    design = lambda step: breaker.fail(), lambda: breaker.failures < 1000
    verdict = check_with(*design)
    assert [note.waiver for note in verdict.doubts] == ["state:breaker"]
    assert check_with(*design, allows=["state:breaker"]).holds


def test_a_compiled_object_that_keeps_changing_is_a_doubt():
    journal = io.BytesIO()
    verdict = check_with(lambda step: journal.write(b"entry"), lambda: journal.tell() < 10**6)
    assert [note.waiver for note in verdict.doubts] == ["state:journal"]


def test_a_counter_in_the_globals_of_a_library_prevents_a_proof(library):
    verdict = check_with(lambda step: None, library.is_within_quota)
    assert verdict.is_sampled
    assert not verdict.doubts
    assert 'allows=["state:calls"]' in str(verdict)
    assert check_with(lambda step: None, library.is_within_quota, allows=["state:calls"]).holds


def test_such_a_sample_names_the_global(library):
    prop = reads_true(lambda step: None, library.is_within_quota)
    verdict = as_sample(explore(prop.scenario, prop), Budget())[prop]
    assert "the global `calls`" in budget_sample_of(verdict).missing_proof.cause


def test_a_method_that_is_replaced_before_each_call_is_an_error():
    class Role:
        leads = staticmethod(lambda: False)

    def write(step):
        Role.leads = staticmethod(lambda: True)

    with pytest.raises(DeterminismError, match="probably in the attributes of Role"):
        check_with(write, lambda: Role.leads())  # noqa: PLW0108 - it is looked up in each call


def test_caches_logs_and_constants_keep_the_proof(library):
    squares = library.Squares()
    network = ipaddress.ip_network("10.0.0.0/8")
    template = string.Template("$name")
    pattern = re.compile("a+")
    log = logging.getLogger(__name__)
    metrics = Mock()
    scratch = queue.Queue()

    @functools.lru_cache(maxsize=4)
    def peers(count, *, first):
        return [*range(first, count)]

    def write(step):
        log.debug("step %s", step)
        metrics.steps.increment()
        scratch.put(peers(step, first=1))
        assert len(scratch.get()) == step - 1
        assert squares.of(step % 4) == (step % 4) ** 2

    def read():
        return network.num_addresses and pattern.match(template.substitute(name="a"))

    assert check_with(write, read, steps=20).holds
    assert len(squares.known) == 4


def test_simulate_rejects_a_changed_global_but_none_that_changes_between_runs():
    votes = {}
    settings = {"vote": "a"}

    class Voter(Node):
        def on_start(self, host):
            host.set_timer("vote", 1)

        @on.timer("vote")
        def vote(self, host):
            votes.setdefault(self.name, settings["vote"])

    with pytest.raises(DeterminismError, match=re.escape('allows=["state:votes"]')):
        simulate(World.of(Voter("a")), until=2)
    world = World.of(Voter("a"), allows=["state:votes"])
    for vote in "bc":
        votes.clear()
        settings["vote"] = vote
        assert simulate(world, until=2).broken is None
        assert votes == {"a": vote}


moments = []


class Ticker(Node):
    moments: int = 0

    def on_start(self, host):
        host.set_timer("tick", 1)

    @on.timer("tick")
    def tick(self, host):
        self.moments += 1


def test_a_global_with_the_name_of_a_field_is_not_the_nodes():
    moments.clear()
    collects = always(lambda: World.of(Ticker("a")))(lambda world: not moments.append(1))
    assert simulate(World.of(Ticker("a")), collects, until=2).broken is None
    assert check(collects).holds


def test_a_short_simulation_does_not_read_all_of_a_large_table():
    reads = Mock()

    class Row(dict):
        def items(self):
            reads(self["key"])
            return super().items()

    table = [Row(key=key) for key in range(5000)]

    class Looker(Ticker):
        @on.timer("tick")
        def tick(self, host):
            self.moments = len(table)

    simulate(World.of(Looker("a")), until=2)
    assert (4999,) not in [each.args for each in reads.call_args_list]


def test_a_short_simulation_does_not_summarize_a_shipped_protocol(monkeypatch):
    summarize = Mock(wraps=hidden_state.summary_of)
    monkeypatch.setattr(hidden_state, "summary_of", summarize)
    simulate(World.of(*map(RaftNode, "abc")), until=0.1)
    assert not summarize.called


class Store(Node):
    value: int = 0

    @remote
    def put(self, host, value):
        self.value = value


def check_scripts(*scripts):
    def clients():
        return World.of(Store("store"), *(Script(each.__name__, each) for each in scripts))

    return check(always(clients)(lambda world: world["store"].value >= 0))


def test_a_global_that_a_script_writes_before_each_read_is_an_error():
    ready = set()

    def first():
        ready.add("first")
        yield call("store", Store.put(1))

    def second():
        yield call("store", Store.put(1))
        yield call("store", Store.put(1 if ready else -1))

    with pytest.raises(DeterminismError, match=r"script second.*probably in `ready`"):
        check_scripts(first, second)


def test_a_global_that_a_script_reads_late_is_an_error():
    done = set()

    def first():
        for _ in range(12):
            yield call("store", Store.put(1))
        yield call("store", Store.put(-1 if done else 1))

    def second():
        for _ in range(20):
            yield call("store", Store.put(1))
        done.add("second")

    with pytest.raises(DeterminismError, match=r"script first.*probably in `done`"):
        check_scripts(first, second)


class Phases(Node):
    phase: int = 0

    @action(when=lambda self: self.phase < 6)
    def advance(self, host):
        self.phase += 1

    @action(when=lambda self: self.phase == 5)
    def fall_back(self, host):
        self.phase = 2


def phases():
    return World.of(Phases("a"))


def test_a_property_that_keeps_its_history_in_a_variable_is_an_error():
    seen = {}

    def never_from_five_to_two(world):
        before = seen.get("a")
        seen["a"] = world["a"].phase
        return (before, seen["a"]) != (5, 2)

    with pytest.raises(PropertyError, match="depends on `seen`"):
        check(always(phases)(never_from_five_to_two))


def test_a_property_may_count_its_calls_collect_states_and_cache():
    calls = 0
    states = []
    known = {}

    def collects(world):
        nonlocal calls
        calls += 1
        phase = world["a"].phase
        states.append(phase)
        return known.setdefault(phase, phase < 7)

    assert check(always(phases)(collects)).holds
    assert set(states) == set(range(7))
    assert calls == len(states) < 50


@pytest.mark.parametrize(
    ("kind", "entry"),
    [(weakref.WeakValueDictionary, ("key", Mock)), (weakref.WeakKeyDictionary, (Mock, "value"))],
)
def test_a_weak_dictionary_is_an_error_only_if_a_result_depends_on_it(kind, entry):
    shared = kind()
    with pytest.raises(DeterminismError, match="shared"):
        check_with(lambda step: step == 30 and shared.update([entry]), lambda: not shared, steps=31)
    shared.clear()
    assert check_with(lambda step: shared.update([entry]), lambda: shared.setdefault(*entry)).holds


@pytest.mark.parametrize("make", [hashlib.sha256, hashlib.blake2b])
def test_a_hash_is_an_error_only_if_a_result_depends_on_its_change(make):
    shared = make()
    first = shared.digest()
    assert check_with(lambda step: shared.copy().update(b"a"), shared.digest).holds
    with pytest.raises(DeterminismError, match="shared"):
        check_with(
            lambda step: step == 30 and shared.update(b"a"),
            lambda: shared.digest() == first,
            steps=31,
        )


def test_a_property_that_reports_each_state_once_leaves_no_duplicates():
    seen = set()
    waiting = queue.Queue()
    text = io.StringIO()

    def reports(world):
        if (phase := world["a"].phase) not in seen:
            seen.add(phase)
            waiting.put(phase)
            text.write(str(phase))
        return True

    assert check(always(phases)(reports)).holds
    assert list(waiting.queue) == list(range(7))
    assert waiting.unfinished_tasks == 7
    assert text.getvalue() == "0123456"


def test_a_property_keeps_what_it_has_collected_beside_a_large_list():
    details = []
    phases_of = {}

    def collects(world):
        phase = world["a"].phase
        if phase not in phases_of.setdefault("a", []):
            phases_of["a"].append(phase)
        if phase == 3 and not details:
            details.extend([number] for number in range(11_000))
        return True

    assert check(always(phases)(collects)).holds
    assert phases_of == {"a": list(range(7))}


def test_a_property_may_set_up_a_library_once(library):
    done = []

    def sets_up(world):
        if not done:
            library.set_up(True)
            library.is_set_up = False
            done.append(True)
        return True

    assert check(always(phases)(sets_up)).holds


def test_an_iterator_that_a_step_has_put_into_a_library_leaves_no_proof(library):
    squares = library.Squares()

    def write(step):
        squares.known.setdefault("answers", iter([True] * 40))

    def read():
        return next(squares.known.get("answers", iter([True])), False)

    assert is_caught(write, read, steps=1)
