"""A commit protocol that z3 proves. `SIZE` adds properties."""

from happysim import Faults, Node, World, action, always, bounded, durable, message, on, smt

SIZE = 1
STORES = [f"s{number}" for number in range(5)]


@message
class Vote:
    is_yes: bool


@message
class Decision:
    commits: bool


class Store(Node):
    state: str = durable("working")

    @action(over=[True, False], when=lambda self: self.state == "working")
    def vote(self, host, is_yes):
        self.state = "prepared" if is_yes else "aborted"
        host.send("coordinator", Vote(is_yes))

    @on(Decision)
    def decide(self, host, sender, decision):
        self.state = "committed" if decision.commits else "aborted"


class Coordinator(Node):
    agreed: frozenset[str] = frozenset()
    has_decided: bool = durable(False)

    @on(Vote)
    def count(self, host, sender, vote):
        if self.has_decided:
            return
        if vote.is_yes:
            self.agreed |= {sender}
        if not vote.is_yes or len(self.agreed) == len(STORES):
            self.has_decided = True
            host.broadcast(Decision(vote.is_yes), to=STORES)


@bounded(by=smt(search=False))
def commit():
    return World.of(Coordinator("coordinator"), *map(Store, STORES), faults=Faults(crashes=1))


def agreement(first, second):
    def agree(world):
        return {world[first].state, world[second].state} != {"committed", "aborted"}

    agree.__name__ = agree.__qualname__ = f"{first}_agrees_with_{second}"
    return always(commit)(agree)


for first, second in [(a, b) for a in STORES for b in STORES if a < b][:SIZE]:
    globals()[f"{first}_agrees_with_{second}"] = agreement(first, second)
