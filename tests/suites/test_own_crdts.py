"""`state_crdt` and `op_crdt` accept correct CRDTs, and explain the bugs of the others."""

from __future__ import annotations

import pytest
from hypothesis import find, given, settings

from happysim import HappysimError, ScenarioError, check, explore, suites
from happysim.protocols import crdt as shipped
from happysim.suites.crdts import sample
from tests.support import own_crdts as own
from tests.support.tables import slow_case

SMALL = {"replicas": 2, "operations": 2}
WRITES = [lambda it: it.set("x"), lambda it: it.set("y")]
ADD_REMOVE = [lambda it: it.add("x"), lambda it: it.remove("x")]
CONSISTENCY = {"strong_eventual_consistency", "converges"}
COMMUTE = "concurrent_operations_commute"


@pytest.fixture(autouse=True)
def small_samples(monkeypatch):
    monkeypatch.setattr(sample, "RUNS", 50)
    monkeypatch.setattr(sample, "_EXACT_RUNS", 10)


def insert(text, choose):
    return text.insert(choose(range(len(text) + 1)), text.name)


def violations(suite):
    """Return the reason of each violated invariant. The others hold, unless a handler raised."""
    members = list(suite)
    verdicts = explore(members[0].scenario, *members).verdicts
    found = {prop.name.split("[")[0]: it.reason for prop, it in verdicts.items() if it.broken}
    assert "no_handler_raises" in found or not any(verdicts[each].unknown for each in members)
    return found


@pytest.mark.slow
@pytest.mark.parametrize(
    ("kind", "arguments"),
    [
        (own.GCounter, {"updates": own.GCounter.increment, "replicas": 3}),
        (own.Register, {"updates": WRITES, "value": lambda it: it.value}),
        (own.TaggedSet, {"updates": ADD_REMOVE, "state": "state", "value": own.TaggedSet.value}),
        (own.GCounter, {"updates": [own.GCounter.increment], "state": lambda it: it.counts}),
        (own.FrozenMax, {"updates": lambda it, choose: it.raised(choose({1, 2}))}),
        (own.DeltaSet, {"updates": [lambda it: it.add(1), lambda it: it.add(2)]}),
        (shipped.GCounter, {"updates": [lambda it: it.increment()], "state": "state"}),
        (
            lambda name: frozenset(),
            {"updates": [lambda it: it | {1}], "merge": lambda a, b: a | b, "value": sorted},
        ),
    ],
    ids=["counter", "clock", "uuids", "merges_replicas", "frozen", "deltas", "shipped", "builtin"],
)
def test_a_correct_state_based_crdt_passes(kind, arguments):
    suite = suites.state_crdt(kind, **{**SMALL, **arguments})
    assert len(suite) == 6
    assert violations(suite) == {}


def test_a_replica_may_read_the_clock_without_a_doubt():
    suite = suites.state_crdt(own.Register, updates=WRITES[:1], value="value", **SMALL)
    assert check(suite.converges).holds


@pytest.mark.slow
def test_a_tie_breaks_commutativity():
    found = violations(suites.state_crdt(own.TiedRegister, updates=WRITES, **SMALL))
    assert found.keys() == {"commutative", *CONSISTENCY}
    assert found["commutative"] == "merge(a, b) gives 'x', but merge(b, a) gives 'y'"
    assert found["converges"] == (
        "a and b have both seen the updates a#1, b#1, but a has 'x' and b has 'y'"
    )


@pytest.mark.slow
def test_a_merge_that_adds_is_not_idempotent_and_the_search_still_ends():
    found = violations(
        suites.state_crdt(own.AddingCounter, updates=own.GCounter.increment, **SMALL)
    )
    assert found["idempotent"] == "a has 1, but merge(a, a) gives 2"
    assert not found.keys() & {"commutative", "associative"}


def test_an_average_is_not_associative():
    found = violations(suites.state_crdt(own.Average, updates=own.Average.add, **SMALL))
    assert found["associative"].startswith("merge(merge(")
    assert "commutative" not in found


@pytest.mark.parametrize(
    ("kind", "arguments", "reason"),
    [
        slow_case(
            own.SignedCounter,
            {"updates": [own.SignedCounter.increment, own.SignedCounter.decrement]},
            "a has 0 after an update, but merging its own earlier state gives 1",
        ),
        (
            own.SetWithoutTombstones,
            {"updates": ADD_REMOVE, "state": own.TaggedSet.state},
            "after an update, but merging its own earlier state gives {'x'}",
        ),
    ],
)
def test_an_update_that_a_merge_undoes_is_not_inflationary(kind, arguments, reason):
    assert reason in violations(suites.state_crdt(kind, **arguments, **SMALL))["inflationary"]


@pytest.mark.slow
def test_a_state_shows_differences_that_no_reader_sees():
    class Log(own.GCounter):
        def merge(self, other):
            super().merge(other)
            self.order = list(self.counts)

    arguments = {"updates": own.GCounter.increment, **SMALL}
    assert violations(suites.state_crdt(Log, **arguments)) == {}
    found = violations(suites.state_crdt(Log, state=lambda it: list(it.counts), **arguments))
    assert "gives the state ['a', 'b']" in found["commutative"]


def test_an_exception_in_a_rare_merge_is_a_violation():
    class Fragile(own.GCounter):
        def merge(self, other):
            super().merge(other)
            if len(self.counts) > 1:
                raise ValueError("two writers")

    found = violations(suites.state_crdt(Fragile, updates=own.GCounter.increment, **SMALL))
    assert "ValueError: two writers" in found["commutative"]
    assert "two writers" in found["no_handler_raises"]


@pytest.mark.slow
def test_an_exception_that_is_not_a_precondition_is_a_violation():
    def divide(counter):
        counter.increment()
        return 1 / (2 - counter.value())

    found = violations(suites.state_crdt(own.GCounter, updates=[divide], **SMALL))
    assert "ZeroDivisionError" in found["no_handler_raises"]


# Each needs its delivery guarantee, and fails under the next weaker one.
@pytest.mark.parametrize(
    ("kind", "updates", "enough", "too_weak"),
    [
        (own.OpSet, [own.OpSet.add, own.OpSet.remove], "causal", "fifo"),
        slow_case(own.Slots, [own.Slots.write], "fifo", "any"),
        slow_case(own.OpCounter, [own.OpCounter.add], "any", "at_least_once"),
    ],
)
def test_each_delivery_allows_more_orders(kind, updates, enough, too_weak):
    arguments = {"updates": updates, "operations": 2}
    assert violations(suites.op_crdt(kind, delivery=enough, **arguments)) == {}
    assert violations(suites.op_crdt(kind, delivery=too_weak, **arguments)).keys() >= CONSISTENCY


@pytest.mark.slow
def test_a_sequence_needs_more_than_positions():
    assert violations(suites.op_crdt(own.RGA, updates=insert, operations=2)) == {}
    found = violations(suites.op_crdt(own.IndexedText, updates=insert, operations=2))
    assert found.keys() == {COMMUTE, *CONSISTENCY}
    assert found[COMMUTE] == (
        "at c, applying (0, 'a') and then (0, 'b') gives 'ba', but the other order gives 'ab'"
    )


@pytest.mark.slow
def test_a_sequence_with_four_operations():
    assert check(suites.op_crdt(own.RGA, updates=insert, replicas=2, operations=4)).holds


def test_two_replicas_have_no_vacuous_member():
    suite = suites.op_crdt(own.IndexedText, updates=insert, **SMALL)
    assert violations(suite).keys() == set(suite.invariants) == CONSISTENCY


@pytest.mark.slow
def test_an_update_may_only_prepare_its_operation():
    arguments = {"updates": [lambda it: 1], **SMALL}
    with pytest.raises(ScenarioError, match="pass apply_locally=True"):
        check(suites.op_crdt(own.OpCounter, **arguments))
    assert check(suites.op_crdt(own.OpCounter, apply_locally=True, **arguments)).holds
    numbers = {"apply": lambda a, b: a + b, "value": int, "apply_locally": True, **arguments}
    assert check(suites.op_crdt(lambda name: 0, **numbers)).holds
    assert check(suites.op_crdt(lambda name: 0, delivery="at_least_once", **numbers)).broken


@pytest.mark.slow
def test_an_update_with_nothing_to_choose_from_is_skipped():
    def edit(text, choose):
        return text.insert(0, "x") if choose([True, False]) else text.insert(choose([]), "y")

    assert check(suites.op_crdt(own.RGA, updates=edit, **SMALL)).holds


class Opaque(own.GCounter):
    """Holds an object that can be neither copied nor compared, as a library in C would."""

    def __init__(self, name):
        super().__init__(name)
        self.handle = memoryview(b"")


class OpaqueAdder(Opaque, own.AddingCounter):
    pass


@pytest.mark.slow
def test_a_replica_that_cannot_be_copied_is_rebuilt():
    arguments = {"updates": own.GCounter.increment, **SMALL}
    assert check(suites.state_crdt(Opaque, **arguments).converges).holds
    assert check(suites.state_crdt(OpaqueAdder, **arguments).idempotent).broken


def counter(**arguments):
    return suites.state_crdt(own.GCounter, **{"updates": [own.GCounter.increment], **arguments})


class Nameless:
    def __init__(self):
        self.value = 0


@pytest.mark.parametrize(
    ("make", "error"),
    [
        (lambda: suites.state_crdt(Nameless, updates=WRITES), r"lambda name: Nameless\(\)"),
        (lambda: suites.state_crdt(own.GCounter("a"), updates=WRITES), "not an instance"),
        (lambda: suites.state_crdt(own.TaggedSet, updates=[own.TaggedSet.add]), r"updates\[0\]"),
        (lambda: suites.op_crdt(own.RGA, updates=insert, delivery="total"), "choose from 'causal'"),
        (lambda: counter(updates=[]), "give a list of functions"),
        (lambda: counter(updates=lambda: 1), r"must take \(replica\) or"),
        (lambda: counter(replicas=1), "give a number from 2"),
        (lambda: counter(replicas=["a", "a"]), "different names"),
        (lambda: counter(operations=1), "give at least 2"),
        (lambda: counter(merge=lambda it: it), r"function of \(replica, other\)"),
        (lambda: counter(value=3), "value= must be"),
        (lambda: counter().states(4), "from 1 to the 3 replicas"),
    ],
)
def test_a_wrong_argument_is_rejected_at_once(make, error):
    with pytest.raises(ScenarioError, match=error):
        make()


@pytest.mark.parametrize(
    ("suite", "error"),
    [
        (counter(value=lambda it: it.value), "returned a method that is not comparable.*call it"),
        (counter(value=lambda it: it), "returned a GCounter that is not comparable"),
        (counter(value=lambda it: it.counts.values() if it.counts else ()), "not comparable"),
        (counter(value="total"), "value= raised AttributeError"),
        (counter(value=lambda it: 0), "would hold vacuously"),
        (counter(state=vars), "two new replicas already differ"),
        (counter(merge="join"), "merge= raised AttributeError"),
        (counter(merge=lambda a, b: b.nothing, state="counts"), "neither a state"),
        (counter(updates=[lambda it: it.counts]), "would hold vacuously"),
        (
            counter(updates=[own.GCounter.increment, lambda it: it.counts["z"]]),
            r"updates\[1\] raised KeyError",
        ),
        (suites.state_crdt(int, updates=WRITES), "the constructor, given 'a', raised ValueError"),
        (suites.op_crdt(own.OpCounter, updates=lambda it: it.apply(1)), "returned no operation"),
        (suites.op_crdt(own.OpCounter, updates=lambda it: (n for n in [1])), "holds a generator"),
    ],
)
def test_a_mistake_in_a_function_is_an_error_and_not_a_verdict(suite, error):
    with pytest.raises(HappysimError, match=error):
        check(suite)


COUNTERS = counter(replicas=[1, 2, 3])


@pytest.mark.slow
@settings(max_examples=10, deadline=None, database=None)
@given(COUNTERS.states(2))
def test_drawn_replicas_are_separate_objects_from_one_run(pair):
    one, other = pair
    assert type(one) is own.GCounter
    assert one.name != other.name
    assert other.counts.get(one.name, 0) <= one.counts.get(one.name, 0) <= 3
    one.counts[other.name] = 99


def test_a_drawn_replica_may_have_merged():
    quick = settings(max_examples=200, database=None, derandomize=True, phases=["generate"])
    assert len(find(COUNTERS.states(), lambda it: len(it.counts) > 1, settings=quick).counts) > 1


class Bag:
    """A grow-only set, whose methods follow several conventions."""

    def __init__(self, name, items=()):
        self.name, self.value, self.calls = name, set(items), 0

    def add(self):
        self.value.add("x")

    def add_and_copy(self):
        self.add()
        return Bag(self.name, self.value)

    def emptied(self):
        return Bag(self.name)

    def add_or_empty(self):
        return self.emptied() if self.value else self.add()

    def count_and_replace(self):
        self.calls += 1
        return Bag(self.name, {"y"})

    def merge(self, other):
        self.value |= other.value


@pytest.mark.parametrize(
    "updates",
    [
        [Bag.add, Bag.emptied],
        [Bag.add_and_copy, Bag.emptied],
        [Bag.add_or_empty],
        [Bag.add, Bag.count_and_replace],
        lambda bag, choose: choose([Bag.add, Bag.emptied])(bag),
    ],
    ids=["by_update", "with_a_copy", "by_state", "both_at_once", "by_choice"],
)
def test_each_call_of_an_update_may_change_the_replica_or_return_one(updates):
    # Each list can drop "x", which a merge with the earlier state brings back.
    assert check(suites.state_crdt(Bag, updates=updates, **SMALL).inflationary).broken


@pytest.mark.slow
def test_each_call_of_a_merge_may_change_the_replica_or_return_one():
    def merge(bag, other):
        return Bag(bag.name, bag.value | other.value) if bag.value else bag.merge(other)

    def apply(bag, item):
        return Bag(bag.name, {*bag.value, item}) if bag.value else bag.value.add(item)

    add = [lambda bag: bag.value.add(bag.name)]
    assert check(suites.state_crdt(Bag, updates=add, merge=merge, **SMALL).converges).holds
    prepared = {"updates": [lambda bag: bag.name], "apply_locally": True, **SMALL}
    assert check(suites.op_crdt(Bag, apply=apply, **prepared).converges).holds


def test_a_new_replica_is_told_from_a_delta():
    def replaced(it):
        return own.DeltaSet("", {2})

    suite = suites.state_crdt(own.DeltaSet, updates=[lambda it: it.add(1), replaced], **SMALL)
    assert "has {2} after an update" in check(suite.inflationary).reason


@pytest.mark.slow
def test_an_update_that_never_changes_a_replica_gets_a_warning():
    def warnings(make, kind, *updates):
        (member,) = make(kind, updates=updates, **SMALL).converges
        return " ".join(explore(member.scenario, member).warnings)

    def answer(bag):
        if bag.value - {bag.name}:  # only after a merge
            bag.value.add("answer")

    never = "updates[1] never changed a replica"
    assert never in warnings(suites.state_crdt, Bag, Bag.add, lambda bag: bag.value | {"y"})
    assert never in warnings(suites.op_crdt, own.OpCounter, own.OpCounter.add, lambda it: None)
    assert not warnings(suites.state_crdt, Bag, lambda bag: bag.value.add(bag.name), answer)


@pytest.mark.parametrize(
    ("entry", "name", "advice"),
    [
        (suites.op_crdt, "network", "describe the network with delivery="),
        (suites.state_crdt, "network", "it always lets states be delayed"),
        (suites.state_crdt, "nodes", "its arguments are kind, updates"),
    ],
)
def test_an_argument_of_another_suite_is_an_error_with_advice(entry, name, advice):
    with pytest.raises(ScenarioError, match=f"takes no {name}=; {advice}"):
        entry(list, updates=list.clear, **{name: None})
