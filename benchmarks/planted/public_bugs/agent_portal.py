"""The backend of agent-portal, which routes commands by a registry of its launchers' WebSockets.

Source of the bug: https://github.com/meawoppl/agent-portal/issues/1256
"""

from happysim import Faults, Node, World, message, on, quiescent
from happysim.networks import Disconnected, tcp


@message
class Hello: ...


class Launcher(Node):
    def on_start(self, host):
        host.send("backend", Hello())

    @on(Disconnected)
    def reconnect(self, host, backend, notice):
        host.send(backend, Hello())


class Backend(Node):
    registry: dict[str, int] = {}

    @on(Hello)
    def register(self, host, launcher, hello):
        if host.connection > self.registry.get(launcher, 0):
            self.registry[launcher] = host.connection

    @on(Disconnected)
    def unregister(self, host, launcher, notice):
        if self.registry.get(launcher) == host.connection:
            del self.registry[launcher]


class UnregistersByName(Backend):
    """Removes a launcher at the end of any of its connections, even of one that was replaced."""

    def unregister(self, host, launcher, notice):
        self.registry.pop(launcher, None)


def two_launchers(backend=Backend):
    nodes = backend("backend"), Launcher("l1"), Launcher("l2")
    return World.of(*nodes, network=tcp(), faults=Faults(resets=2))


@quiescent(two_launchers)
def each_launcher_has_a_route(world):
    assert sorted(world["backend"].registry) == ["l1", "l2"]


CORRECT = each_launcher_has_a_route
BUGS = {"unregisters_by_name": CORRECT.over(two_launchers, backend=UnregistersByName)}
