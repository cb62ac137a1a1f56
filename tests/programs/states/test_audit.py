"""Counterexamples are replayed without caches, and wrong merges are noticed."""

import asyncio
import logging
import random
import ssl

import pytest

from happysim import World, always, check, explore, program, simulated
from happysim.errors import DeterminismError
from happysim.programs.heap.fingerprint import Opaque
from happysim.programs.heap.fingerprint_rules import register_rules
from happysim.programs.states.instance import Instance
from happysim.sandbox import watchdog
from happysim.search.programs import rounds
from happysim.search.programs.complete_runs import CompleteRuns
from happysim.spec.stop_reason import stop_in
from tests.support.programs import arrival, verdict_on
from tests.support.tables import slow_case


def fine(*programs):
    return always(lambda: World.of(*programs))(lambda world: True)


async def compares():
    async def serve(reader, writer):
        assert await reader.readexactly(8) == b"expected"

    await (await asyncio.start_server(serve, "127.0.0.1", 7000)).serve_forever()


async def sends_a_token():
    _, writer = await asyncio.open_connection("server", 7000)
    writer.write(ssl.RAND_bytes(8))
    await asyncio.sleep(1)


@pytest.mark.parametrize("by", [None, simulated(workers=1)])
def test_a_program_that_sends_other_bytes_in_each_run_is_rejected(by):
    prop = fine(program("server", compares), program("client", sends_a_token))
    with pytest.raises(DeterminismError, match=r"client is not deterministic.*it sent b.* server"):
        check(prop, by=by)


class Unseen:
    """Stands for state that a fingerprint misses."""


register_rules({f"{__name__}.Unseen": lambda each: ()})


async def hides_an_order(forbidden):
    order = Unseen()
    order.text = ""

    async def note(name):
        await arrival()
        order.text += name

    await asyncio.gather(note("a"), note("b"))
    await asyncio.sleep(1)
    assert order.text != forbidden
    return order.text * (not forbidden)


@pytest.mark.parametrize("forbidden", ["ab", slow_case("ba")])
def test_a_bug_behind_a_wrong_merge_is_found(forbidden):
    verdict = verdict_on(program("p", hides_an_order, forbidden))
    assert verdict.broken, verdict
    verdict.of.scenario.renew()
    world = verdict.of.scenario.worlds[""].after(*verdict.schedule[:-1])
    assert not world["p"].is_done


async def fails_only_once(name):
    await asyncio.gather(arrival(), arrival())
    await asyncio.sleep(1)
    outside = vars(logging.getLogger(name))
    outside["runs"] = outside.get("runs", 0) + 1
    assert outside["runs"] != 1


def test_a_failure_that_state_outside_the_runs_hides_is_no_pass(request):
    verdict = verdict_on(program("p", fails_only_once, request.node.name))
    assert verdict.unknown
    assert not verdict.is_sampled
    assert any("state that is not restored" in note for note in verdict.notes)
    again = program("p", fails_only_once, f"{request.node.name} again")
    assert verdict_on(again, allows=["unrepeated-exception"]).holds


@pytest.mark.slow
def test_a_wrong_merge_is_named():
    verdict = verdict_on(program("p", hides_an_order, ""))
    assert verdict.holds
    (note,) = (each for each in verdict.notes if "input history" in each)
    assert "'ab'" in note
    assert "'ba'" in note


async def keeps_a_token():
    token = ssl.RAND_bytes(8)
    for _ in range(10):
        await asyncio.sleep(1)
    assert token


def test_a_value_that_differs_without_effect_is_only_noted():
    verdict = verdict_on(program("p", keeps_a_token))
    assert verdict.holds
    assert any("keeps_a_token" in each and "input history" in each for each in verdict.notes)


class Sealed:
    """Stands for an object that is written in C."""


def _unreadable(value):
    raise Opaque("a Sealed")


register_rules({f"{__name__}.Sealed": _unreadable})


async def holds_it_forever():
    held = Sealed()
    while held:
        await asyncio.sleep(1)


@pytest.mark.slow
def test_an_unknown_names_what_kept_states_apart(monkeypatch):
    monkeypatch.setattr(rounds, "_LAST_STEPS", 50)  # The program never ends.
    verdict = check(fine(program("p", holds_it_forever)), max_worlds=20)
    assert "Sealed" in str(verdict)
    assert stop_in(verdict.reason).cause == "worlds"


async def counts(steps=10_000):
    async def count():
        for _ in range(steps):
            await arrival()

    await asyncio.gather(count(), asyncio.sleep(10_000))


async def may_fail_early():
    late = asyncio.create_task(counts(100))
    first = asyncio.create_task(arrival())
    await arrival()
    assert not first.done()
    await late


@pytest.mark.slow
def test_a_search_ends_when_a_program_raises():
    prop = fine(program("p", may_fail_early))
    report = explore(prop.scenario, prop, max_worlds=60)
    assert report.stopped == "done"
    assert report.worlds < 50


@pytest.mark.slow
def test_an_interrupt_between_searches_is_called_one(monkeypatch):
    def interrupt(self, work):
        raise KeyboardInterrupt

    monkeypatch.setattr(CompleteRuns, "advance", interrupt)
    assert stop_in(check(fine(program("p", counts))).reason).cause == "interrupt"


async def fails_late():
    async def count():
        for _ in range(2):
            await arrival()

    await asyncio.gather(count(), count())
    raise ValueError


def test_an_error_that_a_partial_search_finds_is_kept():
    verdict = check(fine(program("p", fails_late)), max_worlds=4)
    assert "ValueError" in str(verdict)


def test_the_time_budget_ends_a_step_with_many_branches(monkeypatch):
    begun = []

    async def rolls():
        return random.randrange(30), random.randrange(30)

    def run_out_of_time(self, *arguments):
        begun.append(self)
        watchdog._HERE.watch.deadline = 0.0
        real(self, *arguments)

    real = Instance._begin
    monkeypatch.setattr(Instance, "_begin", run_out_of_time)
    assert stop_in(check(fine(program("p", rolls)), seconds=600).reason).cause == "seconds"
    assert len(begun) < 5
