"""The intended differences between the styles. The docstring of each test gives the reason.

Any other difference is a bug.
"""

import pytest

from happysim import (
    Faults,
    HappysimError,
    Node,
    Rejected,
    Script,
    TimedOut,
    Timing,
    World,
    always,
    bfs,
    byzantine,
    call,
    check,
    duplicating,
    linearizable,
    reachable,
    remote,
    tcp,
)
from happysim.logs import Event, check_log, log_mapping
from happysim.objects import Register
from tests.styles.designs import bank, election, lease, store, tickets
from tests.styles.rows import STYLES, covers


def verdicts_on(prop, how=None, **arguments):
    """Return the verdict with plain handlers, and that with calls."""
    props = [prop.over(prop.scenario, style=style, **arguments) for style in STYLES]
    return [check(prop, **how or {}) for prop in props]


def test_only_calls_show_the_cycle_of_a_deadlock_beside_a_heartbeat():
    """The checker sees whom a call or a lock waits for, but not what a node's fields mean."""
    plain, calls = verdicts_on(bank.never_hangs, holds_lock=True, has_heartbeat=True)
    assert "although steps go on" in plain.reason
    assert calls.broken
    assert "although steps go on" not in calls.reason


def test_only_a_client_that_is_a_node_can_crash():
    """It has fields and a disk like any node. A script stands for a user outside the system."""

    @reachable(tickets.tickets)
    def gets_a_second_token(world):
        return len(world["server"].issued) == 2

    plain, calls = verdicts_on(gets_a_second_token, count=1, faults=Faults(crashes=1))
    assert plain.broken
    assert calls.holds  # It starts again after its restart.


def test_only_a_client_that_is_a_node_is_cut_off_by_a_partition():
    """A partition splits the nodes, and a script is not one."""
    faults = Faults(partitions=1, heals=0)
    plain, calls = verdicts_on(store.is_answered, bug="acks early", faults=faults)
    assert plain.holds
    assert calls.broken


@covers("byzantine.replays")
def test_only_plain_handlers_can_totala_vote_twice():
    """A call takes one answer from each callee, and ignores its copies."""

    class Counting(election.PlainCandidate):
        total: int = 0

        def count(self, host, sender, vote):
            self.total += vote.is_granted
            if self.total >= self.quorum:
                self.win()

    def repeating(voter, candidate):
        voters = map(byzantine(voter, replays=1), "ab")
        return World.of(
            *voters, *(candidate(name, voters=frozenset("ab"), quorum=2) for name in "pq")
        )

    def verdict_on(voter, candidate):
        return check(election.one_winner.over(repeating, voter=voter, candidate=candidate))

    assert verdict_on(election.PlainVoter, Counting).broken
    assert verdict_on(election.PlainVoter, election.PlainCandidate).holds
    assert verdict_on(election.CallingVoter, election.CallingCandidate).holds


def test_a_callee_that_waits_has_no_proof_if_requests_are_copied_without_limit():
    """Each copy starts another run of the method, while a plain handler can keep one record."""
    how = {"by": bfs(), "max_worlds": 2000}
    plain, calls = verdicts_on(store.is_linearizable, how, network=duplicating())
    assert plain.holds
    assert calls.unknown


def test_a_byzantine_node_cannot_wait():
    """Its lies are made from the results of whole handlers. So it is rejected, not weakened."""
    byzantine(store.PlainReplica, equivocates=1)
    with pytest.raises(HappysimError, match="wait"):
        byzantine(store.CallingReplica, equivocates=1)


def test_a_lost_connection_raises_in_a_call():
    """No answer can come on that connection. A plain handler hears of it only if it asks to."""
    plain, calls = verdicts_on(store.is_linearizable, network=tcp(), faults=Faults(resets=1))
    assert not plain.broken
    assert "ConnectionError" in calls.reason


def test_a_node_is_a_client_only_if_it_says_so():
    """Replicas call each other too. So a node that may be a client is a doubt."""

    class Reader(Node):
        async def on_start(self, host):
            await host.call("backup", store.CallingReplica.read())

    def with_reader():
        replicas = map(store.CallingReplica, ["primary", "backup"])
        return World.of(*replicas, store.Client("client"), Reader("reader"))

    (doubt,) = check(linearizable(with_reader, Register(0))).doubts
    assert "client=True" in doubt.answer


def test_a_failure_is_a_value_in_a_script_and_an_exception_in_a_node():
    """Scripts had these values first, and code that awaits expects exceptions, as in asyncio."""

    class Server(Node):
        failures: frozenset[str] = frozenset()

        @remote(raises=KeyError)
        def get(self, host):
            raise KeyError

        @remote
        def report(self, host, failure):
            self.failures |= {failure}

    def script():
        failure = yield call("server", Server.get(), timeout=1)
        yield call("server", Server.report(type(failure).__name__))

    class Client(Node, client=True):
        async def on_start(self, host):
            try:
                await host.call("server", Server.get(), timeout=1)
            except (KeyError, TimeoutError) as failure:
                name = type(failure).__name__
            await host.call("server", Server.report(name))

    def can_get(client, failure):
        @reachable(lambda: World.of(Server("server"), client))
        def is_reported(world):
            return failure.__name__ in world["server"].failures

        return check(is_reported).holds

    assert can_get(Script("client", script), Rejected)
    assert can_get(Script("client", script), TimedOut)
    assert can_get(Client("client"), KeyError)
    assert can_get(Client("client"), TimeoutError)


def test_only_a_script_has_a_step_that_a_log_must_account_for():
    """A node's pause before a call is a timer of the checker's own, which no log could name."""

    def verdict_on(style, answer, *unlogged):
        @log_mapping(tickets.tickets, unlogged, properties=(), style=style)
        def tokens(line):
            return Event("client", answer, arguments={"result": line["token"]})

        return check_log(tokens, [{"token": 1}])

    assert verdict_on("calls", "take.returns", "take").holds
    assert not verdict_on("plain", "answer", "Take").holds
    assert verdict_on("plain", "answer", "Take", "invoke").holds


def test_a_method_that_is_started_takes_a_step_of_its_own():
    """Other steps may come first, as in asyncio. A plain handler sets its timer at once."""

    @reachable(lease.lease)
    def asks_without_a_deadline(world):
        holder = world["a"]
        return holder.phase == "asking" and not {"let_go", "sleep-in 'let_go'"} & {*holder.timers}

    plain, calls = verdicts_on(asks_without_a_deadline, timing=None)
    assert plain.broken
    assert calls.holds


def test_a_node_pauses_before_its_calls_only_if_it_is_a_client():
    """No timeout would be long enough if replicas could pause too. So a pass names the node."""

    class Eager(Node):
        is_stale: bool = False

        async def on_start(self, host):
            await host.call("primary", store.CallingReplica.write(1))
            self.is_stale = await host.call("backup", store.CallingReplica.read()) != 1

    class Declared(Eager, client=True):
        pass

    def expiring(client):
        replicas = [store.CallingReplica(name, "expires") for name in ("primary", "backup")]
        return World.of(*replicas, client("client"), timing=Timing(latency=(0, 1)))

    @always(expiring, client=Eager)
    def is_fresh(world):
        return not world["client"].is_stale

    verdict = check(is_fresh)
    assert verdict.holds
    assert any("begin at once" in note for note in verdict.notes)
    assert check(is_fresh.over(expiring, client=Declared)).broken
