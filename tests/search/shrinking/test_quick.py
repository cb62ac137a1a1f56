"""Quick shrinking ends soon after its last gain, and takes whole clients out of programs first."""

import asyncio

import pytest

from happysim import Broken, Node, World, action, always, check, program, rpc, shrink, uniform
from happysim.model.program_runs import Offer, OfferKind
from happysim.search import state_limits
from happysim.search.checked_search import CheckedSearch
from happysim.search.programs.live_walk import LiveWalker
from happysim.search.programs.run_script import RunScript, ScriptPlayer, Turn
from happysim.search.shrinking import local_search, programs, shortest
from happysim.search.shrinking.deadline import Deadline
from happysim.search.shrinking.same_failure import SameFailure
from happysim.spec.scenario import Bounds


class Counter(Node):
    n: int = 0

    @action
    def count(self, host):
        self.n += 1


@always(lambda: World.of(*map(Counter, "abcd")))
def small(world):
    return any(world[name].n < 6 for name in "abcd")


def counted(monkeypatch, owner, name):
    """Return a list that gets the first argument of each call of the method `name`."""
    calls, method = [], getattr(owner, name)

    def counting(self, *more, **keywords):
        calls.append(self)
        return method(self, *more, **keywords)

    monkeypatch.setattr(owner, name, counting)
    return calls


@pytest.mark.slow
def test_a_futile_local_search_ends_early_and_says_so(monkeypatch):
    monkeypatch.setattr(local_search, "_QUICK_PATIENCE", 500)
    found = check(small, by=uniform(seed=1))
    candidates = counted(monkeypatch, local_search.LocalSearch, "_neighbour")
    quick = shrink(found, quick=True, prove_worlds=1, effort_max=12_000)
    quick_count = len(candidates)
    patient = shrink(found, prove_worlds=1, effort_max=12_000)
    assert 0 < 4 * quick_count < len(candidates)
    assert len(quick.schedule) == len(patient.schedule) == 24
    assert any("happysim shrink" in note for note in quick.notes)
    assert not any("happysim shrink" in note for note in patient.notes)


class Store:
    def __init__(self):
        self.writes = 0

    async def run(self):
        rpc.serve(self)
        await asyncio.Event().wait()

    def write(self):
        self.writes += 1

    def read(self):
        return self.writes


async def client(method):
    for _ in range(4):
        await rpc.call("store", method)


def cluster():
    clients = program("writer", client, "write"), program("reader", client, "read")
    return World.of(program("store", Store(), daemon=True), *clients)


@always(cluster)
def few_writes(world):
    return world["store"].app.writes < 4


class OldestFirst:
    """Schedules the event that has waited longest."""

    def __init__(self):
        self.ages = {}

    def event(self, offers):
        ages = [self.ages.setdefault(each.key, len(self.ages)) for each in offers]
        return ages.index(min(ages))

    def pick(self, kind, count, site):
        return 0


def test_a_needless_client_goes_with_the_first_candidate(monkeypatch):
    monkeypatch.setattr(programs, "_STEPS_MAX", 1)
    walker = LiveWalker(CheckedSearch(few_writes.scenario, [few_writes], Bounds(history=True)))
    script = walker.walk(OldestFirst(), 0, 0, lambda steps: steps < 99, ()).suspect.script
    failure = SameFailure(Broken(few_writes))
    best = programs._Simplifier(walker, script, failure, Deadline(is_quick=True)).best().script
    assert "reader" in str(script.turns)
    assert "reader" not in str(best.turns)


def timer(task):
    return Offer(OfferKind.TIMER, task, "caller", ("caller", task), "retry.py:3")


def message(number, method):
    return Offer(OfferKind.EVENT, number, "db", ("db", "from", "caller"), method)


@pytest.mark.parametrize(
    ("recorded", "offers"),
    [
        (timer(9), [message(1, "book"), timer(2)]),
        (message(9, "cancel"), [message(1, "book"), message(2, "cancel")]),
        (message(1, "cancel"), [message(1, "book"), message(2, "cancel")]),
    ],
)
def test_a_step_is_recognized_after_the_rounds_before_it_are_removed(recorded, offers):
    assert ScriptPlayer([Turn(None), Turn(recorded)]).event(offers) == 1


def test_the_rounds_of_a_retry_loop_go_together_and_its_repairs_stay():
    heal = Offer(OfferKind.REPAIR, "heal", "", "heal")
    offers = None, timer(1), message(1, "book"), timer(2), heal, timer(3), message(2, "book")
    script = RunScript(0, 0, tuple(map(Turn, offers)))
    candidates = programs._Simplifier(None, script, None, Deadline())._without_idle_periods()
    assert [each.offer for each in next(candidates)] == [None, heal, *offers[-2:]]


@pytest.mark.slow
def test_a_quick_search_for_a_shorter_run_of_programs_is_made_once(monkeypatch):
    found = check(few_writes, by=uniform())
    searches = counted(monkeypatch, shortest, "_search")
    monkeypatch.setattr(
        state_limits, "OF_PROGRAMS", state_limits.OF_PROGRAMS._replace(trials=(60,))
    )
    assert shrink(found, quick=True).shortest
    assert len(searches) == 1
