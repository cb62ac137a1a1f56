"""Changes outside a node's fields that a comparison of plain values at the end would miss."""

from __future__ import annotations

import functools
import threading

import pytest

from happysim import Node, Script, World, action, always, call, check, remote
from happysim.errors import DeterminismError


def check_with(write, read):
    """Check that a reader sees nothing, although it may run after a writer."""

    class Reader(Node):
        seen: int = -1

        @action(when=lambda self: self.seen < 0)
        def look(self, host):
            self.seen = int(read())

    class Writer(Node):
        steps: int = 0

        @action(when=lambda self: self.steps < 2)
        def work(self, host):
            self.steps += 1
            write(self.steps)

    def pair():
        return World.of(Reader("reader"), Writer("writer"))

    return check(always(pair)(lambda world: world["reader"].seen < 1))


def test_a_change_that_a_later_step_undoes_is_an_error():
    held = set()

    def lock_and_unlock(step):
        if step == 1:
            held.add("writer")
        else:
            held.discard("writer")

    with pytest.raises(DeterminismError, match="changes `held`"):
        check_with(lock_and_unlock, lambda: len(held))


def follow():
    return 0


def lead():
    return 1


def test_a_variable_that_gets_another_function_is_an_error():
    mode = follow

    def promote(step):
        nonlocal mode
        mode = lead

    with pytest.raises(DeterminismError, match="changes `mode`"):
        check_with(promote, lambda: mode() > 0)


def test_a_table_that_gets_another_function_is_an_error():
    modes = {"a": follow}
    with pytest.raises(DeterminismError, match="changes `modes`"):
        check_with(lambda step: modes.update(a=lead), lambda: modes["a"]() > 0)


def test_a_function_may_be_loaded_lazily():
    loaded = None

    def load(step):
        nonlocal loaded
        loaded = lead

    assert check_with(load, follow).holds


def test_a_lock_that_each_step_releases_is_no_state():
    lock = threading.Lock()

    def work(step):
        with lock:
            pass

    assert check_with(work, lock.locked).holds


def test_a_method_that_a_handler_replaces_is_an_error():
    class Role:
        rank = staticmethod(follow)

    def promote(step):
        Role.rank = staticmethod(lead)

    with pytest.raises(DeterminismError, match="probably in the attributes of Role"):
        check_with(promote, lambda: Role.rank() > 0)


def test_a_method_may_be_replaced_by_one_that_does_the_same():
    class Role:
        rank = staticmethod(follow)

    def speed_up(step):
        Role.rank = staticmethod(lambda: 0)

    assert check_with(speed_up, lambda: Role.rank() > 0).holds


@pytest.mark.parametrize("is_set", [False, True])
def test_a_callback_that_a_handler_sets_is_an_error_if_it_changes_a_step(is_set):
    def returning(rank):
        return lambda: rank

    callback = returning(0) if is_set else None

    def register(step):
        nonlocal callback
        callback = returning(1)

    with pytest.raises(DeterminismError, match="probably in `callback`"):
        check_with(register, lambda: callback() if callback else 0)


def test_a_cached_function_may_define_a_class():
    @functools.cache
    def roles():
        class Follower:
            rank = 0

        return {"a": Follower}

    assert check_with(lambda step: None, lambda: roles()["a"].rank).holds


class Store(Node):
    value: int = 0

    @remote
    def put(self, host, value):
        self.value = value


def check_scripts(first_value, after_write):
    def reader():
        yield call("store", Store.put(first_value()))

    def writer():
        yield call("store", Store.put(1))
        after_write()

    def clients():
        return World.of(Store("store"), Script("reader", reader), Script("writer", writer))

    return check(always(clients)(lambda world: world["store"].value < 2))


def test_a_script_that_reads_what_another_has_changed_is_an_error():
    done = set()
    with pytest.raises(DeterminismError, match=r"script reader.*outside the script"):
        check_scripts(lambda: 1 + len(done), lambda: done.add("writer"))


def test_a_script_may_keep_a_log_that_no_script_reads():
    log = []
    assert check_scripts(lambda: 1, lambda: log.append("written")).holds
