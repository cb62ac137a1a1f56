"""Each standard invariant: what it catches, its explanation, its vacuity and its errors."""

import re
from collections import OrderedDict

import pytest

from happysim import (
    Faults,
    HappysimError,
    Node,
    RaftNode,
    Script,
    World,
    action,
    bfs,
    call,
    check,
    durable,
    explore,
    guided,
    message,
    on,
    simulated,
    together,
)
from happysim.front.reporting.results import ResultStatus, result_of
from happysim.invariants import (
    agreement,
    converges,
    fencing_monotonic,
    logs_agree,
    monotonic,
    mutual_exclusion,
    single_leader_per_term,
)
from properties.support.sizes import sized
from tests.support.tables import slow_case


@message
class Turn: ...


class Actor(Node):
    """Takes the values of its `plan` in order, and then lets the next actor begin."""

    plan: tuple = ()
    then: str = ""
    value: object = None
    is_active: bool = False

    def on_start(self, host):
        self.is_active = self.name == "a"

    @on(Turn)
    def begin(self, host, sender, turn):
        self.is_active = True

    @action(when=lambda self: self.is_active and self.plan)
    def play(self, host):
        self.value, self.plan = self.plan[0], self.plan[1:]
        if not self.plan and self.then:
            host.send(self.then, Turn())


class Bystander(Node):
    other: int = 0


def one_after_the_other(a=(), b=(), crashes=0):
    faults = Faults(crashes=crashes)
    return World.of(Actor("a", a, "b"), Actor("b", b), Bystander("c"), faults=faults)


def leader(scenario, **given):
    return single_leader_per_term(
        scenario, term="value", leads=lambda node: node.value is not None, **given
    )


def holder(scenario, **given):
    return mutual_exclusion(scenario, holds="value", **given)


def decision(scenario, **given):
    return agreement(scenario, decided="value", **given)


def log(scenario, **given):
    return logs_agree(scenario, committed=lambda node: node.value or (), of=Actor, **given)


def replica(scenario, **given):
    return converges(scenario, value="value", **given)


def growing(scenario, **given):
    return monotonic(scenario, "value", **given)


CASES = [
    (leader, (1, None), (2, None), ""),
    (leader, (1, None, 1), (2,), ""),
    (leader, (1, 2, None), (2,), "a and b were both elected in term 2"),
    (leader, (1, 2, None), (1,), "a and b were both elected in term 1"),
    (holder, (True, False), (True,), ""),
    (holder, (True,), (True,), "a and b both hold the lock"),
    (holder, (frozenset("x"),), (frozenset("y"),), ""),
    (holder, (frozenset("xy"),), (frozenset("y"),), "a and b both hold 'y'"),
    (decision, (0, None), (0,), ""),
    (decision, (0, None), (1,), "a decided 0, but b decided 1"),
    (decision, ("x", "y"), (), "a decided 'x', and later 'y'"),
    (log, (("x",), ("x", "y"), ()), (("x",),), ""),
    (log, (("x", "y"), ()), (("x", "z"),), "at index 1, a committed 'y', but b committed 'z'"),
    (log, (("x",), (), ("y",)), (), "at index 0, a committed 'x', and later 'y'"),
    (log, ({5: "x"}, {6: "y"}), ({4: "w", 6: "y"},), ""),
    (log, ({5: "x"}, {6: "y"}), ({5: "z"},), "at index 5, a committed 'x', but b committed 'z'"),
    (replica, (1,), (2,), "a ends with 1, but b with 2"),
    (replica, ({"k": 1, "l": 2},), ({"k": 1},), "a ends with 2 at 'l', but b with nothing"),
    (growing, (1, 1, 3), (0,), ""),
    (growing, (2, 1), (), "the value of a fell from 2 to 1"),
    (growing, (0, None), (), "the value of a fell from 0 to None"),
    (growing, ({1}, {1, 2}), ({"k": 1}, {"k": 2, "l": 0}), ""),
    (growing, ({1}, {2}), (), "the value of a fell from {1} to {2}"),
    (growing, ({"k": 1}, {"l": 2}), (), "the value of a fell from {'k': 1} to {'l': 2}"),
    (growing, ([1], [2, 3]), (), "the value of a fell from [1] to [2, 3]"),
    (growing, ((), ("x",), ("x", "y")), (), ""),
    (growing, ((), (1, "b"), (2, "a")), (), ""),
    (growing, (((1,),), ((2, 3),), ((3,),)), (), ""),
]


@pytest.mark.parametrize(("invariant", "a", "b", "reason"), CASES)
def test_verdict_and_explanation(invariant, a, b, reason):
    verdict = check(invariant(one_after_the_other, a=a, b=b))
    assert (verdict.reason if verdict.broken else "") == reason
    assert not any("vacuous" in note for note in verdict.notes)
    assert verdict.holds == (not reason)


def test_ordered_dicts_that_differ_only_in_order_are_shown_whole():
    a, b = OrderedDict(k=1, l=2), OrderedDict(l=2, k=1)
    verdict = check(replica(one_after_the_other, a=(a,), b=(b,)))
    assert verdict.broken
    assert re.fullmatch("a ends with .*'k'.*'l'.*, but b with .*'l'.*'k'.*", verdict.reason)


@pytest.mark.slow
@pytest.mark.parametrize(
    "by", [guided(runs=30), simulated(runs=1, until=30)], ids=["guided", "sim"]
)
def test_sampling_strategies_agree(by):
    for invariant, a, b, reason in CASES[:: sized(3, 1)]:
        verdict = check(invariant(one_after_the_other, a=a, b=b), by=by)
        assert (verdict.reason if verdict.broken else "") == reason


@pytest.mark.parametrize(
    "plan",
    [
        ((), ("x",), ("y",)),
        (("x",), ("y", "z")),
        ({"k": ("x",)}, {"k": ("x", "y")}, {"k": ("x", "z")}),
    ],
)
def test_a_tuple_that_may_be_an_overwritten_log_does_not_pass(plan):
    with pytest.raises(HappysimError, match="if it is a log, "):
        check(growing(one_after_the_other, a=plan))


def test_both_accessors_that_this_error_shows_work():
    plan = ((), ("x",), ("y",))
    with pytest.raises(HappysimError) as raised:
        check(growing(one_after_the_other, a=plan))
    as_log, as_version = map(eval, re.findall("`(lambda .*?)`", str(raised.value)))
    assert check(monotonic(one_after_the_other, as_log, of=Actor, a=plan)).broken
    assert check(monotonic(one_after_the_other, as_version, of=Actor, a=plan)).holds


def test_a_crash_breaks_monotonicity_unless_that_is_allowed():
    assert check(growing(one_after_the_other, a=(1,), crashes=1)).reason.endswith("from 1 to None")
    assert check(growing(one_after_the_other, a=(1,), crashes=1, across_crashes=False)).holds


@pytest.mark.parametrize(
    ("invariant", "lack"),
    [
        (leader, "single_leader_per_term is vacuous: no leader was ever elected"),
        (holder, "mutual_exclusion is vacuous: no node ever held the lock"),
        (decision, "agreement is vacuous: no node ever decided"),
        (log, "logs_agree is vacuous: nothing was ever committed"),
        (replica, "converges is vacuous: the replicas never differed"),
        (growing, "monotonic is vacuous: the value never changed"),
        (fencing_monotonic, "fencing_monotonic is vacuous: no lock was granted twice"),
    ],
)
@pytest.mark.parametrize("by", [None, simulated(runs=1, until=5)], ids=["search", "simulation"])
def test_a_vacuous_pass_is_reported(invariant, lack, by):
    prop = invariant(one_after_the_other, a=(None,))
    report = explore(prop.scenario, prop, by=by)
    assert report.warnings[0].startswith(lack)
    assert any(lack in note for note in check(prop, by=by).notes)
    assert result_of(prop, report).status is ResultStatus.UNDECIDED
    assert [each.name for each in report.verdicts] == [prop.name, "no_handler_raises"]


class Endless(Node):
    count: int = 0
    decided: object = None

    @action
    def go(self, host):
        self.count += 1 if self.count != 3 else -1


def test_a_vacuous_part_does_not_keep_a_broken_conjunction_searching():
    def world():
        return World.of(Endless("a"), Endless("b", count=10))

    both = together(world, monotonic(world, "count"), agreement(world, decided="decided"))
    report = explore(world, both, by=bfs(), max_worlds=1000)
    assert report[both].broken
    assert report.worlds < 100


@pytest.mark.parametrize(
    ("make", "error"),
    [
        (
            lambda s: single_leader_per_term(s, term="valeu", leads="is_active"),
            "single_leader_per_term(term='valeu'): no node that it covers has this field; the "
            "fields of Actor are plan, then, value, is_active; the fields of Bystander are other",
        ),
        (agreement, "agreement needs decided=, the name of a field or a function"),
        (
            lambda s: mutual_exclusion(s, holds=lambda node: node.value),
            "the fields of Bystander are other; to skip this class, pass of=",
        ),
        (lambda s: monotonic(s, "other", of=Actor), "the fields of Actor are plan, then"),
        (lambda s: monotonic(s, "value", of=RaftNode), "no such node; it has Actor, Bystander"),
        (lambda s: mutual_exclusion(s, holds="then"), "gave 'b' for a; give True or False"),
        (lambda s: converges(s, value=lambda node: node.on_start), "gave a method for a; call it"),
        (
            lambda s: single_leader_per_term(s, term="is_active", leads="is_active"),
            "term= gave True for a",
        ),
        (lambda s: agreement(s, decide="value"), "takes decided, undecided, of, and passes decide"),
        (lambda s: monotonic(s, 3), "pass the name of a field, or a function"),
        (lambda s: monotonic(s, "value", of="a"), "pass a subclass of Node"),
        (lambda s: monotonic(s, "value", a=(1, "x")), "has no order"),
        (lambda s: logs_agree(s, committed="other"), "gave 0 for c; give the committed entries"),
        (lambda s: converges(s, value="value.x"), "value= raised AttributeError on a"),
    ],
)
def test_a_wrong_accessor_is_an_error(make, error):
    with pytest.raises(HappysimError, match=re.escape(error)):
        check(make(one_after_the_other))


def test_a_method_is_called():
    class Shy(Actor):
        def leads(self):
            return False

    def world():
        return World.of(Shy("a"), Shy("b"))

    verdict = check(single_leader_per_term(world, term="value", leads="leads"))
    assert "no leader was ever elected" in verdict.doubts[0]


@pytest.mark.slow
def test_the_defaults_fit_a_subclass_of_raft():
    class Generous(RaftNode):
        def is_quorum(self, names):
            return True

    def cluster(kind):
        return World.of(kind("n1", pre_vote=False), kind("n2", pre_vote=False))

    for invariant in (single_leader_per_term, logs_agree):
        verdict = check(invariant(cluster, kind=RaftNode), by=guided(runs=100))
        assert (verdict.unknown, verdict.notes) == (True, ())
    assert check(single_leader_per_term(cluster, kind=Generous), by=guided(runs=100)).broken


@message
class Want:
    name: str = "x"


@message
class Got:
    name: str
    ticket: int


@message
class Denied:
    why: str = "busy"


class Locks(Node):
    tickets: tuple = durable(())

    @on(Want)
    def grant(self, host, sender, want):
        ticket, self.tickets = self.tickets[0], self.tickets[1:]
        host.respond(Denied() if ticket is None else Got(want.name, ticket))


def asks(*names):
    for name in names:
        yield call("locks", Want(name))


def lock_server(tickets, a, b=""):
    return World.of(Locks("locks", tickets), Script("a", asks, *a), Script("b", asks, *b))


@pytest.mark.parametrize(
    ("tickets", "a", "b", "options", "reason"),
    [
        ((1, 2), "x", "x", {}, ""),
        slow_case((0, None, 1), "xxx", "", {}, ""),
        ((2, 1), "xx", "", {}, "a got token 1 after a had got 2"),
        slow_case((2, 1), "x", "x", {}, "b got token 1 after a had got 2"),
        ((1, 1), "x", "x", {"reentrant": True}, "a and b both got token 1"),
        slow_case((1, 1), "xx", "", {}, "a got token 1 twice"),
        slow_case((1, 1), "xx", "", {"reentrant": True}, ""),
        slow_case((1, 1, 2), "xyx", "", {"lock": "name"}, ""),
    ],
)
def test_fencing(tickets, a, b, options, reason):
    prop = fencing_monotonic(lock_server, token="ticket", **options, tickets=tickets, a=a, b=b)
    verdict = check(prop)
    assert (verdict.reason if verdict.broken else "", verdict.notes) == (reason, ())


@pytest.mark.slow
@pytest.mark.parametrize("token", ["tikket", lambda result: result.tikket])
def test_a_wrong_token_lists_the_fields_of_the_result(token):
    with pytest.raises(HappysimError, match="the fields of Got are name, ticket"):
        check(fencing_monotonic(lock_server, token=token, tickets=(1, 2), a="xx"))
