"""Bounds, hints and coverage name the calls, locals and methods of handlers that wait."""

import itertools
import re
from contextlib import suppress

import pytest

from happysim import Node, ProtocolError, World, always, bfs, bounded, check, explore, remote
from happysim.front.reporting.state_growth import growth_in, proved_bound_in
from happysim.proofs import state_sets
from happysim.spec.bounded_proof import bounded_proof_of
from happysim.spec.scenario import scenario_of


class Store(Node):
    is_free: bool = False

    @remote
    def get(self, host):
        return 0

    @remote
    async def acquire(self, host):
        await host.until(lambda: self.is_free)


class Retrier(Node):
    async def on_start(self, host):
        while True:
            with suppress(TimeoutError):
                await host.call("s", Store.get(), timeout=1)


class Counter(Node):
    async def on_start(self, host):
        await host.sleep(1)  # The local is not set yet.
        rounds = 0
        while True:
            await host.sleep(1)
            rounds += 1


class Collector(Node):
    async def on_start(self, host):
        seen = None
        while True:
            await host.sleep(1)
            seen = [*(seen or ()), 0]


class Starter(Node):
    async def on_start(self, host):
        while True:
            await host.sleep(1)
            host.start(self.linger(host))

    async def linger(self, host):
        await host.until(lambda: False)


class Resender(Node):
    async def on_start(self, host):
        await host.call("s", Store.acquire(), resend=1)


class Looper(Node):
    async def on_start(self, host):
        for _ in itertools.count():
            await host.sleep(1)


def scenario_with(kind):
    def cluster():
        return World.of(Store("s"), kind("c"))

    return cluster


def is_proved_within(kind, condition):
    within = eval(f"lambda world: {condition}")
    prop = always(bounded(within=within)(scenario_with(kind)))(lambda world: True)
    return str(check(prop, by=state_sets(), beyond_bound=False, max_worlds=5000)).startswith(
        "Holds (exhaustive"
    )


def hint_for(kind):
    scenario = scenario_of(scenario_with(kind))
    explore(scenario, by=bfs(), max_worlds=60)
    return growth_in(scenario)


@pytest.mark.parametrize(
    ("kind", "words"),
    [
        (Retrier, r"every Retrier has at most \d+ open calls?"),
        (Counter, r"every local `rounds` of Counter\.on_start is at most \d+"),
        (Collector, r"every local `seen` of Collector\.on_start has at most \d+ items?"),
        (Resender, r"every Store has at most \d+ waiting runs? of `acquire`"),
    ],
)
def test_a_chosen_bound_names_what_grows_and_its_code_gives_a_proof(kind, words):
    prop = always(scenario_with(kind))(lambda world: True)
    proof = bounded_proof_of(check(prop, by=state_sets(), max_worlds=60))
    assert re.fullmatch(words, proof.text)
    assert is_proved_within(kind, proof.condition)


@pytest.mark.parametrize(
    ("kind", "words"),
    [
        (Counter, "the local `rounds` of Counter.on_start has grown to "),
        (Collector, "the local `seen` of Collector.on_start has reached length "),
        (Starter, " runs of Starter.linger wait at once"),
        (Resender, "each copy that arrives starts another run of Store.acquire"),
    ],
)
def test_a_hint_names_what_grows_and_its_code_gives_a_proof(kind, words):
    hint = hint_for(kind)
    assert words in hint
    condition = re.search(r"within=lambda world: (.*)\) above", hint)[1]
    assert is_proved_within(kind, condition)


@pytest.mark.parametrize("kind", [Resender, Retrier])
def test_the_offer_of_a_bound_says_if_resent_copies_are_the_cause(kind):
    prop = always(scenario_with(kind))(lambda world: True)
    offer = proved_bound_in(explore(prop.scenario, prop, by=state_sets(), max_worlds=60))
    cause = "resend= queues copies without end, because each starts another run of Store.acquire; "
    assert offer.startswith(cause if kind is Resender else "for a verdict of Holds")


def test_a_loop_that_counts_without_a_local_is_named():
    assert hint_for(Looper).startswith("a `for` loop of Looper.on_start in test_growing_waits.py")


def test_a_bound_that_names_no_method_is_an_error():
    with pytest.raises(ProtocolError, match="Counter has no such method"):
        scenario_with(Counter)()["c"].waiting_in("on_strat")


def test_the_own_field_of_a_node_comes_before_what_its_view_adds():
    class Own(Retrier):
        open_calls: str = "mine"

    assert scenario_with(Retrier)()["c"].open_calls == 1
    assert scenario_with(Own)()["c"].open_calls == "mine"


def test_coverage_names_a_remote_method_and_none_of_the_added_handlers():
    report = explore(scenario_with(Resender), by=bfs(), max_worlds=20, coverage=True)
    assert report.handlers == {"Store.get": False, "Store.acquire": True}
    [line] = str(report.coverage).splitlines()[1:]
    assert line.endswith("Store.get: its request is never sent to it")


def test_a_local_that_is_not_deterministic_is_named():
    numbers = itertools.count()

    class Flaky(Node):
        async def on_start(self, host):
            await host.sleep(1)
            drawn = next(numbers)
            await host.until(lambda: drawn < 0)

    with pytest.raises(ProtocolError, match=r"`drawn` in on_start became \d+ and \d+ in two"):
        explore(scenario_with(Flaky), by=bfs())


@pytest.mark.slow
def test_a_bound_that_excludes_every_answer_says_so_in_words():
    cluster = bounded(within=lambda world: not world.in_flight_to("c"))(scenario_with(Retrier))
    report = explore(cluster, always(cluster)(lambda world: True), by=bfs(), max_depth=3)
    assert "Retrier's handling of each answer" in str([*report.warnings, *report.notes])
