"""`by_rank` finds duelling proposers whose ballots are in locals, requests and answers."""

import pytest

from happysim import Node, World, bfs, by_rank, check, eventually, remote


class Stale(Exception):
    pass


class Acceptor(Node):
    promised: int = 0

    @remote
    def prepare(self, host, ballot):
        self.promised = max(ballot, self.promised)
        return self.promised == ballot, self.promised

    @remote
    def accept(self, host, ballot):
        return ballot == self.promised, self.promised

    @remote(raises=Stale)
    def insist(self, host, ballot):
        if ballot < self.promised:
            raise Stale(self.promised)
        self.promised = ballot

    @remote
    def highest(self, host, ballot):
        self.promised = max(ballot, self.promised)
        return sum([self.promised])


class Tuples(Node):
    is_done: bool = False

    async def on_start(self, host):
        ballot = 1 if self.name == "p" else 2
        while not self.is_done:
            self.is_done, promised = await self.attempt(host, ballot)
            ballot = promised + 1

    async def attempt(self, host, ballot):
        await host.call("a", Acceptor.prepare(ballot))
        return await host.call("a", Acceptor.accept(ballot))


class Exceptions(Tuples):
    async def attempt(self, host, ballot):
        try:
            await host.call("a", Acceptor.insist(ballot))
            await host.call("a", Acceptor.insist(ballot))
        except Stale as stale:
            return False, stale.args[0]
        return True, ballot


class Computed(Tuples):
    async def attempt(self, host, ballot):
        await host.call("a", Acceptor.highest(ballot))
        promised = await host.call("a", Acceptor.highest(ballot))
        return promised == ballot, promised


class Quorums(Tuples):
    """The number of a call with a function for its quorum is never used again."""

    async def attempt(self, host, ballot):
        await host.call_all(["a"], Acceptor.prepare(ballot), quorum=lambda answers: answers)
        answers = await host.call_all(["a"], Acceptor.accept(ballot), quorum=lambda some: some)
        return answers["a"]


def duel(kind, rivals):
    return World.of(Acceptor("a"), *map(kind, rivals))


@pytest.mark.parametrize("kind", [Tuples, Exceptions, Computed, Quorums])
@pytest.mark.parametrize("rivals", ["p", "pq"])
def test_only_rivals_duel_forever(kind, rivals):
    view = by_rank("ballot", "promised", "highest.returns")

    @eventually(duel, kind=kind, rivals=rivals, view=view)
    def decides(world):
        return any(node.is_done for node in world.nodes(Tuples))

    verdict = check(decides, by=bfs(), workers=1, max_worlds=3000)
    assert (verdict.holds, verdict.broken) == (rivals == "p", rivals == "pq")


@pytest.mark.parametrize("kind", [Tuples, Exceptions, Computed, Quorums])
def test_each_ballot_in_a_duel_is_ranked(kind):
    view = by_rank("ballot", "promised", "highest.returns")
    start = duel(kind, "pq")
    seen = {view(start)}
    worlds = [start]
    for world in worlds:
        for _, after in world.steps():
            if view(after) not in seen:
                seen.add(view(after))
                worlds.append(after)
        assert len(worlds) < 1000
