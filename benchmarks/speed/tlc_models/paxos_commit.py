"""Paxos Commit (Gray and Lamport, 2006) with two managers, for `tlc.py`.

It has the states and the invariant of `PaxosCommit` in tlaplus/Examples. As there, one set holds
every message that was ever sent. Most actions ask it for one message, and two iterate over it.
"""

from __future__ import annotations

from itertools import combinations, product
from typing import Any

from happysim import Host, Node, World, action, always

MANAGERS, ACCEPTORS = range(2), range(3)
MAJORITIES = tuple(combinations(ACCEPTORS, 2))
# A manager proposes its own vote in ballot 0, and a leader recovers its instance in ballot 1.
FIRST, RECOVERY = BALLOTS = 0, 1
VOTES = "prepared", "aborted"
NO_VOTE = -1, None
ACCEPTED = (NO_VOTE, *product(BALLOTS, VOTES))
MESSAGES = {
    *product(["prepare"], MANAGERS),
    *product(["promise"], MANAGERS, ACCEPTORS, ACCEPTED),
    *product(["propose"], MANAGERS, BALLOTS, VOTES),
    *product(["accepted"], MANAGERS, ACCEPTORS, BALLOTS, VOTES),
    *product(["outcome"], ["committed", "aborted"]),
}
ACCEPTOR_STATES = set(product(BALLOTS, ACCEPTED))
# For each manager and vote: the sets of messages that show that it was chosen.
PROOFS = {
    (manager, vote): [
        {("accepted", manager, acceptor, ballot, vote) for acceptor in majority}
        for ballot, majority in product(BALLOTS, MAJORITIES)
    ]
    for manager, vote in product(MANAGERS, VOTES)
}


class Transaction(Node):
    """One instance of Paxos for each manager decides its vote."""

    managers: list[str] = ["working"] * len(MANAGERS)
    # By manager and acceptor: the ballot that it has promised, and its last ballot and vote.
    acceptors: dict[tuple[int, int], Any] = dict.fromkeys(
        product(MANAGERS, ACCEPTORS), (FIRST, NO_VOTE)
    )
    network: set[Any] = set()

    @action(
        over=product(MANAGERS, VOTES),
        when=lambda self, manager, vote: self.managers[manager] == "working",
    )
    def vote(self, host: Host, manager: int, vote: str) -> None:
        self.managers[manager] = vote
        self.network.add(("propose", manager, FIRST, vote))

    @action(
        over=product(MANAGERS, ["committed", "aborted"]),
        when=lambda self, manager, outcome: ("outcome", outcome) in self.network,
    )
    def finish(self, host: Host, manager: int, outcome: str) -> None:
        self.managers[manager] = outcome

    @action(over=MANAGERS)
    def begin_recovery(self, host: Host, manager: int) -> None:
        self.network.add(("prepare", manager))

    def recovered_votes(self) -> list[tuple[int, str]]:
        """Return each manager and vote that a leader may propose, once for each majority."""
        promises = {each[1:3]: each[3] for each in self.network if each[0] == "promise"}
        found = []
        for manager in MANAGERS:
            if not any(("propose", manager, RECOVERY, each) in self.network for each in VOTES):
                for one, other in MAJORITIES:
                    if (manager, one) in promises and (manager, other) in promises:
                        _, vote = max(promises[manager, one], promises[manager, other])
                        found.append((manager, vote or "aborted"))
        return found

    @action(over=recovered_votes)
    def propose(self, host: Host, manager: int, vote: str) -> None:
        self.network.add(("propose", manager, RECOVERY, vote))

    def is_decided(self, outcome: str) -> bool:
        shown = self.network.issuperset
        if outcome == "committed":
            return all(any(map(shown, PROOFS[each, "prepared"])) for each in MANAGERS)
        return any(any(map(shown, PROOFS[each, "aborted"])) for each in MANAGERS)

    @action(over=["committed", "aborted"], when=is_decided)
    def announce(self, host: Host, outcome: str) -> None:
        self.network.add(("outcome", outcome))

    def may_promise(self, manager: int, acceptor: int) -> bool:
        is_asked = ("prepare", manager) in self.network
        return is_asked and self.acceptors[manager, acceptor][0] < RECOVERY

    @action(over=product(MANAGERS, ACCEPTORS), when=may_promise)
    def promise(self, host: Host, manager: int, acceptor: int) -> None:
        _, last = self.acceptors[manager, acceptor]
        self.acceptors[manager, acceptor] = RECOVERY, last
        self.network.add(("promise", manager, acceptor, last))

    def acceptable(self) -> list[tuple[int, int, int, str]]:
        """Return each proposal with each acceptor that has promised no later ballot."""
        return [
            (each[1], acceptor, each[2], each[3])
            for each in self.network
            if each[0] == "propose"
            for acceptor in ACCEPTORS
            if self.acceptors[each[1], acceptor][0] <= each[2]
        ]

    @action(over=acceptable)
    def accept(self, host: Host, manager: int, acceptor: int, ballot: int, vote: str) -> None:
        self.acceptors[manager, acceptor] = ballot, (ballot, vote)
        self.network.add(("accepted", manager, acceptor, ballot, vote))


def scenario() -> World:
    """Both managers are working."""
    return World.of(Transaction("all"))


@always(scenario)
def types_are_right(world: World) -> bool:
    """It reads every field, so no cache helps it."""
    node = world["all"]
    return (
        {"working", "committed", *VOTES}.issuperset(node.managers)
        and ACCEPTOR_STATES.issuperset(node.acceptors.values())
        and MESSAGES.issuperset(node.network)
    )


PROPERTIES = (types_are_right,)
