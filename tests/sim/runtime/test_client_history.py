"""The history of a simulated run does not depend on when it is read, and is cheap to read once."""

from __future__ import annotations

import pytest

from happysim.content.prng import Random
from happysim.sim.runtime.client_history import ClientHistory
from happysim.worlds.client_history.history import History
from happysim.worlds.client_history.impossible import is_impossible


def _events(seed: int, count: int) -> list[tuple[str, str, int]]:
    """Return `count` possible events of three clients. A tenth of the calls are abandoned."""
    random = Random(seed, "events")
    waiting: set[str] = set()
    events = []
    for value in range(count):
        client = "abc"[random.below(3)]
        ending = "complete" if random.below(10) else "abandon"
        events.append((ending if client in waiting else "invoke", client, value))
        waiting ^= {client}
    return events


@pytest.mark.parametrize("interval", [2, 30, 200])
@pytest.mark.parametrize("is_possible", [True, False])
@pytest.mark.parametrize("seed", range(3))
def test_a_history_is_the_same_however_often_it_is_read(seed, is_possible, interval):
    events = _events(seed, 200)
    if not is_possible:
        events[100:100] = [("complete", "d", 0)]
    often = ClientHistory(History())
    seldom = ClientHistory(History())
    pairs = []
    for number, event in enumerate(events, 1):
        for recorded in often, seldom:
            recorded.end_step()
            recorded.add(*event)
        expected = often.so_far()
        if number % interval == 0:
            pairs += (seldom.so_far(), expected), (seldom.before_step(), often.before_step())
    # They are compared only now, because later events must not change an earlier history.
    for found, expected in pairs:
        assert found == expected
        assert hash(found) == hash(expected)
    assert is_impossible(seldom.so_far()) is not is_possible


def test_a_long_history_is_built_without_a_copy_of_the_calls_for_each_event(monkeypatch):
    count = 500
    lanes = {}
    with_lane = History._with

    def counted(history, client, calls):
        lanes[id(calls)] = calls
        return with_lane(history, client, calls)

    monkeypatch.setattr(History, "_with", counted)
    recorded = ClientHistory(History())
    for value in range(count):
        recorded.add("invoke", "c", value)
        recorded.add("complete", "c", None)
    assert len(recorded.so_far().completed) == count
    assert sum(map(len, lanes.values())) <= 3 * count
