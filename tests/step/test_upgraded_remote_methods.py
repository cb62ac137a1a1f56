"""After an upgrade, a remote method takes the calls for its other versions."""

import pytest

from happysim import (
    Faults,
    Node,
    ProtocolError,
    Simulation,
    World,
    always,
    bfs,
    check,
    durable,
    remote,
)
from happysim.faults import Upgrade, at, byzantine
from tests.support.waiting import verdict


class VoterV1(Node):
    has_voted: bool = durable(False)

    @remote
    def ask(self, host, term):
        is_granted = not self.has_voted
        self.has_voted = True
        return is_granted


class VoterV2(Node):
    votes_left: int = durable(1)

    @remote
    def ask(self, host, term):
        is_granted = self.votes_left > 0
        self.votes_left = 0
        return is_granted


class Migrating(VoterV2):
    @classmethod
    def migrate(cls, fields):
        return {"votes_left": 0 if fields["has_voted"] else 1}


class WithDefault(Node):
    @remote
    async def ask(self, host, term, weight=1):
        return weight == 1


class Renamed(Node):
    @remote
    def ask(self, host, epoch):
        return True


class Candidate(Node):
    request: object = VoterV1.ask(1)
    has_won: bool = False

    async def on_start(self, host):
        await host.sleep(1 if self.name == "p" else 5)
        self.has_won = await host.call("voter", self.request)


def election(new, request=VoterV1.ask(1), ignores_unknown=False, allows=()):  # noqa: B008 - it is immutable
    faults = Faults(
        crashes=1, crashable=("voter",), upgrades=(("voter", new),), ignores_unknown=ignores_unknown
    )
    nodes = VoterV1("voter"), Candidate("p"), Candidate("q", request)
    return World.of(*nodes, faults=faults, allows=allows)


def one_winner(*arguments, **options):
    @always(lambda: election(*arguments, **options))
    def is_safe(world):
        return not (world["p"].has_won and world["q"].has_won) or "two winners"

    return check(is_safe, by=bfs(), workers=1)


@pytest.mark.parametrize("new", [VoterV2, WithDefault, byzantine(VoterV2, traitor=True)])
def test_a_forgotten_vote_is_found(new):
    assert one_winner(new).reason == "two winners"
    upgrade = at(2, Upgrade("voter", new), lasting=1)
    world = Simulation(election(new), faults=[upgrade]).run(10).world
    assert world["p"].has_won
    assert world["q"].has_won or new.happysim_is_traitor


def test_a_migrated_vote_is_proved_with_requests_of_both_versions():
    assert one_winner(Migrating, VoterV2.ask(1)).holds


def test_other_parameters_are_an_error_or_a_doubt():
    with pytest.raises(ProtocolError, match=r"ask\(term\), because its method takes \(epoch\)"):
        one_winner(Renamed)
    held = one_winner(Renamed, ignores_unknown=True)
    assert held.withheld.holds
    waivers = [doubt.waiver for doubt in held.doubts]
    assert "dropped:ask" in waivers
    assert one_winner(Renamed, ignores_unknown=True, allows=waivers).holds


def test_upgraded_peers_call_each_other_and_a_peer_that_is_never_upgraded():
    class Old(Node):
        seen: str = ""

        async def on_start(self, host):
            if self.name == "a":
                self.seen = await host.call("b", Old.version())

        @remote
        def version(self, host):
            return "old"

    class New(Node):
        seen: str = ""

        async def on_start(self, host):
            host.send("b", New.version())
            host.send("b", Old.version())
            self.seen = "new saw " + await host.call("b", New.version())

        @remote
        def version(self, host):
            return "new"

    faults = Faults(crashes=1, crashable=("a",), upgrades=(("a", New),))

    def is_old(world):
        return not world["a"].seen.startswith("new") or world["a"].seen

    assert verdict(is_old, Old("a"), Old("b"), faults=faults).reason == "new saw old"
