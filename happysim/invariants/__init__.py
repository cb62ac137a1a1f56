"""The standard invariants of distributed protocols, for any protocol, given accessors.

Each function takes a scenario and returns a `Property`::

    one_leader = single_leader_per_term(three_members, term="epoch", leads="in_charge")

An *accessor* is the name of a field, property or method without arguments, a dotted path such as
`"raft.term"`, or a function of the node. It can be left out for the shipped protocols and their
subclasses. An invariant covers the nodes that have all its named attributes, or those of
`of=Class`. If it skips a class that resembles these, that is a doubt. Other keyword
arguments go to the scenario.

An invariant that holds only because nothing happened is vacuous, and its verdict is `Unknown`.
"""

from happysim.invariants.consensus import agreement, logs_agree
from happysim.invariants.leadership import mutual_exclusion, single_leader_per_term
from happysim.invariants.quorums import committed_on_quorum
from happysim.invariants.replicas import converges, monotonic
from happysim.invariants.tokens import fencing_monotonic
from happysim.worlds.past import Past

__all__ = [
    "Past",
    "agreement",
    "committed_on_quorum",
    "converges",
    "fencing_monotonic",
    "logs_agree",
    "monotonic",
    "mutual_exclusion",
    "single_leader_per_term",
]
