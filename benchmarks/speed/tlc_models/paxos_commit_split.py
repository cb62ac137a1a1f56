"""The model of `paxos_commit.py` with one field for each kind of message, for `tlc.py`.

It has the same states and steps. An action now reads only the messages that it needs, and each part
of the invariant only one field, so most of their calls are cached.
"""

from __future__ import annotations

from itertools import product
from typing import Any

from benchmarks.speed.tlc_models.paxos_commit import (
    ACCEPTOR_STATES,
    ACCEPTORS,
    FIRST,
    MAJORITIES,
    MANAGERS,
    MESSAGES,
    NO_VOTE,
    PROOFS,
    RECOVERY,
    VOTES,
)
from happysim import Host, Node, Property, World, action, always


class Transaction(Node):
    managers: list[str] = ["working"] * len(MANAGERS)
    acceptors: dict[tuple[int, int], Any] = dict.fromkeys(
        product(MANAGERS, ACCEPTORS), (FIRST, NO_VOTE)
    )
    prepares: set[Any] = set()
    promises: set[Any] = set()
    proposals: set[Any] = set()
    acceptances: set[Any] = set()
    outcomes: set[Any] = set()

    @action(
        over=product(MANAGERS, VOTES),
        when=lambda self, manager, vote: self.managers[manager] == "working",
    )
    def vote(self, host: Host, manager: int, vote: str) -> None:
        self.managers[manager] = vote
        self.proposals.add(("propose", manager, FIRST, vote))

    @action(over=lambda self: product(MANAGERS, [outcome for _, outcome in self.outcomes]))
    def finish(self, host: Host, manager: int, outcome: str) -> None:
        self.managers[manager] = outcome

    @action(over=MANAGERS)
    def begin_recovery(self, host: Host, manager: int) -> None:
        self.prepares.add(("prepare", manager))

    def recovered_votes(self) -> list[tuple[int, str]]:
        promises, found = {each[1:3]: each[3] for each in self.promises}, []
        for manager, (one, other) in product(MANAGERS, MAJORITIES):
            is_open = all(("propose", manager, RECOVERY, v) not in self.proposals for v in VOTES)
            if is_open and (manager, one) in promises and (manager, other) in promises:
                _, vote = max(promises[manager, one], promises[manager, other])
                found.append((manager, vote or "aborted"))
        return found

    @action(over=recovered_votes)
    def propose(self, host: Host, manager: int, vote: str) -> None:
        self.proposals.add(("propose", manager, RECOVERY, vote))

    def is_decided(self, outcome: str) -> bool:
        shown = self.acceptances.issuperset
        if outcome == "committed":
            return all(any(map(shown, PROOFS[each, "prepared"])) for each in MANAGERS)
        return any(any(map(shown, PROOFS[each, "aborted"])) for each in MANAGERS)

    @action(over=["committed", "aborted"], when=is_decided)
    def announce(self, host: Host, outcome: str) -> None:
        self.outcomes.add(("outcome", outcome))

    def may_promise(self, manager: int, acceptor: int) -> bool:
        is_asked = ("prepare", manager) in self.prepares
        return is_asked and self.acceptors[manager, acceptor][0] < RECOVERY

    @action(over=product(MANAGERS, ACCEPTORS), when=may_promise)
    def promise(self, host: Host, manager: int, acceptor: int) -> None:
        _, last = self.acceptors[manager, acceptor]
        self.acceptors[manager, acceptor] = RECOVERY, last
        self.promises.add(("promise", manager, acceptor, last))

    def acceptable(self) -> list[tuple[int, int, int, str]]:
        return [
            (manager, acceptor, ballot, vote)
            for (_, manager, ballot, vote), acceptor in product(self.proposals, ACCEPTORS)
            if self.acceptors[manager, acceptor][0] <= ballot
        ]

    @action(over=acceptable)
    def accept(self, host: Host, manager: int, acceptor: int, ballot: int, vote: str) -> None:
        self.acceptors[manager, acceptor] = ballot, (ballot, vote)
        self.acceptances.add(("accepted", manager, acceptor, ballot, vote))


def scenario() -> World:
    return World.of(Transaction("all"))


def holds_messages(field: str) -> Property:
    return always(scenario)(lambda world: MESSAGES.issuperset(getattr(world["all"], field)))


@always(scenario)
def managers_are_right(world: World) -> bool:
    return {"working", "committed", *VOTES}.issuperset(world["all"].managers)


@always(scenario)
def acceptors_are_right(world: World) -> bool:
    return ACCEPTOR_STATES.issuperset(world["all"].acceptors.values())


PROPERTIES = (
    managers_are_right,
    acceptors_are_right,
    *map(holds_messages, ["prepares", "promises", "proposals", "acceptances", "outcomes"]),
)
