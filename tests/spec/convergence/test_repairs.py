"""Only the steps on the list repair, in each engine. The advice of a warning can be pasted in."""

import ast
import re
from contextlib import suppress
from pathlib import Path

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    bfs,
    call,
    check,
    guided,
    induction,
    message,
    on,
    remote,
    shrink,
    simulated,
    uniform,
)
from happysim.front.reporting.screen import Screen
from happysim.front.reporting.verdict_lines import note_lines
from happysim.invariants import converges
from happysim.model.note import REPAIRS
from happysim.networks import tcp
from happysim.proofs import state_sets
from happysim.trace.file.record import trace_of
from happysim.trace.replay import replay
from tests.spec.convergence import carts
from tests.spec.convergence.carts import Acting, Added, Cart, shop
from tests.support.tables import combinations


def verdict_of(scenario, updates=None, by=None, **arguments):
    prop = converges(scenario, value="has_item", updates=updates, **arguments)
    return check(prop, by=by or bfs(), workers=1, max_worlds=3000)


def warnings_of(verdict):
    return " ".join(note for note in verdict.notes if note.is_caveat)


def advice_of(verdict):
    [argument] = set(re.findall(r'updates=("[^"]*"|\[[^]]*\])', warnings_of(verdict)))
    return ast.literal_eval(argument)


def is_proved(verdict):
    return verdict.holds and not warnings_of(verdict)


# -- a write is no repair --------------------------------------------------------------------------

# In each design a second write makes up for a lost message. Each has the name of that write.
LOSSY = {
    "loop of calls": ({"user": carts.Calling}, "user"),
    "two calls": ({"user": carts.CallingTwice}, "user"),
    "declared client": ({"user": carts.Declared}, "user"),
    "plain messages": ({"user": carts.Sending}, "user"),
    "user that sleeps": ({"user": carts.Sleeping}, "shop"),
    "after a sleep": ({"cart": carts.AfterSleep}, "buy"),
    "under a lock": ({"cart": carts.UnderLock}, "buy"),
    "started by a timer": ({"cart": carts.StartedByTimer}, "buy"),
    "woken by a timer": ({"cart": carts.WokenByTimer}, "buy"),
    "after a call": ({"cart": carts.AfterCall}, "buy"),
    "action that waits": ({"cart": carts.AsyncAction}, "buy"),
}


@pytest.mark.parametrize("updates", [None, []])
@pytest.mark.parametrize("design", LOSSY)
def test_the_warning_names_the_write_and_that_name_shows_the_bug(design, updates):
    arguments, name = LOSSY[design]
    advice = advice_of(verdict_of(shop, updates, **arguments))
    assert advice == name
    verdict = shrink(verdict_of(shop, advice, **arguments))
    assert "if the updates stop here" in verdict.reason


@pytest.mark.parametrize("design", LOSSY)
def test_without_the_loss_each_design_is_proved(design):
    arguments, name = LOSSY[design]
    assert is_proved(verdict_of(shop, None, drops=0, **arguments))
    assert is_proved(verdict_of(shop, name, drops=0, **arguments))


@pytest.mark.parametrize("updates", [None, []])
@pytest.mark.parametrize("cart", [carts.CallingReplica, carts.SendingReplica])
def test_a_replica_whose_answers_prompt_its_writes_is_never_proved(cart, updates):
    advice = advice_of(verdict_of(shop, updates, cart=cart))
    assert "is named as a write but" in warnings_of(verdict_of(shop, advice, cart=cart))


@pytest.mark.parametrize(
    ("user", "updates"),
    [
        (carts.Calling, Cart.add),
        (carts.Calling, "add"),
        (carts.Calling, "Cart.add"),
        (carts.Calling, carts.Calling),
        (carts.Calling, carts.Calling.on_start),
        (carts.Declared, Cart.add),
        (carts.Declared, "Declared.on_start"),
        (carts.Sending, carts.Write),
        (carts.Sleeping, carts.Sleeping.shop),
        (carts.Sleeping, "Sleeping.shop"),
    ],
)
def test_updates_takes_a_client_a_request_or_a_method(user, updates):
    assert verdict_of(shop, updates, user=user).broken
    assert is_proved(verdict_of(shop, updates, user=user, drops=0))


ENGINES = {
    "sets": state_sets(),
    "uniform": uniform(runs=100),
    "guided": guided(runs=500),
}


@pytest.mark.parametrize(("design", "engine"), combinations(LOSSY, ENGINES))
def test_no_strategy_takes_the_write_for_a_repair(design, engine):
    arguments, name = LOSSY[design]
    unnamed = verdict_of(shop, None, ENGINES[engine], **arguments)
    assert unnamed.unknown
    named = verdict_of(shop, name, ENGINES[engine], **arguments)
    if engine == "sets":  # It reports a failure only if its first candidate replays.
        assert not named.holds
    else:
        assert warnings_of(unnamed)
        assert named.broken


class Mute(Cart):
    def tell(self, host):
        """Its message is always lost."""


class Slow(Node):
    async def on_start(self, host):
        await host.call("a", Cart.add())
        await host.sleep(100)
        await host.call("b", Cart.add())


@pytest.mark.parametrize("timing", [None, Timing(latency=(0, 0.1))], ids=["simulated", "timed"])
def test_nor_does_a_run_in_virtual_time(timing):
    def mute():
        return World.of(Mute("a"), Mute("b"), Slow("user"), timing=timing)

    by = bfs() if timing else simulated(runs=2, until=5)
    advice = advice_of(verdict_of(mute, None, by))
    assert advice == "user"
    assert not verdict_of(mute, advice, by).holds


# -- repairs that wait -----------------------------------------------------------------------------


class Applying(Acting):
    """Applies the other cart's message in a later step."""

    has_news: bool = False


class InStartedMethod(Applying):
    def added(self, host, sender, added):
        host.start(self.apply(host))

    async def apply(self, host):
        self.has_item = True


class AfterUntil(Applying):
    async def on_start(self, host):
        await host.until(lambda: self.has_news)
        self.has_item = True

    def added(self, host, sender, added):
        self.has_news = True


class Locked(Applying):
    async def on_start(self, host):
        async with host.lock():
            await host.sleep(1)

    @on(Added)
    async def added(self, host, sender, added):
        async with host.lock():
            self.has_item = True


class PullsUnderLock(Locked):
    def tell(self, host):
        """Only the other cart's question spreads the item."""

    async def on_start(self, host):
        await host.gather(Locked.on_start(self, host), self.pull(host))

    async def pull(self, host):
        while not self.has_item:
            await host.sleep(1)
            has_item = await host.call(self.other, Cart.read())
            async with host.lock():
                self.has_item |= has_item


@pytest.mark.parametrize("updates", [None, "buy"])
@pytest.mark.parametrize("cart", [InStartedMethod, AfterUntil, Locked, PullsUnderLock])
def test_gossip_that_is_applied_in_a_later_step_repairs(cart, updates):
    assert is_proved(verdict_of(shop, updates, cart=cart, drops=0))


class Replicating(Cart):
    """Its write is complete only after several calls, and is sent again if it is lost."""

    @action(when=lambda self: self.name == "a" and not self.has_item)
    async def buy(self, host):
        await self.replicate(host)

    async def replicate(self, host):
        await host.call("b", Cart.read())
        await host.call("b", Replicating.copy())
        await host.sleep(1)
        self.has_item = True

    @remote
    def copy(self, host):
        self.has_item = True


class ReplicatingInLoop(Replicating):
    @action(when=lambda self: False)
    def buy(self, host):
        """Its loop writes instead."""

    async def on_start(self, host):
        while self.name == "a":
            await host.sleep(1)
            async with host.lock():
                await self.replicate(host)


@pytest.mark.parametrize("cart", [Replicating, ReplicatingInLoop])
def test_a_named_write_that_has_begun_may_finish(cart):
    advice = advice_of(verdict_of(shop, None, cart=cart, drops=0))
    assert is_proved(verdict_of(shop, advice, cart=cart, drops=0))


class Relayed(Acting):
    def tell(self, host):
        host.send("user", Added())


class Relay(Node):
    @on(Added)
    def pass_on(self, host, sender, added):
        host.send("b" if sender == "a" else "a", added)


def test_a_relay_repairs_once_the_writes_are_named():
    relayed = {"cart": Relayed, "user": Relay, "drops": 0}
    assert advice_of(verdict_of(shop, None, **relayed)) == "buy"
    assert is_proved(verdict_of(shop, "buy", **relayed))


class Gateway(Node):
    @on(carts.Write)
    async def pass_on(self, host, sender, write):
        await host.call("a", Cart.add())
        await host.call("b", Cart.add())
        host.respond(None)


def write_once():
    yield call("gateway", carts.Write())


@pytest.mark.parametrize("updates", ["user", carts.Write, [carts.Write, Cart.add]])
def test_a_gateway_passes_on_a_request_that_it_has_accepted(updates):
    def fanned_out():
        return World.of(Mute("a"), Mute("b"), Gateway("gateway"), Script("user", write_once))

    assert is_proved(verdict_of(fanned_out, updates))


class Namesake(Node):
    async def on_start(self, host):
        await host.sleep(1)
        await host.call("a", Cart.add())
        await host.call("b", Cart.add())


def test_the_advice_has_the_class_of_a_method_whose_name_another_class_uses():
    arguments = {"cart": Locked, "user": Namesake}
    assert advice_of(verdict_of(shop, None, **arguments)) == ["Namesake.on_start", "buy"]


class Prompted(Node):
    """Its action only begins a series of writes."""

    has_begun: bool = False

    @action(when=lambda self: not self.has_begun)
    def begin(self, host):
        self.has_begun = True
        host.start(self.shop(host))

    async def shop(self, host):
        await host.call("a", Cart.add())
        await host.call("b", Cart.add())


class Spreading(Prompted, client=False):
    """Its calls carry one write to both carts."""


def test_a_node_that_writes_and_only_calls_is_a_client_unless_its_class_denies_that():
    verdict = verdict_of(shop, "begin", user=Prompted)
    assert "client=False" in warnings_of(verdict)
    assert verdict_of(shop, advice_of(verdict), user=Prompted).broken
    assert is_proved(verdict_of(shop, "begin", cart=Mute, user=Spreading, drops=0))


class Flipping(Cart):
    """Counts its writes, so that no state repeats."""

    writes: int = 0

    @remote
    def flip(self, host):
        self.writes += 1
        self.has_item = not self.has_item
        host.send("relay", Added())

    def added(self, host, sender, added):
        self.has_item = not self.has_item


class Restless(Node):
    async def on_start(self, host):
        while True:
            await host.call("a", Flipping.flip())


def test_values_that_only_unnamed_writes_keep_changing_are_not_accused():
    def flipped():
        return World.of(Flipping("a"), Flipping("b"), Relay("relay"), Restless("user"))

    prop = converges(flipped, value="has_item")
    assert advice_of(check(prop, by=bfs(), max_depth=2)) == "user"


def two_calls():
    return shop(user=carts.Calling)


carts_agree = converges(two_calls, value="has_item", updates="user")


def test_a_replay_does_not_take_the_next_call_for_a_repair():
    trace = trace_of(shrink(check(carts_agree, by=bfs())))
    assert replay(trace, Path(__file__).parents[3]).broken


class Gossiping(Cart):
    def on_start(self, host):
        host.set_timer("gossip")

    @on.timer("gossip")
    def gossip(self, host):
        if self.has_item:
            self.tell(host)
        host.set_timer("gossip")


@pytest.mark.parametrize("updates", [None, "user"])
def test_gossip_is_proved_although_a_client_calls_forever(updates):
    assert is_proved(verdict_of(shop, updates, state_sets(), cart=Gossiping, user=carts.Calling))


class Reconnecting(Cart):
    """Its write and its gossip may both wait on a connection that ends."""

    async def on_start(self, host):
        if self.name == "a":
            await host.gather(self.buy(host), self.gossip(host))

    async def buy(self, host):
        await host.sleep(1)
        self.has_item = True
        with suppress(ConnectionError):
            await host.call("b", Cart.read())

    async def gossip(self, host):
        while True:
            await host.sleep(1)
            with suppress(ConnectionError):
                await host.call("b", Cart.add() if self.has_item else Cart.read())


def test_the_end_of_a_connection_lets_a_named_write_finish():
    def connected():
        return World.of(*map(Reconnecting, "ab"), network=tcp(), faults=Faults(resets=1))

    assert is_proved(verdict_of(connected, "buy"))


# -- writes that no trial sees, and steps of clients that change nothing themselves ---------------


class ReadRepairing(Acting):
    @remote
    def read(self, host):
        if self.has_item:
            self.tell(host)


class Reader(Node):
    async def on_start(self, host):
        while True:
            await host.call("a", Cart.read())
            await host.call("b", Cart.read())


class LateWriter(Node):
    async def on_start(self, host):
        for _ in range(10):
            await host.sleep(1)
        while True:
            await host.call(host.choose("ab"), Cart.add())


class Scrubber(Reader, client=False):
    """Its reads are part of the service."""


@pytest.mark.parametrize(("user", "advice"), [(Reader, "client=False"), (LateWriter, "on_start")])
def test_a_node_that_only_calls_is_a_client_whether_or_not_it_is_seen_to_write(user, advice):
    verdict = verdict_of(shop, "buy", cart=ReadRepairing, user=user)
    assert advice in warnings_of(verdict)
    assert verdict_of(shop, advice_of(verdict), cart=ReadRepairing, user=user).broken


def test_a_node_that_only_calls_repairs_if_its_class_says_that_it_is_not_a_client():
    assert not warnings_of(verdict_of(shop, "buy", cart=ReadRepairing, user=Scrubber))


class ReadingCart(ReadRepairing, client=True):
    async def on_start(self, host):
        while True:
            await host.call(self.other, Cart.read())


def test_a_replica_that_is_a_client_need_not_begin_another_operation():
    verdict = verdict_of(shop, "buy", cart=ReadingCart)
    assert any("remove client=True" in note for note in verdict.notes)
    assert verdict_of(shop, advice_of(verdict), cart=ReadingCart).broken


@message
class Token:
    adds_item: bool = False


class TakingTurns(Cart):
    """The cart that has the token may write."""

    def on_start(self, host):
        if self.name == "a":
            host.send("b", Token())

    @on(Token)
    def take_turn(self, host, sender, token):
        if host.choose([False, True]):
            self.put(host)
        host.send(sender, Token())


class GivingOrders(TakingTurns):
    @on(Token)
    def take_turn(self, host, sender, token):
        if token.adds_item:
            self.put(host)
        host.send(sender, Token(adds_item=host.choose([False, True])))


class CallingFirst(TakingTurns):
    @on(Token)
    async def take_turn(self, host, sender, token):
        if host.choose([False, True]):
            self.put(host)
        await host.call(sender, Cart.read())
        host.send(sender, Token())


class StartedByTimer(TakingTurns):
    def on_start(self, host):
        if self.name == "a":
            host.set_timer("begin")

    @on.timer("begin")
    def begin(self, host):
        host.send("b", Token())


@pytest.mark.parametrize(
    ("cart", "updates"),
    [
        (TakingTurns, None),
        (TakingTurns, "Token"),
        (GivingOrders, None),
        (CallingFirst, None),
        (StartedByTimer, "begin"),
    ],
)
def test_a_message_that_goes_round_and_chooses_its_writes_is_no_repair(cart, updates):
    assert "`Token`" in warnings_of(verdict_of(shop, updates, cart=cart))
    assert not verdict_of(shop, updates, cart=cart, drops=0).broken


class Ignoring(Gossiping):
    @on(Added)
    def added(self, host, sender, added):
        if host.choose([False, True]):
            self.has_item = True


def test_gossip_that_may_be_ignored_still_repairs():
    assert not warnings_of(verdict_of(shop, "add", cart=Ignoring, user=carts.CallingTwice))


# -- each pass says what it has taken for repairs --------------------------------------------------


class LateWriter(Cart):
    """Writes too late for any trial to see it."""

    async def on_start(self, host):
        for _ in range(33):
            await host.sleep(1)
        await host.call(self.other, Cart.add())


class Syncing(Cart):
    def on_start(self, host):
        host.set_timer("gossip")
        host.set_timer("shop")

    @on.timer("shop")
    def shop(self, host):
        self.put(host)

    @on.timer("gossip")
    def gossip(self, host):
        host.set_timer("gossip")
        self.sync(host)

    @action
    def sync(self, host):
        if self.has_item:
            self.tell(host)


def pair_of(kind):
    return World.of(kind("a"), kind("b"), faults=Faults(drops=1))


def repairs_of(verdict):
    [note] = [note for note in verdict.notes if note.detail == REPAIRS]
    assert not note.is_caveat
    assert "updates=" in note
    screen = Screen(print, None)
    assert not list(note_lines([note], screen, is_verbose=False))
    assert list(note_lines([note], screen, is_verbose=True))
    return re.findall(r"the (\w+ `.*?`)", note)


def test_a_pass_names_a_write_that_it_has_taken_for_a_repair():
    verdict = verdict_of(pair_of, kind=LateWriter)
    assert verdict.holds
    assert repairs_of(verdict) == ["method `on_start`"]
    named = verdict_of(pair_of, "on_start", kind=LateWriter)
    assert named.broken
    assert not named.notes


class Reloading(Node):
    has_item: bool = False
    reloads: bool = False

    @action(when=lambda self: not self.has_item)
    def add(self, host):
        self.has_item = True
        host.broadcast(Reloading.store())
        if self.reloads:
            host.set_timer("reload")

    @remote
    def store(self, host):
        self.has_item = True

    @on.timer("reload")
    def reload(self, host):
        pass


@pytest.mark.parametrize(("reloads", "listed"), [(False, []), (True, ["timer `reload`"])])
def test_a_proof_lists_no_timer_that_is_never_set(reloads, listed):
    def pair():
        return World.of(Reloading("a", reloads=reloads), Reloading("b"))

    assert repairs_of(check(converges(pair, value="has_item", updates="add"))) == listed


def test_a_strategy_that_cannot_check_it_assumes_nothing():
    pytest.importorskip("z3")
    verdict = verdict_of(pair_of, by=induction(), kind=Syncing)
    assert "does not support" in verdict.reason
    assert all(note.detail != REPAIRS for note in verdict.notes)


@pytest.mark.parametrize("by", [state_sets(), uniform(runs=3), simulated(runs=2, until=5)])
def test_the_listed_repairs_omit_the_writes_in_each_engine(by):
    assert repairs_of(verdict_of(pair_of, by=by, kind=Syncing)) == ["timer `gossip`"]
    named = verdict_of(pair_of, "shop", by=by, kind=Syncing)
    assert repairs_of(named) == ["timer `gossip`"]
    (doubt,) = (note for note in named.doubts if "the action `sync`" in note)
    assert 'add "sync" to updates=' in doubt.answer
    assert 'allows=["repairs:sync"]' in doubt.answer
