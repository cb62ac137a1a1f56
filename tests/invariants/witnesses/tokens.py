"""The witness of `fencing_monotonic`: each holder lists its grants, and what came before each.

A grant is later than another if it was requested after the other was received. A handler cannot
see what other nodes have received, so each holder tells its peers with a ghost message. That misses
no violation: if a request follows a grant, there is also a run in which the message arrives between
the two.
"""

from __future__ import annotations

from itertools import combinations, permutations

from happysim import Host, Node, World, ghost, message, on


@message
class Received:
    lock: str
    token: int


class Holder(Node):
    """A node that calls `ghost_ask` before each request, and `ghost_receive` with the answer."""

    ghost_known: frozenset[Received] = ghost(frozenset())
    ghost_known_at_request: frozenset[Received] = ghost(frozenset())
    ghost_grants: tuple[tuple[Received, frozenset[Received]], ...] = ghost(())
    ghost_unanswered: int = ghost(0)

    def ghost_ask(self) -> None:
        self.ghost_unanswered += 1
        self.ghost_known_at_request = self.ghost_known

    def ghost_receive(self, host: Host, token: int | None, lock: str = "") -> None:
        if token is None:
            return
        assert self.ghost_unanswered, "the claim says nothing of a grant without a request"
        self.ghost_unanswered -= 1
        grant = Received(lock, token)
        self.ghost_grants += ((grant, self.ghost_known_at_request),)
        self.ghost_known |= {grant}
        host.broadcast(grant)

    @on(Received)
    def ghost_hear(self, host: Host, sender: str, grant: Received) -> None:
        self.ghost_known |= {grant}


def later_requests_get_higher_tokens(world: World) -> bool:
    records = [record for node in world.nodes(Holder) for record in node.ghost_grants]
    for grant, earlier_grants in records:
        for earlier in earlier_grants:
            if earlier.lock == grant.lock and earlier.token >= grant.token:
                return False
    grants = [grant for grant, _ in records]
    return all(one != other for one, other in combinations(grants, 2))


class OrderedHolder(Node):
    """A node that gets the lock once, at a known place among all grants, such as a revision."""

    ghost_grant: tuple[int, int] | None = ghost(None)

    def ghost_note(self, order: int, token: int | None) -> None:
        if token is not None:
            self.ghost_grant = (order, token)


def later_places_get_higher_tokens(world: World) -> bool:
    grants = [node.ghost_grant for node in world.nodes(OrderedHolder) if node.ghost_grant]
    for (order, token), (other_order, other_token) in permutations(grants, 2):
        if order <= other_order and token == other_token:
            return False
        if order < other_order and token > other_token:
            return False
    return True
