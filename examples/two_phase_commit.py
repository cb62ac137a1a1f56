"""Two-phase commit, with a participant that votes yes and then aborts on a timeout.

A coordinator asks each participant to prepare. It commits if all vote yes, and otherwise aborts.
Each node writes its vote or decision to disk before it tells anyone.

Run `happysim check two_phase_commit.py` or `pytest two_phase_commit.py`. The correct protocol
passes, and the variant at the end of this file fails.

The bug: a participant that has voted yes times out, and aborts. Its vote still counts.

atomicity_with_bug: Broken (in 6 steps, shortest)

      coord   a     b
    0   │     │     │
  1-2   ●◄───►●     │   prepare() → True, choosing True at `can_commit = host.choose([True, False])`
        │     │     │                        state: 'working' → 'prepared', has 1 of 2 answers
    3   │     ◆     │   on_start times out   state: 'prepared' → 'aborted', on_start ends
  4-5   ●◄────┼────►●   prepare() → True
        │     │     │       choosing True at `can_commit = host.choose([True, False])`, sent at 0
        │     │     │     state: 'working' → 'prepared', coord.decision: None → 'committed'
×   6   ├─────┼────►●   finish('committed')  state: 'prepared' → 'committed'
        ╵     ╵     ╵
× broken
this run needs:
  prepare from coord (1) to reach a before the timeout of on_start (3)
  the timeout of on_start (3) to come before finish (sent by coord at 5) reaches a

The fix, in `may_abort_alone`: after a yes, wait for the coordinator, however long that takes. This
is why two-phase commit blocks while its coordinator is down.

The pass covers one transaction with two participants: all votes, all orders of messages and
timeouts, and one crash and restart of any node, which may lose unsynced writes. It does not show
that every participant learns the decision.
"""

from happysim import Faults, Host, Node, World, always, durable, reachable, remote

PARTICIPANTS = ("a", "b")
DECISIONS = ("committed", "aborted")


class Participant(Node):
    state: str = durable("working")  # or "prepared", or one of DECISIONS

    async def on_start(self, host: Host) -> None:
        try:
            await host.until(lambda: self.state in DECISIONS, timeout=5)
        except TimeoutError:
            if self.may_abort_alone():
                self.state = "aborted"
                host.sync()

    def may_abort_alone(self) -> bool:
        return self.state == "working"  # the fix: not after voting yes

    @remote
    def prepare(self, host: Host) -> bool:
        """Return the vote. The search tries both a yes and a no."""
        if self.state == "working":
            can_commit = host.choose([True, False])
            self.state = "prepared" if can_commit else "aborted"
            host.sync()
        return self.state != "aborted"

    @remote
    def finish(self, host: Host, decision: str) -> None:
        if self.state not in DECISIONS:
            self.state = decision
            host.sync()


class Coordinator(Node):
    decision: str | None = durable(None)

    async def on_start(self, host: Host) -> None:
        """Run the transaction. After a restart, repeat the decision if there is one."""
        if self.decision is None:
            self.decision = await self.decide(host)
            host.sync()
        await host.call_all(PARTICIPANTS, Participant.finish(self.decision))

    async def decide(self, host: Host) -> str:
        try:
            votes = await host.call_all(PARTICIPANTS, Participant.prepare(), timeout=1)
        except TimeoutError:
            return "aborted"
        return "committed" if all(votes.values()) else "aborted"


def transaction(participant: type[Participant] = Participant) -> World:
    participants = [participant(name) for name in PARTICIPANTS]
    faults = Faults(crashes=1, unsynced_loss=True)
    return World.of(Coordinator("coord"), *participants, faults=faults)


@always(transaction)
def atomicity(world: World) -> bool:
    """No participant commits if another aborts."""
    states = [node.state for node in world.nodes(Participant)]
    return not ("committed" in states and "aborted" in states)


@reachable(transaction)
def all_commit(world: World) -> bool:
    """Some run commits. A protocol that always aborts would be atomic too."""
    return all(node.state == "committed" for node in world.nodes(Participant))


# The buggy variant. In your own model, delete the rest of this file. Or keep it as a test that
# passes while the bug is caught: `must_break(atomicity.over(...))`.
class ImpatientParticipant(Participant):
    def may_abort_alone(self) -> bool:
        return self.state in ("working", "prepared")  # the bug


atomicity_with_bug = atomicity.over(transaction, participant=ImpatientParticipant)
