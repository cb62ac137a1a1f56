"""An election among three nodes, in which a crash may erase a vote."""

from __future__ import annotations

from happysim import Faults, Host, Node, World, action, durable, message, on


@message
class Request: ...


@message
class Grant: ...


class Voter(Node):
    forgets: bool
    was_candidate: bool = durable(False)
    saved: str = durable("")
    voted: str = ""
    is_leader: bool = False

    @action(when=lambda self: not (self.was_candidate or self.voted or self.saved))
    def campaign(self, host: Host) -> None:
        self.was_candidate = True
        self.vote(self.name)
        host.broadcast(Request())

    @on(Request)
    def requested(self, host: Host, sender: str, request: Request) -> None:
        if not (self.voted or self.saved):
            self.vote(sender)
            host.reply(Grant())

    @on(Grant)
    def granted(self, host: Host, sender: str, grant: Grant) -> None:
        self.is_leader = True

    def vote(self, name: str) -> None:
        self.voted, self.saved = name, "" if self.forgets else name


def voters(forgets: bool = True, faults: Faults = Faults(crashes=1)) -> World:  # noqa: B008
    return World.of(*(Voter(name, forgets) for name in "abc"), faults=faults)


def has_two_leaders(world: World) -> bool:
    return sum(each.is_leader for each in world.nodes(Voter)) > 1
