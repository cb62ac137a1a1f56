"""One height of Istanbul BFT with four validators, of which one may stop."""

from happysim import Faults, Node, World, eventual_synchrony, eventually, message, on

NAMES = ("v1", "v2", "v3", "v4")
QUORUM = 3
UNLOCKED = (-1, "")


@message
class Proposal:
    round: int
    block: str


@message
class Prepare:
    round: int
    block: str


@message
class Commit:
    round: int
    block: str


@message
class RoundChange:
    round: int
    lock: tuple[int, str]


@message
class Decided:
    block: str


class Validator(Node):
    """A proposer takes the latest lock of a quorum, which overrides older locks, as in QBFT."""

    round: int = 0
    wanted: int = 0  # above `round` if this validator has left that round
    proposal: str | None = None
    lock: tuple[int, str] = UNLOCKED
    prepares: set[tuple] = set()
    commits: set[tuple] = set()
    changes: dict[str, RoundChange] = {}
    decided: str | None = None

    def on_start(self, host):
        self.enter(host, 0)
        self.propose(host)

    def enter(self, host, number):
        self.round, self.wanted, self.proposal = number, max(self.wanted, number), None
        self.wait(host)

    def wait(self, host):
        host.set_timer("round", seconds=2.0 ** min(self.round, 2))

    def propose(self, host):
        if host.name == NAMES[self.round % len(NAMES)]:
            msg = Proposal(self.round, self.latest_lock()[1] or f"block of {host.name}")
            host.broadcast(msg)
            self.proposed(host, host.name, msg)

    def latest_lock(self):
        return max([self.lock, *(each.lock for each in self.changes.values())])

    def may_prepare(self, block):
        return True

    @on(Proposal)
    def proposed(self, host, sender, msg):
        if self.decided or msg.round < self.wanted:
            return
        if msg.round > self.round:
            self.enter(host, msg.round)
        if self.proposal is None and self.may_prepare(msg.block):
            self.proposal = msg.block
            host.broadcast(Prepare(msg.round, msg.block))
            self.prepare(host, host.name, Prepare(msg.round, msg.block))

    @on(Prepare)
    def prepare(self, host, sender, msg):
        if self.decided or msg.round < self.wanted:
            return
        self.prepares.add((msg.round, msg.block, sender))
        votes = sum(each[:2] == (self.round, self.proposal) for each in self.prepares)
        if votes >= QUORUM and self.lock[0] < self.round == self.wanted:
            self.lock = self.round, self.proposal
            host.broadcast(Commit(*self.lock))
            self.commit(host, host.name, Commit(*self.lock))

    @on(Commit)
    def commit(self, host, sender, msg):
        self.commits.add((msg.round, msg.block, sender))
        if sum(each[:2] == (msg.round, msg.block) for each in self.commits) >= QUORUM:
            self.decide(host, sender, msg)

    @on(Decided)
    def decide(self, host, sender, msg):
        self.decided = msg.block
        host.cancel_timer("round")

    @on.timer("round")
    def time_out(self, host):
        self.leave(host, max(self.wanted, self.round + 1))

    def leave(self, host, number):
        self.wanted = number
        self.wait(host)
        host.broadcast(RoundChange(number, self.lock))
        self.round_change(host, host.name, RoundChange(number, self.lock))

    @on(RoundChange)
    def round_change(self, host, sender, msg):
        if self.decided:
            host.reply(Decided(self.decided))
            return
        if sender not in self.changes or msg.round > self.changes[sender].round:
            self.changes[sender] = msg
        rounds = sorted([0, 0, *(each.round for each in self.changes.values())], reverse=True)
        if rounds[1] > self.wanted:
            self.leave(host, rounds[1])
        elif rounds[QUORUM - 1] > self.round:
            self.enter(host, rounds[QUORUM - 1])
            self.propose(host)


class NeverUnlocks(Validator):
    """Proposes and prepares only the block that it has locked, if it has locked one.

    If two validators lock different blocks and a third stops, no block gets a quorum.

    Source: https://github.com/Consensys-Incorporated/quorum/issues/305
    """

    def latest_lock(self):
        return self.lock

    def may_prepare(self, block):
        return self.lock[1] in ("", block)


def validators(kind):
    return World.of(*map(kind, NAMES), faults=Faults(crashes=1, restarts=0, drops=2))


def quorum_decides(world):
    return sum(each.decided is not None for each in world.nodes(Validator)) >= QUORUM


BUGS = {
    "locks_on_two_blocks": (
        eventually(validators, fair=eventual_synchrony(), kind=Validator)(quorum_decides),
        NeverUnlocks,
    ),
}
