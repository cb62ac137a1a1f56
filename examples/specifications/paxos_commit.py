"""Paxos Commit: one instance of Paxos decides the vote of each resource manager.

After PaxosCommit in tlaplus/Examples (transaction_commit), by Jim Gray and Leslie Lamport. A
manager proposes its own vote in ballot 0, and a leader may take over with ballot 1.
"""

from itertools import combinations, product

from two_phase import Transaction, transaction

from happysim import Host, Node, World, action
from happysim.specifications import refines

MANAGERS, ACCEPTORS, BALLOTS = range(2), range(3), range(2)
QUORUMS = [*combinations(ACCEPTORS, 2)]
NO_VOTE = (-1, "aborted")  # a leader that finds no vote proposes to abort


class PaxosCommit(Node):
    states: list[str] = ["working"] * len(MANAGERS)
    # By manager and acceptor: the highest ballot joined, and the last vote with its ballot.
    joined: dict[tuple[int, int], int] = dict.fromkeys(product(MANAGERS, ACCEPTORS), 0)
    voted: dict[tuple[int, int], tuple[int, str]] = dict.fromkeys(joined, NO_VOTE)
    # The messages sent so far. Each begins with a manager and a ballot.
    prepares: set[tuple[int, int]] = set()
    promises: set[tuple[int, int, int, tuple[int, str]]] = set()
    proposals: set[tuple[int, int, str]] = set()
    accepted: set[tuple[int, int, str, int]] = set()
    outcomes: set[str] = set()

    @action(over=MANAGERS, when=lambda self, rm: self.states[rm] == "working")
    def vote(self, host: Host, rm: int) -> None:
        self.states[rm] = host.choose(["prepared", "aborted"])
        self.proposals.add((rm, 0, self.states[rm]))

    @action(over=lambda self: product(MANAGERS, self.outcomes))
    def learn(self, host: Host, rm: int, outcome: str) -> None:
        self.states[rm] = outcome

    @action(over=product(MANAGERS, BALLOTS[1:]))
    def prepare(self, host: Host, rm: int, ballot: int) -> None:
        self.prepares.add((rm, ballot))

    @action(
        over=lambda self: [(*each, acceptor) for each in self.prepares for acceptor in ACCEPTORS],
        when=lambda self, rm, ballot, acceptor: ballot > self.joined[rm, acceptor],
    )
    def promise(self, host: Host, rm: int, ballot: int, acceptor: int) -> None:
        self.joined[rm, acceptor] = ballot
        self.promises.add((rm, ballot, acceptor, self.voted[rm, acceptor]))

    @action(
        over=product(MANAGERS, BALLOTS[1:]),
        when=lambda self, rm, ballot: all(each[:2] != (rm, ballot) for each in self.proposals),
    )
    def propose(self, host: Host, rm: int, ballot: int) -> None:
        votes = {each[2]: each[3] for each in self.promises if each[:2] == (rm, ballot)}
        _, value = host.choose(max(pair) for pair in combinations(votes.values(), 2))
        self.proposals.add((rm, ballot, value))

    @action(
        over=lambda self: [(*each, acceptor) for each in self.proposals for acceptor in ACCEPTORS],
        when=lambda self, rm, ballot, value, acceptor: ballot >= self.joined[rm, acceptor],
    )
    def accept(self, host: Host, rm: int, ballot: int, value: str, acceptor: int) -> None:
        self.joined[rm, acceptor], self.voted[rm, acceptor] = ballot, (ballot, value)
        self.accepted.add((rm, ballot, value, acceptor))

    def is_chosen(self, rm: int, value: str) -> bool:
        return any(
            all((rm, ballot, value, acceptor) in self.accepted for acceptor in quorum)
            for ballot, quorum in product(BALLOTS, QUORUMS)
        )

    @action(when=lambda self: all(self.is_chosen(rm, "prepared") for rm in MANAGERS))
    def commit(self, host: Host) -> None:
        self.outcomes.add("committed")

    @action(when=lambda self: any(self.is_chosen(rm, "aborted") for rm in MANAGERS))
    def abort(self, host: Host) -> None:
        self.outcomes.add("aborted")


def paxos_commit() -> World:
    return World.of(PaxosCommit("pc"))


@refines(paxos_commit, lambda: transaction(len(MANAGERS)))
def commits_a_transaction(world: World) -> Transaction:
    return Transaction("t", world["pc"].states)
