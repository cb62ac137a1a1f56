"""Paxos: the invariants of `safety.py`, proved from the initial state by `state_sets()`.

Messages are lost, reordered and duplicated, and undecided nodes keep asking for the decision. A
crash may hit any node and lose its unsynced writes. docs/verification.md has the sizes and their
cost.
"""

from __future__ import annotations

from happysim import Faults, PaxosNode, World, bounded, duplicating, reachable
from happysim.proofs import state_sets
from happysim.suites.protocols.paxos.invariants import nodes_of
from happysim.suites.protocols.paxos.suite import max_round
from properties.paxos import safety as paxos
from properties.support.sizes import sized, slow


def proposers(size: int, proposals: tuple[str, ...], kind: type[PaxosNode]) -> World:
    """Return `size` nodes, of which the first have the `proposals`. One may crash."""
    return paxos.cluster(
        size,
        kind=kind,
        proposals=proposals,
        catches_up=True,
        faults=Faults(crashes=1, unsynced_loss=True),
        network=duplicating(),
    )


# -- scenarios ------------------------------------------------------------------------------------


@bounded(by=state_sets(), within=max_round(sized(1, 2)))
def two_rounds(kind: type[PaxosNode] = PaxosNode) -> World:
    """Two of three nodes have a value. The third may take over one that it has accepted."""
    return proposers(3, ("x", "y"), kind)


@slow
@bounded(by=state_sets(), within=max_round(1))
def four_nodes(kind: type[PaxosNode] = PaxosNode) -> World:
    """Three of four nodes have a value."""
    return proposers(4, ("x", "y", "z"), kind)


@slow
@bounded(by=state_sets(), within=max_round(0, n1=1, n2=1))
def five_nodes(kind: type[PaxosNode] = PaxosNode) -> World:
    """Two of five nodes have a value, and the others start no ballot."""
    return proposers(5, ("x", "y"), kind)


# -- invariants -----------------------------------------------------------------------------------

agreement = paxos.agreement.over(two_rounds)
safety = paxos.safety.over(two_rounds)
safe_proposals = paxos.safe_proposals.over(two_rounds)
promises_are_kept = paxos.promises_are_kept.over(two_rounds)

agreement_of_four = paxos.agreement.over(four_nodes)
safety_of_four = paxos.safety.over(four_nodes)
safe_proposals_of_four = paxos.safe_proposals.over(four_nodes)
promises_are_kept_by_four = paxos.promises_are_kept.over(four_nodes)

agreement_of_five = paxos.agreement.over(five_nodes)
safety_of_five = paxos.safety.over(five_nodes)


# -- witnesses: the invariants are not vacuous ----------------------------------------------------


@reachable(two_rounds)
def a_proposer_adopts_the_value_of_a_crashed_rival(world: World) -> bool:
    return not world["n1"].is_up and world["n2"].value == "x"


@reachable(two_rounds)
def all_learn_the_second_value(world: World) -> bool:
    return all(node.chosen == "y" for node in nodes_of(world))


@reachable(four_nodes)
def an_accepted_value_loses(world: World) -> bool:
    accepted = world["n2"].accepted
    return accepted is not None and accepted.value == "y" and world["n3"].chosen == "z"


all_four_learn_the_second_value = all_learn_the_second_value.over(four_nodes)
a_crashed_rival_of_five_is_succeeded = a_proposer_adopts_the_value_of_a_crashed_rival.over(
    five_nodes
)
