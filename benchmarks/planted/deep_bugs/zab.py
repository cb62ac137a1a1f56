"""Zab (Junqueira, Reed and Serafini 2011): discovery, synchronization and broadcast over TCP.

Any peer may try to lead. A transaction is its zxid, the pair (epoch, counter).
"""

from dataclasses import dataclass

from happysim import Faults, Node, World, action, durable, on, ordered, step_always

QUORUM = 2


@dataclass(frozen=True)
class NewEpoch:
    epoch: int


@dataclass(frozen=True)
class AckEpoch:
    epoch: int
    current_epoch: int
    history: tuple


@dataclass(frozen=True)
class NewLeader:
    epoch: int
    history: tuple


@dataclass(frozen=True)
class Propose:
    epoch: int
    counter: int


@dataclass(frozen=True)
class Ack:
    epoch: int
    length: int


@dataclass(frozen=True)
class Commit:
    epoch: int
    length: int


class Peer(Node):
    accepted_epoch: int = durable(0)
    current_epoch: int = durable(0)
    history: list[tuple[int, int]] = durable([])
    phase: str = "looking"
    followers: dict[str, AckEpoch] = {}
    counter: int = 0
    delivered: list[tuple[int, int]] = []

    @action(when=lambda self: self.phase != "leading")
    def lead(self, host):
        self.accepted_epoch += 1
        host.sync()
        self.phase, self.counter = "discovery", 0
        self.followers = {}
        host.broadcast(NewEpoch(self.accepted_epoch))

    @action(when=lambda self: self.phase == "leading")
    def lose_quorum(self, host):
        self.phase = "looking"

    @on(NewEpoch)
    def new_epoch(self, host, sender, msg):
        if msg.epoch > self.accepted_epoch:
            self.accepted_epoch, self.phase = msg.epoch, "joining"
            host.sync()
            host.reply(AckEpoch(msg.epoch, self.current_epoch, tuple(self.history)))

    @on(AckEpoch)
    def ack_epoch(self, host, sender, msg):
        if msg.epoch != self.accepted_epoch or self.phase == "looking":
            return
        self.followers[sender] = msg
        if self.phase != "discovery":
            host.reply(NewLeader(msg.epoch, tuple(self.history)))
        elif len(self.followers) + 1 >= QUORUM:
            own = AckEpoch(msg.epoch, self.current_epoch, tuple(self.history))
            best = max([own, *self.followers.values()], key=self.freshness)
            self.history, self.current_epoch = list(best.history), msg.epoch
            host.sync()
            self.phase = "synchronization"
            host.broadcast(NewLeader(msg.epoch, best.history), to=self.followers)

    def freshness(self, ack):
        return ack.current_epoch, ack.history[-1:]

    @on(NewLeader)
    def new_leader(self, host, sender, msg):
        if msg.epoch == self.accepted_epoch and self.phase == "joining":
            self.adopt(host, msg)
            self.phase = "following"
            host.reply(Ack(msg.epoch, len(self.history)))

    def adopt(self, host, msg):
        self.history, self.current_epoch = list(msg.history), msg.epoch
        host.sync()

    @action(when=lambda self: self.phase == "leading")
    def broadcast(self, host):
        self.counter += 1
        self.history.append((self.current_epoch, self.counter))
        host.sync()
        host.broadcast(Propose(self.current_epoch, self.counter), to=self.followers)

    @on(Propose)
    def propose(self, host, sender, msg):
        if msg.epoch == self.accepted_epoch and self.phase == "following":
            self.history.append((msg.epoch, msg.counter))
            host.sync()
            host.reply(Ack(msg.epoch, len(self.history)))

    @on(Ack)
    def ack(self, host, sender, msg):
        if msg.epoch == self.accepted_epoch and self.phase in ("synchronization", "leading"):
            self.phase = "leading"  # The leader and one follower are a quorum.
            if msg.length > len(self.delivered):
                self.delivered = self.history[: msg.length]
                host.broadcast(Commit(msg.epoch, msg.length), to=self.followers)

    @on(Commit)
    def commit(self, host, sender, msg):
        if msg.epoch == self.accepted_epoch and self.phase == "following":
            self.delivered = self.history[: max(msg.length, len(self.delivered))]


class HighestZxid(Peer):
    """Picks the history with the highest zxid, whichever leader its owner followed last."""

    def freshness(self, ack):
        return ack.history[-1:]


class EpochBeforeHistory(Peer):
    """Writes the new epoch before the new history, so a crash can leave only the epoch."""

    def adopt(self, host, msg):
        self.current_epoch = msg.epoch
        host.sync()
        self.history = list(msg.history)
        host.sync()


class AcksBeforeSync(Peer):
    """Acknowledges the new leader's history while it is only in the page cache."""

    def adopt(self, host, msg):
        self.history, self.current_epoch = list(msg.history), msg.epoch


def ensemble(peer=Peer):
    faults = Faults(crashes=2, unsynced_loss=True)
    return World.of(peer("a"), peer("b"), peer("c"), network=ordered(), faults=faults)


@step_always(ensemble)
def new_leader_has_all_delivered(before, after):
    for leader in after.nodes(Peer):
        if leader.phase == "leading" and before[leader.name].phase != "leading":
            for peer in before.nodes(Peer):
                if peer.current_epoch <= leader.current_epoch:
                    assert leader.history[: len(peer.delivered)] == peer.delivered
    return True


CORRECT = new_leader_has_all_delivered
BUGS = {
    "highest_zxid": CORRECT.over(ensemble, peer=HighestZxid),
    "epoch_before_history": CORRECT.over(ensemble, peer=EpochBeforeHistory),
    "acks_before_sync": CORRECT.over(ensemble, peer=AcksBeforeSync),
}
