"""A method names its sleeps, timeouts and resends in fairness rules, a `Timing` and `margin`."""

from contextlib import suppress

import pytest

from happysim import (
    HappysimError,
    Node,
    ScenarioError,
    Timing,
    World,
    action,
    always,
    bfs,
    by_rank,
    check,
    eventually,
    guided,
    margin,
    on,
    patient,
    portfolio,
    remote,
    shrink,
    simulated,
    unfair,
    uniform,
    weakly_fair,
)
from tests.support.waiting import Store


class Racer(Node):
    """`short` waits for 1 s and `long` for 10 s, both as `how` says. `first` has ended first."""

    how: str = "sleep"
    first: str = ""

    def on_start(self, host):
        host.start(self.long(host))
        host.start(self.outer(host))

    async def long(self, host):
        await self.wait(host, 10)
        self.first = self.first or "long"

    async def outer(self, host):
        # The second wait has the text of the first, but other methods.
        await self.wait(host, 1)
        await self.short(host)

    async def short(self, host):
        await self.wait(host, 1)
        self.first = self.first or "short"

    async def wait(self, host, seconds):
        with suppress(TimeoutError):
            if self.how == "sleep":
                await host.sleep(seconds)
            elif self.how == "until":
                await host.until(lambda: False, timeout=seconds)
            else:
                await host.call("mute", Mute.ask(), timeout=seconds)


class Mute(Node):
    @remote
    async def ask(self, host):
        await host.until(lambda: False)


def race(how, timers=None):
    timing = None if timers is None else Timing(latency=(0, 0.1), timers=dict(timers))
    return World.of(Racer("r", how=how), Mute("mute"), timing=timing)


def short_is_first(world):
    return world["r"].first != "long"


WAITS = {"sleep": "sleep-in", "until": "timeout-in", "call": "timeout-of-call"}
STRATEGIES = {
    "bfs": bfs(),
    "uniform": uniform(runs=20),
    "guided": guided(runs=20),
    "simulated": simulated(runs=3, until=60),
}


@pytest.mark.parametrize("by", STRATEGIES.values(), ids=STRATEGIES)
@pytest.mark.parametrize("how", WAITS)
def test_a_timing_gives_the_waits_of_one_method_their_delay(how, by):
    def verdict(**timers):
        prop = always(race, how=how, timers=tuple(timers.items()))(short_is_first)
        return check(prop, by=by, workers=1)

    assert not verdict().broken
    assert not verdict(short=(8, 8)).broken  # 1 + 8 < 10
    assert not verdict(outer=(6, 6), short=(1, 1)).broken  # The innermost name applies.
    assert verdict(outer=(6, 6)).broken  # 6 + 6 > 10
    assert verdict(**{WAITS[how]: (3, 3)}).broken
    assert verdict(**{f"{WAITS[how]} 'long'": (1, 1)}).broken
    assert shrink(verdict(short=(9.5, 9.5)), quick=True).broken


@pytest.mark.parametrize("how", WAITS)
@pytest.mark.parametrize(
    ("name", "safe", "value"), [("short", "below", 9), ("outer", "below", 5), ("long", "above", 2)]
)
def test_margin_varies_the_waits_of_one_method(how, name, safe, value):
    pytest.importorskip("z3")
    found = margin(always(race, how=how, timers=())(short_is_first), f"timer {name}", safe=safe)
    assert found.value == value
    assert found.broken.broken


class ReadsItsClock(Racer):
    async def wait(self, host, seconds):
        began = host.now_seconds
        await super().wait(host, seconds)
        assert host.now_seconds > began


@pytest.mark.parametrize(("seconds", "is_broken"), [(8, False), (9.5, True)])
def test_the_delay_also_applies_if_handlers_read_their_clocks(seconds, is_broken):
    timing = Timing(latency=(0, 0.1), timers={"short": (seconds, seconds)})
    prop = always(lambda: World.of(ReadsItsClock("r", how="call"), Mute("mute"), timing=timing))
    assert check(prop(short_is_first), by=uniform(runs=50), workers=1).broken == is_broken


@pytest.mark.parametrize(("seconds", "is_broken"), [(8, False), (9.5, True)])
def test_and_in_a_check_of_liveness(seconds, is_broken):
    prop = eventually(race, how="call", timers=(("short", (seconds, seconds)),))
    goal = prop(lambda world: world["r"].first == "short")
    assert check(goal, by=guided(runs=30), workers=1).broken == is_broken


def test_margin_over_zones_knows_the_methods_too():
    pytest.importorskip("z3")
    timing = Timing(latency=(0, 0.1), loses=False)
    prop = always(lambda: World.of(Racer("r", how="call"), Mute("mute"), timing=timing))
    assert margin(prop(short_is_first), "timer short").value == 9


def test_a_turn_is_not_a_timeout():
    with pytest.raises(HappysimError, match=r"it has 'long', 'outer', 'short', 'wait'$"):
        race("sleep", {"wake-in": (1, 1)})
    with pytest.raises(HappysimError, match="no timer 'wake-in'"):
        margin(always(race, how="sleep", timers=())(short_is_first), "timer wake-in")
    with pytest.raises(HappysimError, match="no timer 'wake-in'"):
        check(eventually(race, how="sleep", fair=patient("wake-in"))(short_is_first), by=bfs())


@pytest.mark.parametrize("view", [None, by_rank("unused")], ids=["states", "view"])
@pytest.mark.parametrize("how", WAITS)
def test_a_fairness_rule_applies_to_the_waits_of_one_method(how, view):
    def holds(*rules):
        prop = eventually(race, how=how, fair=rules, view=view)(
            lambda world: bool(world["r"].first)
        )
        return check(prop, by=bfs(), workers=1).holds

    assert holds(unfair("long"))
    assert holds(unfair("r short"))
    assert not holds(unfair("long", "r short"))
    assert not holds(unfair(WAITS[how]))
    assert holds(unfair(WAITS[how]), weakly_fair("outer"))
    assert not holds(unfair(WAITS[how]), weakly_fair("short"))


class Asker(Node):
    """Retries `ask` at each timeout, while `probe` makes calls that get the same numbers."""

    is_done: bool = False

    async def on_start(self, host):
        await self.probe(host)
        await self.ask(host)

    async def probe(self, host):
        with suppress(TimeoutError):
            await host.call("s", Store.echo(0), timeout=1)

    async def ask(self, host):
        with suppress(TimeoutError):
            self.is_done = await host.call("s", Store.echo(True), timeout=1)


@pytest.mark.parametrize("by", [bfs(), portfolio()], ids=["bfs", "portfolio"])
@pytest.mark.parametrize(
    ("name", "holds"), [("ask", True), ("probe", False), ("timeout-of-call", True)]
)
def test_patient_tells_the_timeouts_of_two_methods_apart(name, holds, by):
    prop = eventually(lambda: World.of(Asker("a"), Store("s")), fair=patient(name))
    verdict = check(prop(lambda world: world["a"].is_done), by=by, workers=1)
    assert (verdict.holds, verdict.broken) == (holds, not holds)
    if verdict.broken:
        assert shrink(verdict, quick=True).broken


class Resender(Node):
    is_done: bool = False

    async def on_start(self, host):
        await host.call("s", Counter.count(), resend=5)


class Counter(Node):
    requests: int = 0

    @remote
    def count(self, host):
        self.requests = min(2, self.requests + 1)


@pytest.mark.parametrize("name", ["on_start", "resend-of-call 'on_start'"])
def test_a_resend_has_the_name_of_its_method(name):
    def verdict(timers):
        timing = Timing(latency=(1, 2), timers=timers, loses=False)
        prop = always(lambda: World.of(Resender("r"), Counter("s"), timing=timing))
        return check(prop(lambda world: world["s"].requests < 2), by=bfs(), workers=1)

    assert verdict({}).holds
    assert verdict({name: (1, 1)}).broken


class Namesakes(Node):
    order: tuple[str, ...] = ()

    def on_start(self, host):
        host.set_timer("renew", seconds=1)

    @on.timer("renew")
    async def renew(self, host):
        await host.sleep(1)
        self.order += ("renewed",)

    @action(when=lambda self: not self.order)
    async def work(self, host):
        self.order += ("began",)
        await host.sleep(1)
        self.order += ("ended",)


def test_a_timer_and_an_action_keep_their_names():
    def has_ended(world):
        return "began" not in world["n"].order or "ended" in world["n"].order

    def holds(rule):
        prop = eventually(lambda: World.of(Namesakes("n")).step("act n work"), fair=rule)
        return check(prop(has_ended), by=bfs(), workers=1).holds

    assert holds(unfair("work"))
    assert not holds(unfair("sleep-in 'work'"))
    world = World.of(Namesakes("n"), timing=Timing(timers={"renew": (5, 5)}))
    prop = always(lambda: world)(
        lambda world: world.now_seconds < 7 or "renewed" in world["n"].order
    )
    assert not check(prop, by=simulated(runs=1, until=20)).broken


class Beats(Node):
    is_done: bool = False

    async def on_start(self, host):
        host.start(self.finish(host))
        while True:
            await host.sleep(1)

    async def finish(self, host):
        await host.sleep(1)
        self.is_done = True


def test_under_a_view_one_sleep_does_not_stand_in_for_another():
    prop = eventually(lambda: World.of(Beats("b")), view=by_rank("unused"))
    assert check(prop(lambda world: world["b"].is_done), by=bfs(), workers=1).holds


class Chooser(Node):
    """Waits for 5 s in one of its methods. Its timer fires after 3 s."""

    way: str = ""
    first: str = ""

    def on_start(self, host):
        host.set_timer("bell", seconds=3)
        host.start(self.go(host))

    @on.timer("bell")
    def ring(self, host):
        self.first = self.first or "bell"

    async def go(self, host):
        if self.way == "gather":
            await self.both(host)
        elif host.choose([False, True]):
            await self.left(host)
        else:
            await self.right(host)
        self.first = self.first or "go"

    async def left(self, host):
        await host.sleep(5)

    async def right(self, host):
        await host.sleep(5)

    async def both(self, host):
        await host.gather(self.left(host), self.right(host))


def choosing(way="", quick=None):
    timing = quick and Timing(latency=(0, 1), timers={quick: (1, 1)})
    return World.of(Chooser("c", way=way), timing=timing)


def bell_is_first(world):
    return world["c"].first != "go"


@pytest.mark.parametrize("quick", ["left", "right"])
def test_a_proof_keeps_apart_two_waits_with_one_text_and_delay(quick):
    assert check(always(choosing, quick=quick)(bell_is_first), workers=1).broken


def test_a_method_names_the_waits_of_the_methods_that_it_gathers():
    assert check(always(choosing, way="gather", quick="both")(bell_is_first), workers=1).broken

    @eventually(choosing, way="gather", fair=[unfair("both"), unfair("bell")])
    def ends(world):
        return world["c"].first != ""

    assert check(ends, workers=1).broken


@pytest.mark.parametrize("caller", ["left", "right"])
def test_a_method_no_longer_names_the_wait_of_a_part_that_it_has_left(caller):
    class Leaving(Node):
        is_done: bool = False

        async def on_start(self, host):
            with suppress(ValueError):
                if host.choose([False, True]):
                    await self.left(host)
                else:
                    await self.right(host)

        async def left(self, host):
            await host.gather(self.nap(host), self.fail(host))

        async def right(self, host):
            await host.gather(self.nap(host), self.fail(host))

        async def nap(self, host):
            await host.sleep(1)
            self.is_done = True

        async def fail(self, host):
            raise ValueError

    @eventually(lambda: World.of(Leaving("n")), fair=unfair(caller))
    def ends(world):
        return world["n"].is_done

    assert check(ends, workers=1).holds


def test_a_simulation_goes_on_with_a_part_that_its_caller_has_left():
    class Leaving(Node):
        is_done: bool = False

        async def on_start(self, host):
            with suppress(ValueError):
                await host.gather(self.nap(host), self.fail(host))

        async def nap(self, host):
            await host.sleep(2)
            self.is_done = True

        async def fail(self, host):
            await host.sleep(1)
            raise ValueError

    @always(lambda: World.of(Leaving("n")))
    def never_ends(world):
        return not world["n"].is_done

    verdict = check(never_ends, by=simulated(runs=1, until=5, workers=1))
    assert verdict.broken
    assert verdict.of.name == "never_ends"


def test_a_method_that_only_starts_another_names_no_wait():
    class Starter(Node):
        async def on_start(self, host):
            host.start(self.nap(host))

        async def nap(self, host):
            await host.sleep(5)

    with pytest.raises(ScenarioError, match="on_start"):
        World.of(Starter("n"), timing=Timing(timers={"on_start": (1, 1)}))
