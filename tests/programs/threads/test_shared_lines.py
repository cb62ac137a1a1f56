"""Random runs preempt first at the lines that touch what several threads share."""

import threading
from unittest import mock

import pytest

from happysim import World, check, no_deadlock, program
from happysim.search.programs import live_walk, mixed_scheduler, rounds


class Store:
    def __init__(self):
        self.name = "store"
        self.total = 0
        self.entries = []


class Scratch:
    def __init__(self):
        self.value = 0


def work_alone(store):
    scratch = Scratch()
    scratch.value += len(store.name)


def add(store):
    work_alone(store)
    total = store.total
    store.total = total + 1


def append(store):
    work_alone(store)
    store.entries.append(1)


def read(store):
    work_alone(store)
    return store.total


def in_threads(*targets):
    store = Store()
    threads = [threading.Thread(target=target, args=(store,)) for target in targets]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    return store


def check_threads(main, **bounds):
    return check(no_deadlock(lambda: World.of(program("main", main, preemptions=1))), **bounds)


@pytest.mark.parametrize(
    ("targets", "functions"),
    [
        ((add, add), ["add", "add"]),
        ((append, append), ["append"]),
        ((add, read), ["add", "add", "read"]),
        ((read, read), []),
    ],
)
def test_a_line_is_shared_if_its_variable_changes_and_two_threads_touch_it(
    targets, functions, monkeypatch
):
    found = set()
    monkeypatch.setattr(
        mixed_scheduler.MixedScheduler, "note_shared", lambda _, sites: found.update(sites)
    )
    check_threads(lambda: in_threads(*targets) and None, max_worlds=2)
    assert sorted(function for function, _ in found) == functions


def lose_an_update():
    assert in_threads(add, add).total == 2


def test_runs_find_a_race_before_a_search_if_the_threads_run_many_lines(monkeypatch):
    monkeypatch.setattr(rounds, "_MANY_LINES", 3)
    calls = mock.Mock()
    calls.search.return_value = ()
    confirm = live_walk.LiveWalker.confirm
    monkeypatch.setattr(rounds.ProgramRounds, "_bfs", calls.search)
    monkeypatch.setattr(
        live_walk.LiveWalker, "confirm", lambda *given: (calls.confirm(), confirm(*given))
    )
    assert check_threads(lose_an_update).broken
    assert calls.mock_calls[0] == mock.call.confirm()


@pytest.mark.slow
def test_a_search_still_follows_if_those_runs_find_nothing(monkeypatch):
    monkeypatch.setattr(rounds, "_MANY_LINES", 0)
    assert check_threads(lambda: in_threads(append, append) and None).holds
