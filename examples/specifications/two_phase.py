"""Two-phase commit, and the abstract transaction commit that it implements.

After TwoPhase and TCommit in tlaplus/Examples (transaction_commit), by Jim Gray and Leslie Lamport.
The network is the set of all messages sent so far, so any of them may arrive again, or never.
"""

from happysim import Host, Node, World, action, always
from happysim.specifications import refines

MANAGERS = range(3)


class Transaction(Node):
    """The specification of a commit protocol, in terms of the resource managers' states."""

    states: list[str]

    def managers(self) -> range:
        return range(len(self.states))

    @action(over=managers, when=lambda self, rm: self.states[rm] == "working")
    def prepare(self, host: Host, rm: int) -> None:
        self.states[rm] = "prepared"

    @action(over=managers, when=lambda self: {*self.states} <= {"prepared", "committed"})
    def commit(self, host: Host, rm: int) -> None:
        self.states[rm] = "committed"

    @action(over=managers, when=lambda self: "committed" not in self.states)
    def abort(self, host: Host, rm: int) -> None:
        self.states[rm] = "aborted"


def transaction(managers: int = 3) -> World:
    return World.of(Transaction("t", ["working"] * managers))


@always(transaction)
def nobody_disagrees(world: World) -> bool:
    return not {"committed", "aborted"} <= {*world["t"].states}


class TwoPhase(Node):
    states: list[str] = ["working"] * len(MANAGERS)
    decision: str | None = None
    votes: set[int] = set()
    sent: set[int | str] = set()  # a manager's number is its vote to commit

    @action(over=MANAGERS, when=lambda self, rm: self.states[rm] == "working")
    def vote(self, host: Host, rm: int) -> None:
        self.states[rm] = host.choose(["prepared", "aborted"])
        if self.states[rm] == "prepared":
            self.sent.add(rm)

    @action(over=MANAGERS, when=lambda self, rm: self.decision is None and rm in self.sent)
    def count(self, host: Host, rm: int) -> None:
        self.votes.add(rm)

    def outcomes(self) -> list[str]:
        return ["aborted", "committed"] if len(self.votes) == len(MANAGERS) else ["aborted"]

    @action(over=outcomes, when=lambda self: self.decision is None)
    def decide(self, host: Host, outcome: str) -> None:
        self.decision = outcome
        self.sent.add(outcome)

    @action(over=MANAGERS)
    def learn(self, host: Host, rm: int) -> None:
        self.states[rm] = host.choose(
            each for each in ("aborted", "committed") if each in self.sent
        )


def two_phase() -> World:
    return World.of(TwoPhase("tp"))


@refines(two_phase, transaction)
def commits_a_transaction(world: World) -> Transaction:
    return Transaction("t", world["tp"].states)
