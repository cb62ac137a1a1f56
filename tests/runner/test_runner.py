"""The order of the turns, with searches that only say how much they need."""

from dataclasses import replace
from math import inf
from unittest import mock

import pytest

from happysim import Report, Unknown, World, always, external
from happysim.errors import ExternalError
from happysim.runner import long_check, runner, running_jobs
from happysim.runner.long_check import LongCheck
from happysim.runner.observer import Observer
from happysim.runner.queued_search import QueuedSearch
from happysim.runner.runner import Runner, Stage
from happysim.runner.turns import TurnLimits
from happysim.runner.worker_searches import Search
from happysim.spec.budget import Awaited, Overrun
from happysim.spec.stop_reason import Stop
from tests.runner.results import invariant, report_of, search_of, violation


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


class Rig:
    """A runner whose observer, searches, jobs and clock are mocks. The time stays at 100."""

    def __init__(self, monkeypatch, names="ab", seconds=None, is_in_suite=False, **options):
        self.properties = [replace(invariant(name), is_in_suite=is_in_suite) for name in names]
        self.queue = [QueuedSearch(search_of(prop)) for prop in self.properties]
        self.observer = mock.Mock(wraps=Observer(), is_interrupted=False, on_error=mock.Mock())
        self.turn = mock.Mock(
            side_effect=lambda search, *_: report_of(*map(Unknown, search.properties))
        )
        self.preflight = mock.Mock(return_value=None)
        self.jobs = mock.Mock(has_stopped=False, series=["a series"])
        self.clock = mock.Mock(perf_counter=lambda: 100.0)
        monkeypatch.setattr(runner, "take_turn", self.turn)
        monkeypatch.setattr(runner, "preflight", self.preflight)
        monkeypatch.setattr(runner, "time", self.clock)
        monkeypatch.setattr(long_check, "time", self.clock)
        monkeypatch.setattr(running_jobs, "RunningJobs", mock.Mock(side_effect=[self.jobs]))
        self.runner = Runner(self.observer, **options)
        if seconds is not None:
            self.runner.long = LongCheck(100 + seconds, 1)

    def run(self):
        """Run the queue, and return the names of the properties that have had a turn."""
        self.runner.run(self.queue)
        return [prop.name for call in self.turn.call_args_list for prop in call.args[0].properties]

    @property
    def limits(self):
        return [call.args[1] for call in self.turn.call_args_list]


def test_a_failure_or_an_error_in_the_first_steps_ends_only_its_search(monkeypatch):
    rig, error = Rig(monkeypatch, "abc"), ValueError()
    failure = report_of(violation(rig.properties[0]))
    rig.preflight.side_effect = [failure, error, None]
    for queued in rig.queue:
        rig.runner.try_first_steps(queued)
    assert rig.run() == ["c"]
    assert (rig.queue[0].report, rig.queue[1].error, rig.queue[2].error) == (failure, error, None)
    rig.observer.on_error.assert_called_once_with(rig.queue[1], error)


@pytest.mark.parametrize(("place", "turns"), [("preflight", []), ("turn", ["a"])])
def test_ctrl_c_outside_a_search_starts_no_further_work(monkeypatch, place, turns):
    rig = Rig(monkeypatch, seconds=60)
    getattr(rig, place).side_effect = KeyboardInterrupt
    assert rig.run() == turns
    rig.runner.try_first_steps(rig.queue[1])
    rig.runner.run_jobs(rig.queue)
    assert (rig.runner.is_interrupted, rig.preflight.call_count, rig.runner.series) == (True, 1, [])
    rig.observer.on_interrupt.assert_called_once_with()
    rig.observer.on_end.assert_not_called()


@pytest.mark.parametrize(
    ("stops", "turns", "series"), [(True, ["a"], []), (False, ["a", "b"], ["a series"])]
)
def test_the_first_violation_may_end_all_work(monkeypatch, stops, turns, series):
    rig = Rig(monkeypatch, seconds=60, stops_at_violation=stops)
    rig.turn.side_effect = [report_of(violation(prop)) for prop in rig.properties]
    assert rig.run() == turns
    rig.runner.run_jobs(rig.queue)
    assert rig.runner.series == series


def test_a_known_violation_is_announced_and_not_searched_for(monkeypatch):
    rig = Rig(monkeypatch)
    known, other = rig.properties
    rig.queue[1] = QueuedSearch(search_of(known, other))
    rig.observer.known_verdicts.return_value = {known: violation(known)}
    rig.observer.listener.return_value = listener = mock.Mock()
    assert rig.run() == ["b"]
    assert rig.queue[0].report == report_of(violation(known))
    assert rig.queue[1].report.verdicts == {known: violation(known), other: Unknown(other)}
    ((prop, verdict),) = [call.args for call in listener.found.call_args_list]
    assert (prop, verdict()) == (known, violation(known))
    turns = [mock.call(queued, queued.report, queued.scenario) for queued in rig.queue]
    assert rig.observer.on_turn.call_args_list == turns


@pytest.mark.parametrize(
    ("awaited", "is_waiting"), [(Awaited.PROOF, True), (Awaited.EVIDENCE, False)]
)
def test_the_user_is_told_once_of_a_search_that_goes_on(monkeypatch, awaited, is_waiting):
    rig = Rig(monkeypatch, "a")
    rig.run()
    *_, on_overrun, on_pause = rig.turn.call_args.args
    for _ in range(2):  # As in a second turn.
        on_overrun(Overrun(awaited, ("a",)))
    texts = [call.args[1] for call in rig.observer.on_overrun.call_args_list]
    assert ["which strict mode asks for" in text for text in texts] == [is_waiting]
    assert (rig.queue[0].is_waiting, on_pause) == (is_waiting, None)


def test_a_sample_of_a_suite_leaves_time_for_up_to_two_others(monkeypatch):
    rig = Rig(monkeypatch, "abcd", seconds=120, is_in_suite=True, first=Stage.TO_THE_END)
    rig.run()
    assert rig.limits == [
        TurnLimits(15, 40),
        TurnLimits(20, 40),
        TurnLimits(30, 60),
        TurnLimits(60, 120),
    ]


def test_no_turn_of_a_long_check_is_too_short_to_be_of_use(monkeypatch):
    rig = Rig(monkeypatch, seconds=1)
    rig.run()
    assert rig.limits == [TurnLimits(0.25, 1), TurnLimits(1, 1)]


@pytest.mark.parametrize(
    ("first", "lasted", "now", "turns"),
    [
        (Stage.BUDGET, 1, 100, 2),
        (Stage.BUDGET, 30, 100, 1),
        (Stage.BUDGET, 0, 130, 1),
        (Stage.TO_THE_END, 1, 100, 1),
    ],
)
def test_a_long_check_gives_one_more_turn_if_that_is_longer(monkeypatch, first, lasted, now, turns):
    rig = Rig(monkeypatch, "a", seconds=60, first=first)

    def unfinished(search, *_):
        rig.clock.perf_counter = lambda: now
        assert rig.turn.call_count < 5
        return report_of(Unknown(rig.properties[0]), seconds=lasted, stopped="turn")

    rig.turn.side_effect = unfinished
    assert (len(rig.run()), rig.queue[0].report.stopped) == (turns, "seconds")


def test_a_repeated_job_needs_no_ordinary_search(monkeypatch):
    rig = Rig(monkeypatch, seconds=60)
    rig.runner.long.job = 3
    assert rig.run() == []


@pytest.mark.parametrize(("seconds", "begin"), [(600, 130), (20, 110)])
def test_jobs_begin_beside_a_search_after_half_a_minute_or_half_of_the_time(
    monkeypatch, seconds, begin
):
    rig = Rig(monkeypatch, "a", seconds=seconds)
    rig.run()
    on_pause = rig.turn.call_args.args[-1]
    for now, looks in (begin - 0.5, 0), (begin, 1), (begin, 2):
        rig.clock.perf_counter = lambda now=now: now
        on_pause()
        assert rig.jobs.look.call_count == looks
    rig.runner.long.is_interrupted = True
    with pytest.raises(KeyboardInterrupt):
        on_pause()
    rig.runner.run_jobs(rig.queue)
    rig.runner.close()
    assert rig.jobs.mock_calls[-1] == mock.call.finish(False)
    assert (rig.runner.is_interrupted, rig.runner.series) == (True, ["a series"])


def test_a_violation_that_a_job_finds_ends_the_searches_but_is_not_an_interrupt(monkeypatch):
    rig = Rig(monkeypatch, seconds=60)
    rig.runner.long.seconds_before_jobs, rig.jobs.has_stopped = 0, True
    monkeypatch.setattr(runner, "end_with", mock.Mock(side_effect=KeyboardInterrupt))
    rig.turn.side_effect = lambda *arguments: arguments[-1]()
    assert (rig.run(), rig.runner.is_interrupted, rig.queue[0].error) == (["a"], False, None)
    rig.runner.close()
    rig.runner.close()
    rig.jobs.close.assert_called_once_with()


def test_workers_get_the_later_searches_that_suit_them(monkeypatch):
    ahead, offered = mock.Mock(), []
    monkeypatch.setattr(runner, "SearchesAhead", lambda workers, executor: ahead)
    rig = Rig(monkeypatch, "abcde")
    rig.queue[4].skip()
    rig.observer.suits_workers.side_effect = lambda queued: queued is not rig.queue[1]
    rig.observer.display.return_value = context = mock.MagicMock()
    ahead.has_ended = lambda queued: queued is rig.queue[3]

    def report(searches, job_of):
        offered.append("".join(queued.properties[0].name for queued in searches))
        ahead.tick()
        return report_of(*map(Unknown, searches[0].properties)) if searches[1:] else None

    ahead.report = report
    assert (rig.run(), offered, ahead.deadline) == (["b", "d"], ["acd", "cd", "d"], inf)
    assert [call.args[0](2.4) for call in context.__enter__().update.call_args_list] == [
        f"on a worker, {done} of 4 searches done, 2 s" for done in (1, 3, 4)
    ]


def test_after_ctrl_c_a_report_that_a_worker_has_made_in_advance_counts(monkeypatch):
    ahead = mock.Mock()
    monkeypatch.setattr(runner, "SearchesAhead", lambda workers, executor: ahead)
    rig = Rig(monkeypatch)
    report = report_of(violation(rig.properties[1]))
    rig.observer.is_interrupted, ahead.so_far.side_effect = True, [None, report]
    assert (rig.run(), [queued.report for queued in rig.queue]) == ([], [None, report])
    rig.runner.close()
    ahead.close.assert_called_once_with()


def test_in_a_long_check_a_worker_gets_its_deadline_but_no_search_with_a_known_violation(
    monkeypatch,
):
    ahead = mock.Mock(report=mock.Mock(return_value=None))
    monkeypatch.setattr(runner, "SearchesAhead", lambda workers, executor: ahead)
    rig = Rig(monkeypatch, seconds=60)
    known, other = rig.properties
    rig.queue[0] = QueuedSearch(search_of(known, other))
    rig.observer.suits_workers.return_value = True
    rig.observer.known_verdicts.side_effect = [{known: violation(known)}, {}]
    rig.run()
    assert [call.args[0] for call in ahead.report.call_args_list] == [rig.queue[1:]]
    assert ahead.deadline == 160


def test_a_search_whose_command_has_failed_gets_that_error_without_a_turn(monkeypatch):
    error = ExternalError("the node has crashed", command=("server",))
    turns = []

    def take_turn(search, *_):
        turns.append(search)
        raise error

    session = Session(monkeypatch, {"first": 1})
    monkeypatch.setattr(runner, "take_turn", take_turn)
    prop = always(lambda: World.of(external("n", ["server"])))(lambda world: True)
    later = QueuedSearch(search_of(prop))
    running = Runner(session)
    running.run(session.queue)
    running.try_first_steps(later)
    assert later.error is error
    assert len(turns) == 1
