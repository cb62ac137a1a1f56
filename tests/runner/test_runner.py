"""The order of the turns, with searches that only say how much they need."""

from math import inf

import pytest

from happysim import Report, Unknown, World, always
from happysim.runner import runner
from happysim.runner.long_check import LongCheck
from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.runner import Runner, Stage
from happysim.runner.worker_searches import Search
from happysim.spec.stop_reason import Stop


class Session(Observer):
    """Runs searches that need these seconds, and records their `turns` and their `ends`."""

    def __init__(self, monkeypatch, needed, budget=20.0, interrupted=None):
        self.needed, self.interrupted, self.turns, self.ends = needed, interrupted, [], []
        self.queue = []
        for name in needed:
            prop = always(World.of)(lambda world: True)
            prop.name = name
            self.queue.append(QueuedSearch(Search(prop.scenario, [prop], None, {}, budget=budget)))
        monkeypatch.setattr(runner, "take_turn", self.take_turn)

    def take_turn(self, search, limits, progress, on_overrun, on_pause):
        (prop,) = search.properties
        allowed = min(limits.seconds, 20 if limits.must_yield and search.has_budget else inf)
        self.turns.append(f"{prop.name} {allowed:.0f}")
        if not self.needed[prop.name]:
            raise ValueError(prop.name)
        stopped = "turn" if self.needed[prop.name] > allowed else None
        if self.turns[-1] == self.interrupted:
            stopped = "interrupt"
        verdict = Unknown(prop, reason=Stop("seconds", after=" after 9", advice="; wait").reason)
        seconds = min(allowed, self.needed[prop.name])
        return Report(search.scenario, {prop: verdict}, 9, 0, 0, seconds, False, stopped)

    def on_end(self, queued):
        self.ends.append(f"{queued.properties[0].name} {queued.report.stopped}")

    def on_error(self, queued, error):
        self.ends.append(f"{error} error")


@pytest.mark.parametrize("budget", [20.0, None])
def test_a_search_that_outlasts_its_budget_waits_for_all_others(monkeypatch, budget):
    session = Session(monkeypatch, {"long": 99, "usual": 20, "short": 0.5, "last": 5}, budget)
    Runner(session, first=Stage.FIRST_LOOK).run(session.queue)
    assert session.turns == [
        *("long 1", "usual 1", "short 1", "last 1"),
        *("long 20", "usual 20", "last inf", "long inf"),
    ]
    assert session.ends == ["short None", "usual None", "last None", "long None"]


def test_the_last_search_to_get_its_budget_does_not_start_over(monkeypatch):
    session = Session(monkeypatch, {"a": 99, "b": 99})
    Runner(session).run(session.queue)
    assert session.turns == ["a 20", "b inf", "a inf"]


def test_one_search_alone_has_one_turn_and_an_error_ends_only_its_own(monkeypatch):
    session = Session(monkeypatch, {"wrong": 0, "long": 99})
    Runner(session, first=Stage.FIRST_LOOK).run(session.queue)
    assert (session.turns, session.ends) == (["wrong 1", "long inf"], ["wrong error", "long None"])


def test_a_test_waits_for_other_searches_only_if_its_own_outlasts_the_budget(monkeypatch):
    session = Session(monkeypatch, {"a": 20, "b": 99, "c": 99, "d": 20})
    shared = Runner(session)
    for at, each in enumerate(session.queue):
        shared.run(session.queue[at:], each)
        session.turns.append("test")
    assert (
        ", ".join(session.turns) == "a 20, test, b 20, c 20, d inf, b inf, test, c inf, test, test"
    )


def test_after_ctrl_c_each_search_has_the_report_of_its_last_turn(monkeypatch):
    session = Session(monkeypatch, {"a": 99, "b": 99, "c": 0.5, "d": 99}, interrupted="b 20")
    Runner(session, first=Stage.FIRST_LOOK).run(session.queue)
    assert session.ends == ["c None", "b interrupt", "a interrupt", "d interrupt"]
    (verdict,) = session.queue[0].report.verdicts.values()
    assert verdict.reason == "interrupted after 9"


def test_in_a_long_check_the_searches_share_half_of_the_time(monkeypatch):
    session = Session(monkeypatch, {"a": inf, "b": 20}, budget=None)
    shared = Runner(session)
    shared.long = LongCheck.of(2000, None, 1, 1, None)
    shared.run(session.queue)
    assert session.turns == ["a 20", "b 500", "a 1000"]
    assert session.ends == ["b None", "a seconds"]


def test_a_long_check_repeats_only_short_first_looks(monkeypatch):
    session = Session(monkeypatch, {"a": 25, "b": 25, "c": 5})
    shared = Runner(session, first=Stage.FIRST_LOOK)
    shared.long = LongCheck.of(150, None, 1, 1, None)
    shared.run(session.queue)
    assert session.turns == ["a 2", "b 2", "c 25", "a 37", "b 75"]
