"""Single-decree Paxos, with an acceptor that forgets its promise in a crash.

A proposer asks a majority of the acceptors to promise that they will reject lower ballots. Then it
asks them to accept a value: the latest that any of them has accepted, or else its own. A value is
chosen once a majority has accepted it in one ballot. See Lamport, "Paxos Made Simple".

Run `happysim check paxos.py` or `pytest paxos.py`. The correct protocol passes, and the variant at
the end of this file fails.

The bug: an acceptor keeps its promise only in memory. Here c promises ballot 2, restarts, and then
helps ballot 1 to a majority.

agreement_with_bug: Broken (in 18 steps, 1-minimal)

     p     q     a     b     c
   0 │     │     │     │     │
   1 │     ├─────┼────►●     │   prepare(2)                 promised: 0 → 2
   2 │     ├─────┼─────┼────►●   prepare(2)                 promised: 0 → 2
   3 │     ●◄────┼─────┤     │   prepare → None             has 1 of 2 answers
   4 │     ●◄────┼─────┼─────┤   prepare → None, sent at 2  value = 'y'
   5 ├─────┼────►●     │     │   prepare(1)                 promised: 0 → 1
   6 │     │     │     │     ╳   crash                      promised: 2 → 0
   7 │     │     │     │     ○   restart
   8 ├╌╌╌╌╌┼╌╌╌╌╌┼╌╌╌╌╌┼╌╌╌╌►●   prepare(1), sent at 0      promised: 0 → 1
   9 ●◄────┼─────┤     │     │   prepare → None             has 1 of 2 answers
  10 ●◄────┼─────┼─────┼─────┤   prepare → None, sent at 8  value = 'x'
  11 ├─────┼────►●     │     │   accept(Proposal(1, 'x'))   accepted: None → Proposal(1, 'x')
  12 │     ├╌╌╌╌►●     │     │   accept(Proposal(2, 'y')), sent at 4
     │     │     │     │     │     promised: 1 → 2, accepted: Proposal(1, 'x') → Proposal(2, 'y')
  13 ├─────┼─────┼─────┼────►●   accept(Proposal(1, 'x'))   accepted: None → Proposal(1, 'x')
  14 │     ├╌╌╌╌╌┼╌╌╌╌╌┼╌╌╌╌►●   accept(Proposal(2, 'y')), sent at 4
     │     │     │     │     │     promised: 1 → 2, accepted: Proposal(1, 'x') → Proposal(2, 'y')
  15 │     ●◄────┤     │     │   accept → None              has 1 of 2 answers
  16 │     ●◄────┼─────┼─────┤   accept → None, sent at 14  chosen: None → 'y', on_start ends
  17 ●◄────┼─────┤     │     │   accept → None, sent at 11  has 1 of 2 answers
× 18 ●◄────┼─────┼─────┼─────┤   accept → None, sent at 13  chosen: None → 'x', on_start ends
     ╵     ╵     ╵     ╵     ╵
× broken
this run needs:
  crash c (6), then restart c (7)
  accept from q (14) to reach c after accept from p (13)
  accept from q (12) to reach a after accept from p (11)
  prepare from p (8) to reach c after its crash (6)

The fix, in `Acceptor`: `promised` is `durable`, and is synced before the answer.

The pass covers three acceptors, and two proposers with one ballot each: all orders of messages,
and one crash and restart of an acceptor, which may lose unsynced writes. Proposers neither retry
nor crash.
"""

from typing import NamedTuple

from happysim import Faults, Host, Node, World, always, durable, reachable, remote

ACCEPTORS = ("a", "b", "c")
MAJORITY = len(ACCEPTORS) // 2 + 1


class Proposal(NamedTuple):
    ballot: int  # first, so that proposals are ordered by ballot
    value: str


class RejectedError(Exception):
    """The acceptor has promised a higher ballot."""


class Acceptor(Node):
    promised: int = durable(0)  # the fix: a promise survives a crash
    accepted: Proposal | None = durable(None)

    @remote(raises=RejectedError)
    def prepare(self, host: Host, ballot: int) -> Proposal | None:
        """Promise to reject lower ballots, and return the last accepted proposal."""
        if ballot < self.promised:
            raise RejectedError
        self.promised = ballot
        host.sync()
        return self.accepted

    @remote(raises=RejectedError)
    def accept(self, host: Host, proposal: Proposal) -> None:
        if proposal.ballot < self.promised:
            raise RejectedError
        self.promised = proposal.ballot
        self.accepted = proposal
        host.sync()


class Proposer(Node):
    ballot: int  # No two proposers may use the same ballot.
    value: str
    chosen: str | None = None

    async def on_start(self, host: Host) -> None:
        try:
            self.chosen = await self.propose(host)
        except RejectedError:
            return  # Retrying forever, with higher ballots, would leave no end to the states.

    async def propose(self, host: Host) -> str:
        """Return the chosen value. `call_all` raises once rejections rule out a majority."""
        promises = await host.call_all(ACCEPTORS, Acceptor.prepare(self.ballot), quorum=MAJORITY)
        accepted = [proposal for proposal in promises.values() if proposal is not None]
        value = max(accepted).value if accepted else self.value
        request = Acceptor.accept(Proposal(self.ballot, value))
        await host.call_all(ACCEPTORS, request, quorum=MAJORITY)
        return value


def two_proposers(acceptor: type[Acceptor] = Acceptor) -> World:
    proposers = [Proposer("p", ballot=1, value="x"), Proposer("q", ballot=2, value="y")]
    acceptors = [acceptor(name) for name in ACCEPTORS]
    faults = Faults(crashes=1, crashable=ACCEPTORS, unsynced_loss=True)
    return World.of(*proposers, *acceptors, faults=faults)


@always(two_proposers)
def agreement(world: World) -> bool:
    """No two proposers learn different values."""
    chosen = {node.chosen for node in world.nodes(Proposer) if node.chosen is not None}
    return len(chosen) <= 1


@reachable(two_proposers)
def both_learn_a_value(world: World) -> bool:
    """Some run ends both ballots. Acceptors that reject everything would keep agreement too."""
    return all(node.chosen is not None for node in world.nodes(Proposer))


# The buggy variant. In your own model, delete the rest of this file. Or keep it as a test that
# passes while the bug is caught: `must_break(agreement.over(...))`.
class ForgetfulAcceptor(Acceptor):
    promised: int = 0  # the bug: not durable


agreement_with_bug = agreement.over(two_proposers, acceptor=ForgetfulAcceptor)
