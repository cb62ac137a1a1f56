"""`fencing_monotonic` over the fields of nodes, in designs without client scripts."""

import pytest

from happysim import (
    Faults,
    HappysimError,
    Node,
    World,
    action,
    check,
    durable,
    message,
    on,
    replay,
    simulated,
)
from happysim.invariants import fencing_monotonic


@message
class Ask:
    pass


@message
class Granted:
    revision: int
    token: int


class Issuer(Node):
    """Takes the lock from its holder for whoever asks. A crash resets its counter."""

    revision: int = durable(0)
    counter: int = 0

    @on(Ask)
    def grant(self, host, sender, ask):
        self.revision, self.counter = self.revision + 1, self.counter + 1
        host.reply(Granted(self.revision, self.counter))


class DurableIssuer(Issuer):
    counter: int = durable(0)


class Worker(Node):
    asks: int = durable(2)
    place: int = 0
    token: int = 0

    @action(when=lambda self: self.asks)
    def ask(self, host):
        self.asks -= 1
        host.send("issuer", Ask())

    @on(Granted)
    def take(self, host, sender, granted):
        self.place, self.token = granted.revision, granted.token


def service(kind):
    return World.of(kind("issuer"), Worker("a"), Worker("b", asks=1), faults=Faults(crashes=1))


def test_a_counter_that_a_crash_resets_is_found_and_late_replies_are_not_accused():
    accessors = {"token": "token", "order": "place"}
    assert "token 1" in check(fencing_monotonic(service, **accessors, kind=Issuer)).reason
    verdict = check(fencing_monotonic(service, **accessors, kind=DurableIssuer))
    assert verdict.holds
    assert not any("vacuous" in each for each in verdict.notes)


class Standby(Node):
    """Takes over in a new view, with the last counter that has reached it."""

    has_views_in_tokens: bool = False
    view: int = 0
    counter: int = 0
    token: object = None

    @action(when=lambda self: not self.view)
    def take_over(self, host):
        self.view = "ab".index(self.name) + 1

    @action(when=lambda self: self.view and self.counter < 2)
    def grant(self, host):
        self.counter += 1
        self.token = (self.view, self.counter) if self.has_views_in_tokens else self.counter
        host.broadcast(Granted(self.view, self.counter))

    @on(Granted)
    def copy(self, host, sender, granted):
        self.counter = max(self.counter, granted.token)


@pytest.mark.parametrize("is_fixed", [False, True])
def test_a_counter_that_lags_at_a_failover_is_found(is_fixed):
    pair = World.of(*(Standby(name, has_views_in_tokens=is_fixed) for name in "ab"))
    verdict = check(fencing_monotonic(pair, token="token", order="view"))
    assert (verdict.holds, verdict.broken) == (is_fixed, not is_fixed)


class Holder(Node):
    """Goes through its `grants`, each a (lock, order, token)."""

    grants: tuple = ()
    lock: str = ""
    place: object = None
    token: object = None

    @action(when=lambda self: self.grants)
    def advance(self, host):
        (self.lock, self.place, self.token), *rest = self.grants
        self.grants = tuple(rest)


def holders(a, b):
    return World.of(*(Holder(n, grants=tuple(g)) for n, g in (("a", a), ("b", b))))


ORDERED, NONE = {"order": "place"}, ("x", None, None)
CASES = [
    (ORDERED, [("x", 2, 5)], [("x", 1, 4)], ""),
    (ORDERED, [("x", 2, 5), NONE, ("x", 2, 5)], [("x", 1, 4)], ""),
    (ORDERED, [("x", 2, 4)], [("x", 1, 5)], "a got token 4 in grant 2 after b had got token 5 in"),
    (ORDERED, [("x", 1, 5)], [("x", 1, 5)], "a and b both got token 5"),
    (ORDERED, [("x", 1, 5), ("x", 1, 4)], [], "a got token 4 in grant 1 after a had got token 5"),
    ({**ORDERED, "lock": "lock"}, [("x", 2, 4)], [("y", 1, 5)], ""),
    (ORDERED, [("x", 1, 0)], [("x", 2, 0)], "b got token 0 in grant 2 after a had got token 0"),
    (ORDERED, [("x", 1, 0)], [("x", 2, 1)], ""),
    ({**ORDERED, "holds": lambda node: bool(node.lock)}, [("x", 0, 0)], [("x", 0, 0)], "a and b"),
]


@pytest.mark.parametrize("by", [None, simulated(runs=1, until=30)], ids=["search", "simulation"])
@pytest.mark.parametrize(("accessors", "a", "b", "reason"), CASES)
def test_verdict_and_explanation(accessors, a, b, reason, by):
    prop = fencing_monotonic(holders, token="token", of=Holder, **accessors, a=a, b=b)
    verdict = check(prop, by=by)
    assert verdict.broken == bool(reason)
    assert not reason or verdict.reason.startswith(reason)


def test_orders_that_cannot_be_compared_are_an_error():
    grants = {"a": [("x", None, 1)], "b": [("x", 1, 2)]}
    with pytest.raises(HappysimError, match="have no order; let token= and order="):
        check(fencing_monotonic(holders, token="token", order="place", **grants))


def test_the_token_has_to_be_named():
    with pytest.raises(HappysimError, match="needs token="):
        check(fencing_monotonic(holders, order="place", a=[], b=[]))


def test_a_scenario_keeps_its_own_parameter_order():
    prop = fencing_monotonic(lambda order: World.of(*map(Holder, order)), order="ba")
    assert prop.scenario.arguments == (("order", "ba"),)


def test_grants_without_an_order_are_an_error():
    grants = {"a": [("x", None, 1)], "b": [("x", None, 2)]}
    with pytest.raises(HappysimError, match="have no order"):
        check(fencing_monotonic(holders, token="token", order="place", **grants))


def test_a_dict_of_tokens_is_an_error():
    grants = {"a": [("x", 1, {"x": 1})], "b": []}
    with pytest.raises(HappysimError, match="state one invariant for each lock"):
        check(fencing_monotonic(holders, token="token", order="place", **grants))


@pytest.mark.parametrize("by", [None, simulated(runs=1, until=30)], ids=["search", "simulation"])
def test_fields_without_an_order_are_an_error_that_rewrites_the_call(by):
    prop = fencing_monotonic(service, token="counter", of=Issuer, kind=Issuer)
    with pytest.raises(HappysimError) as raised:
        check(prop, by=by)
    text = str(raised.value)
    assert "fencing_monotonic(service, grant=Ask, kind=Issuer), with client=True" in text
    assert 'token="counter", of=Issuer, order="revision", kind=Issuer)' in text
    assert 'monotonic(service, "counter", of=Issuer, kind=Issuer)' in text


def test_a_run_that_broke_the_form_without_an_order_still_replays():
    asks = "act a ask", "deliver a -> issuer Ask()"
    schedule = (*asks, "crash issuer", "restart issuer", *asks)
    prop = fencing_monotonic(service, token="counter", of=Issuer, kind=Issuer)
    assert check(prop, by=replay(schedule)).reason == "issuer got token 1 twice"
