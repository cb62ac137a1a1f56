"""A property that could not have failed does not pass, until its scenario has the printed line."""

from __future__ import annotations

import re

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    always,
    bfs,
    call,
    check,
    dfs,
    eventually,
    eventually_always,
    guided,
    leads_to,
    linearizable,
    message,
    monitor,
    on,
    reachable,
    simulated,
    state_sets,
    step_always,
    uniform,
)
from happysim.front.verification import verify_alone
from happysim.invariants import single_leader_per_term
from happysim.objects import Read, Register

ENDLESS = 10**9
SAMPLES = [uniform(1, runs=3), guided(runs=3, workers=1), simulated(runs=2, until=5, workers=1)]


@message
class Ping: ...


class Counter(Node):
    limit: int = 2
    n: int = 0
    role: str = "follower"
    leads: bool = False

    @action(when=lambda self: self.n < self.limit)
    def count(self, host):
        self.n += 1


class Still(Node):
    n: int = 0


class Undecorated(Counter):
    def withdraw(self, host):
        self.n = -1


class Disabled(Counter):
    @action(when=lambda self: self.n < 0)
    def withdraw(self, host):
        self.n = -1


class Unset(Counter):
    @on.timer("withdraw")
    def withdraw(self, host):
        self.n = -1


class Listener(Node):
    @on(Ping)
    def listen(self, host, sender, ping): ...


class Calling(Counter):
    @action(when=lambda self: self.n == 2)
    def ping(self, host):
        self.n = 3
        host.send("a", Ping())

    @on(Ping)
    def listen(self, host, sender, ping):
        self.n = 4


class Deaf(Node):
    def on_start(self, host):
        host.set_timer("beat", 1)

    @on.timer("beat")
    def beat(self, host):
        host.set_timer("beat", 1)

    @on(Read)
    def read(self, host, sender, request): ...


def reader():
    yield call("a", Read())


def is_positive(world):
    return world["a"].n >= 0


def is_two(world):
    return world["a"].n == 2


def leads(world):
    return world["a"].leads


def leaders_count(world):
    return all(node.n > 0 for node in world.nodes() if node.leads)


def is_misspelled(world):
    return world["a"].n >= 0 or world["a"].role == "Follower"


def reads_absent_class(world):
    return world["a"].n >= sum(node.n for node in world.nodes(Still))


def reads_nothing(world):
    return all(node.n == 0 for node in world.nodes() if isinstance(node, Still))


def ignores_after(before, after):
    return before["a"].n >= 0


def of(*nodes, **options):
    """Return a function that makes the scenario of `nodes`, given its `allows`."""

    def with_allows(allows):
        return lambda: World.of(*nodes, allows=allows, **options)

    return with_allows


def with_unused_argument(allows):
    def sized(size):
        return World.of(Counter("a"), allows=allows)

    return always(sized, size=3)(is_positive)


def one_leader(scenario):
    return single_leader_per_term(scenario, term="n", leads="leads")


COUNTER, DEAF = of(Counter("a")), of(Deaf("a"), Script("c", reader))
# By a part of the doubt: a function that makes the property, given the `allows` of its scenario.
IN_SOURCE = {
    "compares with 'Follower'": lambda allows: always(COUNTER(allows))(is_misspelled),
    "nodes(Still) is always empty": lambda allows: always(COUNTER(allows))(reads_absent_class),
    "reads no field": lambda allows: always(COUNTER(allows))(reads_nothing),
    "never reads `after`": lambda allows: step_always(COUNTER(allows))(ignores_after),
    "is never called": lambda allows: always(of(Undecorated("a"))(allows))(is_positive),
    "never uses its argument": with_unused_argument,
    "shows no step": lambda allows: reachable(COUNTER(allows))(is_positive),
}
IN_ALL_RUNS = {
    "was never true": lambda allows: always(COUNTER(allows))(leaders_count),
    "no leader": lambda allows: one_leader(COUNTER(allows)),
    "never enabled": lambda allows: always(of(Disabled("a"))(allows))(is_positive),
    "is never set": lambda allows: always(of(Unset("a"))(allows))(is_positive),
    "ever received": lambda allows: always(of(Counter("a"), Listener("b"))(allows))(is_positive),
}
OTHERS = {
    "there is no step": lambda allows: always(of(Still("a"))(allows))(is_positive),
    "was ever answered": lambda allows: linearizable(DEAF(allows), Register()),
    "no later state": lambda allows: eventually(COUNTER(allows))(is_positive),
    "true in every state": lambda allows: eventually_always(COUNTER(allows))(is_positive),
    "anything to wait for": lambda allows: leads_to(COUNTER(allows), when=leads)(is_two),
}


def answered(make, words, **options):
    """See the doubt with `words` fail a check, and return the verdict under the printed line."""
    verdict = check(make([]), **options)
    assert verdict.unknown
    (doubt,) = verdict.doubts
    assert words in doubt
    waivers = re.findall(r'pass allows=\["(.+?)"\] to World.of', str(verdict))
    verdict = check(make(waivers), **options)
    assert not any(note.is_doubt for note in verdict.notes)
    return verdict


@pytest.mark.parametrize("words", [*IN_SOURCE, *IN_ALL_RUNS, *OTHERS])
def test_the_printed_line_gives_the_proof(words):
    assert answered((IN_SOURCE | IN_ALL_RUNS | OTHERS)[words], words).holds


@pytest.mark.parametrize("by", [bfs(), dfs(), state_sets()], ids=["bfs", "dfs", "sets"])
@pytest.mark.parametrize("words", IN_ALL_RUNS)
def test_each_complete_search_has_the_doubt(words, by):
    assert answered(IN_ALL_RUNS[words], words, by=by).holds


@pytest.mark.parametrize("by", SAMPLES, ids=["uniform", "guided", "simulated"])
def test_a_sample_has_only_the_doubts_that_do_not_depend_on_its_runs(by):
    for words, make in IN_SOURCE.items():
        answered(make, words, by=by)
    for words, make in IN_ALL_RUNS.items():
        is_of_standard_invariant = words == "no leader"
        assert bool(check(make([]), by=by).doubts) == is_of_standard_invariant


def test_a_bound_without_a_message():
    def make(allows):
        return always(of(Calling("a"))(allows))(is_positive)

    assert answered(make, "no message is handled", within=lambda world: world["a"].n < 2).holds


def test_a_sample_of_the_default_budget_must_test_a_standard_invariant():
    endless = of(Counter("a", limit=ENDLESS))
    (verdict,), failure = verify_alone([one_leader(endless([]))], {"budget": 0.02})
    assert failure
    (doubt,) = verdict.doubts
    _, failure = verify_alone([one_leader(endless([doubt.waiver]))], {"budget": 0.02})
    assert not failure


def test_a_word_accepts_only_its_own_doubt():
    scenario = of(Undecorated("a"))(["vacuous:leaders_count", "unused:Undecorated.other"])
    (doubt,) = check(always(scenario)(leaders_count)).doubts
    assert doubt.waiver == "unused:Undecorated.withdraw"


_elected = one_leader(COUNTER([]))


def test_the_word_has_the_name_of_the_variable_as_in_commands():
    (doubt,) = check(_elected).doubts
    assert doubt.waiver == "vacuous:_elected"


def test_a_bound_may_exclude_an_action():
    prop = always(of(Disabled("a"))([]))(is_positive)
    assert check(prop, within=lambda world: world["a"].n < 2).holds
    assert check(prop, assuming=lambda world: world["a"].n < 2).holds


def test_a_prefix_may_exclude_an_action():
    def later():
        return World.of(Disabled("a")).after("act a count")

    assert check(always(later)(is_positive)).holds


def test_a_fault_that_cannot_happen_is_no_doubt():
    verdict = check(always(of(Counter("a"), faults=Faults(drops=1))([]))(is_positive))
    assert verdict.holds
    assert "Faults(drops=1) was never injected" in verdict.notes


def test_several_initial_states_need_no_step():
    def starts():
        return {str(n): World.of(Still("a", n=n)) for n in range(2)}

    assert check(always(starts)(is_positive)).holds


def test_a_class_attribute_does_not_declare_a_client():
    class User(Counter):
        client = True

    (doubt,) = check(always(of(User("a"))([]))(is_positive)).doubts
    assert doubt.answer == "write `class User(Node, client=True):`"

    class Declared(Counter, client=True): ...

    assert check(always(of(Declared("a"))([]))(is_positive)).holds


def test_a_simulated_monitor_that_keeps_a_live_node():
    class Keeps:
        def __call__(self, world, name):
            self.last = world["a"]
            return True

    answered(lambda allows: monitor(COUNTER(allows))(Keeps), "keeps a node", by=SAMPLES[-1])


def test_a_timer_that_stops_the_time():
    class Spinning(Node):
        delay: int = 0
        n: int = 0

        def on_start(self, host):
            host.set_timer("poll", self.delay)

        @on.timer("poll")
        def poll(self, host):
            host.set_timer("poll", self.delay)

    def checked(delay):
        return check(always(of(Spinning("a", delay), timing=Timing())([]))(is_positive))

    (doubt,) = checked(0).doubts
    assert doubt.answer.startswith("give that loop a delay")
    assert checked(1).holds
