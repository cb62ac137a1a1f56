"""Lock clients that trust their clock. A search has no time, so it finds them unsafe.

The lock service of `properties/lock/single_server.py` trusts no clock, and a store that checks
tokens needs none. Without such a store, a client can only assume that it holds the lock for some
seconds of its own clock. `margin` computes how much clock drift that tolerates; see docs/leases.md.
"""

from __future__ import annotations

from happysim import Host, Node, World, action, always, must_break, on
from happysim.protocols.lock import Acquire, LockGrant, LockServer


class TrustingClient(Node):
    """Acquires the lock once, and believes that it holds it until its timer fires."""

    hold_seconds: float = 9.0
    has_asked: bool = False
    is_late: bool = False  # whether its timer has fired
    believes: bool = False  # whether it believes that it holds the lock

    @action(when=lambda self: not self.has_asked)
    def ask(self, host: Host) -> None:
        self.has_asked = True
        host.send("lock", Acquire("L", hold=1))
        self.asked(host)

    def asked(self, host: Host) -> None:
        """Start the client's lease timer when it sends its request.

        The server's lease cannot begin earlier than that (Gray and Cheriton 1989).
        """
        host.set_timer("hold", self.hold_seconds)

    @on(LockGrant)
    def hold(self, host: Host, sender: str, grant: LockGrant) -> None:
        if not self.believes and not self.is_late:
            self.granted(host)
            self.believes = True

    def granted(self, host: Host) -> None:
        """Do nothing on a grant, because the lease timer has run since the request."""

    @on.timer("hold")
    def let_go(self, host: Host) -> None:
        self.is_late, self.believes = True, False


class CountsFromTheGrant(TrustingClient):
    """Starts its lease timer when the grant arrives, so a slow grant makes it overstay."""

    def asked(self, host: Host) -> None:
        pass

    def granted(self, host: Host) -> None:
        host.set_timer("hold", self.hold_seconds)


def two_clients(
    kind: type[TrustingClient] = TrustingClient, hold_seconds: float = 9.0, lease: float = 5.0
) -> World:
    """A lock server, and two clients that assume that they hold the lock for `hold_seconds`.

    The server's timer fires every `lease` seconds, and a lease expires at the second firing.
    """
    return World.of(
        LockServer("lock", lease_seconds=lease),
        kind("c1", hold_seconds=hold_seconds),
        kind("c2", hold_seconds=hold_seconds),
    )


@must_break
@always(two_clients)
def one_client_believes_to_have_the_lock(world: World) -> bool:
    return not all(client.believes for client in world.nodes(TrustingClient))


one_believes_counting_from_the_grant = must_break(
    one_client_believes_to_have_the_lock.over(two_clients, kind=CountsFromTheGrant)
)
