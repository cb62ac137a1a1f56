"""The DAG consensus of Sui, among four validators of which one is a traitor.

In each round, each validator makes a block that refers to a quorum of the blocks of the last one.
A block certifies a leader's block of two rounds before if a quorum of its parents refer to that.
A quorum of such blocks commits the leader's block with its ancestors. Only this direct rule is
modelled. A block travels with its ancestors, in place of a protocol to fetch them.

Source of the bug: MystenLabs/sui issue 24498. That report was still open, and its fix, pull request
24499, was closed without a merge.
"""

from zlib import crc32

from happysim import Node, World, action, always, message, on
from happysim.faults import byzantine

NAMES = "abct"
QUORUM = 3


@message
class Block:
    round: int
    author: str
    digest: str
    parents: frozenset[str]


@message
class Blocks:
    blocks: frozenset[Block]


def has_quorum(blocks):
    return len({block.author for block in blocks}) >= QUORUM


class Validator(Node):
    round: int = 0
    dag: set[Block] = set()
    committed: list[Block] = []

    def in_round(self, number):
        return [block for block in self.dag if block.round == number]

    def history(self, block):
        found = [block]
        for number in range(block.round - 1, 0, -1):
            wanted = {digest for child in found for digest in child.parents}
            found += [parent for parent in self.in_round(number) if parent.digest in wanted]
        return found[::-1]

    @action(when=lambda self: self.round == 0 or has_quorum(self.in_round(self.round)))
    def propose(self, host):
        by_author = {block.author: block.digest for block in self.in_round(self.round)}
        parents = sorted(by_author.values())
        transaction = host.choose("xy")
        self.round += 1
        digest = f"{self.name}{self.round}{transaction}-{crc32(str(parents).encode()):x}"
        block = Block(self.round, self.name, digest, frozenset(parents))
        self.dag.add(block)
        host.broadcast(Blocks(frozenset(self.history(block))))
        self.try_commit()

    @on(Blocks)
    def receive(self, host, sender, m):
        self.dag |= m.blocks
        self.try_commit()

    def try_commit(self):
        for leader in sorted(self.dag, key=lambda block: block.round):
            is_new = not self.committed or leader.round > self.committed[-1].round
            is_leader = leader.author == NAMES[leader.round % len(NAMES)]
            if is_new and is_leader and self.is_decided(leader):
                for block in self.history(leader):
                    if not self.is_committed(block):
                        self.committed.append(block)

    def is_decided(self, leader):
        votes = [vote for vote in self.in_round(leader.round + 1) if leader.digest in vote.parents]
        return has_quorum(
            block
            for block in self.in_round(leader.round + 2)
            if has_quorum(vote for vote in votes if vote.digest in block.parents)
        )

    def is_committed(self, block):
        return any((old.round, old.author) == (block.round, block.author) for old in self.committed)


class CommitsByDigest(Validator):
    """Takes a second block of one author and round for a new one."""

    def is_committed(self, block):
        return block in self.committed


def committee(validator=Validator):
    return World.of(*map(validator, "abc"), byzantine(validator, traitor=True)("t"))


@always(committee)
def each_slot_is_committed_once(world):
    for name in "abc":
        slots = [(block.round, block.author) for block in world[name].committed]
        assert len(slots) == len(set(slots))


CORRECT = each_slot_is_committed_once
BUGS = {"commits_by_digest": CORRECT.over(committee, validator=CommitsByDigest)}
