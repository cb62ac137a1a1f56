"""One height of the first Istanbul BFT, among four validators of which one is a traitor.

A validator locks a block that a quorum has prepared, and then prepares no other. Each commit has a
seal, and a block is inserted into the chain with the seals of a quorum.

Sources: ethereum/EIPs issue 650 for locks and seals, and the abstract of Saltini and Hyland-Wood
(arXiv 1901.07160) for the loss of safety. That a failed insertion releases the lock, and that a bad
seal can cause it, was not checked against the full texts.
"""

from dataclasses import replace

from happysim import Node, World, always, message, on
from happysim.faults import byzantine

NAMES = "abct"
QUORUM = 3


@message
class Preprepare:
    round: int
    block: int


@message
class Prepare:
    round: int
    block: int


@message
class Commit:
    round: int
    block: int
    has_valid_seal: bool = True


@message
class RoundChange:
    round: int


class Validator(Node):
    round: int = 0
    phase: str = "accepting"
    proposal: int | None = None
    lock: int | None = None
    inserted: int | None = None
    prepared_by: set[str] = set()
    committed_by: set[str] = set()
    has_bad_seal: bool = False
    round_changes: set[tuple[int, str]] = set()

    def on_start(self, host):
        self.start_round(host)

    def start_round(self, host):
        self.phase = "accepting"
        host.set_timer("timeout")
        if self.name == NAMES[self.round % len(NAMES)]:
            m = Preprepare(self.round, self.round if self.lock is None else self.lock)
            host.broadcast(m)
            self.preprepare(host, self.name, m)

    def is_for_proposal(self, m):
        return (m.round, m.block) == (self.round, self.proposal)

    def accepts(self, commit):
        return commit.has_valid_seal

    @on(Preprepare)
    def preprepare(self, host, sender, m):
        is_due = self.phase == "accepting" and m.round == self.round
        if is_due and sender == NAMES[m.round % len(NAMES)] and self.lock in (None, m.block):
            self.phase = "preparing"
            self.proposal = m.block
            self.prepared_by = {self.name}
            host.broadcast(Prepare(m.round, m.block))

    @on(Prepare)
    def prepare(self, host, sender, m):
        if self.phase == "preparing" and self.is_for_proposal(m):
            self.prepared_by.add(sender)
            if len(self.prepared_by) == QUORUM:
                self.phase = "committing"
                self.lock = m.block
                host.broadcast(Commit(m.round, m.block))
                self.commit(host, self.name, Commit(m.round, m.block))

    @on(Commit)
    def commit(self, host, sender, m):
        if self.phase == "done" or not self.is_for_proposal(m) or not self.accepts(m):
            return
        self.committed_by.add(sender)
        self.has_bad_seal |= not m.has_valid_seal
        if len(self.committed_by) == QUORUM:
            self.insert(host)

    def insert(self, host):
        if self.has_bad_seal:
            self.lock = None
            self.leave_round(host)
        else:
            self.phase = "done"
            self.inserted = self.proposal
            host.cancel_timer("timeout")

    @on.timer("timeout")
    def leave_round(self, host):
        self.round += 1
        self.phase = "changing"
        self.proposal = None
        self.prepared_by = set()
        self.committed_by = set()
        self.has_bad_seal = False
        self.round_changes = {change for change in self.round_changes if change[0] >= self.round}
        host.set_timer("timeout")
        host.broadcast(RoundChange(self.round))
        self.round_change(host, self.name, RoundChange(self.round))

    @on(RoundChange)
    def round_change(self, host, sender, m):
        if self.phase == "done" or m.round < self.round:
            return
        self.round_changes.add((m.round, sender))
        ready = [name for name in NAMES if (self.round, name) in self.round_changes]
        if self.phase == "changing" and len(ready) >= QUORUM:
            self.start_round(host)


class ChecksSealsLate(Validator):
    """Counts a commit with a bad seal, and so unlocks a block that another has inserted."""

    def accepts(self, commit):
        return True


def with_bad_seal(m, to):
    return replace(m, has_valid_seal=False) if isinstance(m, Commit) else None


def validators(validator=Validator):
    traitor = byzantine(validator, traitor=True, mutate=with_bad_seal)
    return World.of(*map(validator, "abc"), traitor("t"))


@always(validators)
def one_block_is_inserted(world):
    return len({world[name].inserted for name in "abc"} - {None}) <= 1


CORRECT = one_block_is_inserted
BUGS = {"checks_seals_late": CORRECT.over(validators, validator=ChecksSealsLate)}
