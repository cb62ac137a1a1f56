"""`caches=`: a cache may lack entries, but what it holds must agree."""

import pytest

from happysim import Node, World, action, bfs, check, explore, guided, on, remote, simulated
from happysim.errors import ScenarioError
from happysim.front.reporting.results import result_of
from happysim.front.reporting.rows import row_of
from happysim.invariants import converges
from happysim.proofs import state_sets


class Origin(Node):
    value: object = 0

    @action(when=lambda self: not self.value)
    def write(self, host):
        self.value = 1

    @remote
    def get(self, host):
        host.send(host.sender, Cache.fill(self.value))


class Cache(Node):
    value: object = None

    def on_start(self, host):
        host.send("origin", Origin.get())

    @remote
    def fill(self, host, value):
        self.value = value
        host.set_timer("ttl", seconds=60)

    @on.timer("ttl")
    def expire(self, host):
        self.value = None
        host.send("origin", Origin.get())


class StaysEmpty(Cache):
    def expire(self, host):
        self.value = None


class NeverExpires(Cache):
    def expire(self, host):
        pass


class RefillsStale(Cache):
    first: object = None

    def fill(self, host, value):
        self.first = value if self.first is None else self.first
        super().fill(host, self.first)


class RestoresStale(Cache):
    """It is empty for most of the time."""

    old: object = None

    def expire(self, host):
        self.old = self.value
        self.value = None
        host.set_timer("restore", seconds=6000)

    @on.timer("restore")
    def restore(self, host):
        self.fill(host, self.old)


class Flaps(Cache):
    def expire(self, host):
        self.value = 7
        host.send("origin", Origin.get())


class NeverFills(Cache):
    def fill(self, host, value):
        pass


def service(kind=Cache, allows=()):
    return World.of(Origin("origin"), kind("cache"), allows=allows)


def agree(kind=Cache, updates="write", **arguments):
    return converges(service, value="value", updates=updates, kind=kind, **arguments)


@pytest.mark.parametrize("arguments", [{}, {"updates": None}, {"allows": ("repairs:ttl",)}])
def test_the_doubt_about_a_cache_shows_a_line_that_proves_it(arguments):
    [doubt] = check(agree(**arguments), by=bfs()).doubts
    assert "pass caches=Cache to converges" in doubt
    assert "repairs:" not in doubt
    assert check(agree(caches=Cache, **arguments), by=bfs()).holds


def test_that_doubt_is_printed_once():
    prop = agree()
    report = explore(prop.scenario, prop, by=bfs())
    row = row_of("", result_of(prop, report), report)
    assert "".join(row.details).count("no lasting agreement") == 1


def test_once_it_is_accepted_the_verdict_does_not_repeat_it():
    verdict = check(agree(allows=("maybe-diverged:converges",)), by=bfs())
    assert verdict.is_sampled
    assert "no lasting agreement" not in str(verdict)


def test_a_cache_may_stay_empty():
    assert check(agree(StaysEmpty, caches=Cache), by=bfs()).holds


SEARCHES = [bfs(), state_sets(), guided(runs=30), simulated(runs=10, until=300)]


@pytest.mark.parametrize("by", SEARCHES)
def test_each_strategy_accepts_a_correct_cache(by):
    verdict = check(agree(caches=Cache), by=by, workers=1)
    assert verdict.holds or (verdict.unknown and not verdict.doubts)


@pytest.mark.parametrize("by", [bfs(), state_sets(), simulated(runs=10, until=300)])
@pytest.mark.parametrize("kind", [NeverExpires, RefillsStale, RestoresStale])
def test_a_stale_entry_that_stays_or_comes_back_is_a_bug(kind, by):
    prop = agree(kind, caches=Cache, allows=("repairs:restore",) if kind is RestoresStale else ())
    assert check(prop, by=by, workers=1).broken


@pytest.mark.parametrize("allows", [(), ("repairs:ttl",)])
def test_a_cache_that_flaps_between_two_values_does_not_pass(allows):
    verdict = check(agree(Flaps, caches=Cache, allows=allows), by=bfs())
    assert verdict.broken if allows else verdict.doubts


def test_a_cache_that_never_fills_is_a_doubt():
    [doubt] = check(agree(NeverFills, caches=Cache), by=bfs()).doubts
    assert "no cache ever held a value" in doubt


@pytest.mark.parametrize(
    ("origin", "cache", "holds"),
    [
        ({"k": 1, "l": 2}, {"k": 1}, True),
        ({"k": 1, "l": 2}, {"k": 2}, False),
        ({"l": 2}, {"k": 1, "l": 2}, False),
        (None, 1, False),
    ],
)
def test_only_the_cache_may_lack_entries(origin, cache, holds):
    class Store(Node):
        value: object = None
        is_done: bool = False

        @action(when=lambda self: not self.is_done)
        def finish(self, host):
            self.is_done = True

    class Part(Store): ...

    def pair():
        return World.of(Store("origin", value=origin), Part("cache", value=cache))

    verdict = check(converges(pair, value="value", caches=Part), by=bfs())
    assert verdict.holds if holds else verdict.broken


def test_a_number_of_caches_goes_to_the_scenario():
    def sized(caches=1):
        return World.of(Origin("origin"), *(Cache(f"c{index}") for index in range(caches)))

    assert len(converges(sized, value="value", caches=2).scenario.tables.names) == 3
    assert check(converges(sized, value="value", caches=Cache), by=bfs()).holds
    with pytest.raises(ScenarioError, match="caches='c0' is not a class of nodes"):
        agree(caches="c0")
