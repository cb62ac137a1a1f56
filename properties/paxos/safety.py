"""Paxos: exhaustive searches of small clusters, some from a scripted prefix.

The invariants are those of `happysim.suites.paxos`. The scenarios bound the rounds of ballots.
"""

from __future__ import annotations

from typing import Any

from happysim import (
    Faults,
    Script,
    World,
    always,
    bfs,
    bounded,
    duplicating,
    eventually,
    invariants,
    quiescent,
    reachable,
    step_always,
    together,
)
from happysim import linearizable as linearizable_as
from happysim.protocols.paxos import PaxosNode, Propose
from happysim.suites.clients import no_request_is_dropped, send_requests
from happysim.suites.protocols.paxos import invariants as rules
from happysim.suites.protocols.paxos.invariants import nodes_of
from happysim.suites.protocols.paxos.suite import max_round
from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import sized, slow


def cluster(
    size: int,
    *clients: Script,
    kind: type[PaxosNode] = PaxosNode,
    proposals: tuple[Any, ...] = (),
    catches_up: bool = False,
    **options: Any,
) -> World:
    """Return a world of the nodes n1, n2, ... and their `clients`.

    The first nodes propose the values in `proposals`. With `catches_up`, undecided nodes
    periodically ask for the decision.
    """
    values = [*proposals, *[None] * (size - len(proposals))]
    nodes = [
        kind(f"n{number}", proposal=value, catch_up_seconds=1.0 if catches_up else None)
        for number, value in enumerate(values, 1)
    ]
    return World.of(*nodes, *clients, **options)


def client(name: str, *plan: tuple[str, Any]) -> Script:
    """Return a client that makes one proposal after another, each given as (node, value)."""
    return Script(name, send_requests, *((node, Propose(value)) for node, value in plan))


# -- scenarios ------------------------------------------------------------------------------------


@bounded(by=bfs(), within=max_round(1))
def duel(kind: type[PaxosNode] = PaxosNode, **options: Any) -> World:
    """Two of three nodes have a value to propose."""
    return cluster(3, kind=kind, proposals=("x", "y"), **options)


@slow
@bounded(by=bfs(), within=max_round(1, n1=2))
def second_attempt(kind: type[PaxosNode] = PaxosNode) -> World:
    """n2 is in phase 2, and n1 may retry while messages of its first ballot are in flight."""
    steps = "deliver n2 -> n3 Prep", "deliver n3 -> n2 Promise", "deliver n2 -> n1 Prep"
    return duel(kind).follow(*steps)


@slow
@bounded(by=bfs(), within=max_round(1))
def acceptor_crashes(kind: type[PaxosNode] = PaxosNode) -> World:
    """n1 and n2 propose different values. The third acceptor may crash and lose unsynced writes."""
    return duel(kind, faults=Faults(crashes=1, crashable=("n3",), unsynced_loss=True))


@bounded(by=bfs(), within=max_round(1, n1=2), max_depth=sized(12, None))
def proposer_crashes(kind: type[PaxosNode] = PaxosNode, allows: tuple[str, ...] = ()) -> World:
    """n1 may crash and lose unsynced writes. After a restart it proposes again."""
    faults = Faults(crashes=1, crashable=("n1",), unsynced_loss=True)
    return cluster(3, kind=kind, proposals=("x",), faults=faults, allows=allows)


partial_broadcast = slow(with_partial_sends(proposer_crashes, __name__, "partial_broadcast"))


@slow
@bounded(by=bfs(), within=max_round(1))
def two_clients(kind: type[PaxosNode] = PaxosNode) -> World:
    """Two nodes have a client each, and every message may arrive any number of times."""
    clients = [client("c1", ("n1", "x")), client("c2", ("n2", "y"))]
    return cluster(3, *clients, kind=kind, network=duplicating())


@slow
@bounded(by=bfs(), within=max_round(1, n2=2))
def one_proposer(kind: type[PaxosNode] = PaxosNode) -> World:
    """Only n1 has a client. n2 may finish the ballot that n1 began."""
    return cluster(3, client("c1", ("n1", "x")), kind=kind)


@slow
@bounded(by=bfs(), within=max_round(1, n1=2), max_depth=4)
def second_attempt_of_five(kind: type[PaxosNode] = PaxosNode) -> World:
    """n3 has accepted a first proposal of n1, and n5 a higher one of n2. n1 proposes again."""
    return cluster(5, kind=kind, proposals=("x", "y")).follow(
        "deliver n1 -> n3 Prep",
        "deliver n3 -> n1 Promise",
        "deliver n1 -> n4 Prep",
        "deliver n4 -> n1 Promise",
        "deliver n1 -> n3 Accept",
        "deliver n3 -> n1 Accepted",
        "deliver n2 -> n4 Prep",
        "deliver n4 -> n2 Promise",
        "deliver n2 -> n5 Prep",
        "deliver n5 -> n2 Promise",
        "deliver n2 -> n5 Accept",
        "fire n1 retry",
        "deliver n1 -> n3 Prepare(ballot=Ballot(2,",
        "deliver n3 -> n1 Promise",
        "deliver n1 -> n4 Prepare(ballot=Ballot(2,",
        "deliver n4 -> n1 Promise",
    )


IN_FLIGHT_MAX = 4


@bounded(by=bfs(), within=lambda w: max_round(1)(w) and len(w.in_flight) <= IN_FLIGHT_MAX)
def bystander(kind: type[PaxosNode] = PaxosNode) -> World:
    """Two messages may be lost, and undecided nodes ask for the decision."""
    return cluster(3, kind=kind, proposals=("x",), catches_up=True, faults=Faults(drops=2))


# -- invariants -----------------------------------------------------------------------------------

agreement = invariants.agreement(duel)
validity = always(duel)(rules.validity)
learned_is_chosen = always(duel)(rules.learned_is_chosen)
safe_proposals = always(duel)(rules.safe_proposals)
promises_are_kept = step_always(duel)(rules.promises_are_kept)
tallies_are_accurate = always(duel)(rules.tallies_are_accurate)
quorum_suffices = always(duel)(rules.quorum_suffices)
retry_is_scheduled = always(duel)(rules.retry_is_scheduled)
learners_respond = always(two_clients)(rules.learners_respond)
linearizable = linearizable_as(two_clients, rules.WriteOnceRegister())


@always(duel)
def one_value_per_ballot(world: World) -> bool | str:
    """No two nodes hold different values of one ballot."""
    values: dict[Any, Any] = {}
    for each in filter(None, (node.accepted for node in nodes_of(world))):
        if values.setdefault(each.ballot, each.value) != each.value:
            return f"{each.ballot} has the values {values[each.ballot]!r} and {each.value!r}"
    return True


@always(one_proposer)
def no_client_is_forgotten(world: World) -> bool | str:
    """Without crashes, a request is in flight, waits at a node, or has a response in flight."""
    return no_request_is_dropped(world, lambda w, call: any(call in n.waiting for n in nodes_of(w)))


def only_n1_proposes(world: World) -> bool:
    """After a second proposer's `Prepare`, a node may accept nothing, and must ask to learn."""
    return all(node.promised.name in ("", "n1") for node in nodes_of(world))


@quiescent(one_proposer)
def everyone_learns(world: World) -> bool | str:
    """In a quiescent state all live nodes know the decision, unless none of them has a value."""
    live = [node for node in nodes_of(world) if node.is_up]
    behind = [node.name for node in live if node.chosen is None]
    if behind and any(node.proposal is not None or node.accepted is not None for node in live):
        return f"{', '.join(behind)} will never learn"
    return True


safety = together(
    second_attempt, validity, learned_is_chosen, one_value_per_ballot, retry_is_scheduled
)
agreement_with_a_retry = agreement.over(second_attempt)
safety_through_a_crash_of_an_acceptor = safety.over(acceptor_crashes)
safety_through_a_crash_of_the_proposer = safety.over(partial_broadcast)
safety_of_five_nodes = safety.over(second_attempt_of_five)
safety_with_clients = safety.over(two_clients)
promises_are_kept_through_a_crash_of_an_acceptor = promises_are_kept.over(acceptor_crashes)
promises_are_kept_through_a_crash_of_the_proposer = promises_are_kept.over(partial_broadcast)
bystanders_ask = slow(retry_is_scheduled.over(bystander))
# Undecided nodes ask for as long as the decision is delayed, so this needs fairness.
everyone_learns_by_asking = slow(eventually(bystander)(everyone_learns.function))
# After some crashes, a run can become quiescent only if the assumption allows a second proposer.
everyone_learns_after_a_crash = bounded(assuming=only_n1_proposes)(
    everyone_learns.over(partial_broadcast, allows=("endless-runs",))
)


# -- witnesses: the invariants are not vacuous ----------------------------------------------------


@slow
@reachable(bystander)
def a_decision_is_lost_and_asked_for(world: World) -> bool:
    return world["n3"].accepted is None and world["n3"].chosen == "x"


@reachable(second_attempt)
def the_second_attempt_adopts_what_the_first_left_behind(world: World) -> bool:
    """n1 has its own value, but adopts the value of n2 from the promises."""
    return world["n1"].ballot.round == 2 and world["n1"].value == "y"


@reachable(acceptor_crashes)
def both_values_are_accepted_in_spite_of_a_crash(world: World) -> bool:
    held = {node.accepted.value for node in nodes_of(world) if node.accepted is not None}
    return held == {"x", "y"} and world.faults_left["crashes"] == 0


@reachable(partial_broadcast)
def the_restarted_proposer_learns(world: World) -> bool:
    """n2 finishes the ballot, and the restarted proposer learns the decision."""
    return world["n1"].chosen == "x" and world["n1"].ballot.round == 0 < world["n2"].promised.round


@reachable(two_clients)
def a_client_gets_the_value_of_another(world: World) -> bool:
    return [each.result for each in world.history.of("c2")] == ["x"]


@reachable(one_proposer)
def an_acceptor_finishes_what_the_proposer_began(world: World) -> bool:
    """The acceptor n2 finishes n1's proposal in its own ballot, and n1's client gets a response."""
    answered = [each.result for each in world.history.completed] == ["x"]
    return answered and world["n1"].accepted.ballot == (2, "n2")
