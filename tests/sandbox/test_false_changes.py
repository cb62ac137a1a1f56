"""What the engine itself does during a search is not taken for hidden state."""

from happysim import Node, World, always, bfs, check, remote
from happysim.sandbox.hidden_state import HiddenState
from happysim.worlds.tables import local_steps


class Server(Node):
    @remote
    def ping(self, host): ...


class Client(Node):
    unread: str = "constant"
    count: int = 0

    async def on_start(self, host):
        for _ in range(12):
            self.count += host.choose(range(4))
            await host.sleep(1)
        await host.call("server", Server.ping())


def test_a_repeated_step_equals_one_that_has_skipped_unread_fields(monkeypatch):
    monkeypatch.setattr(HiddenState, "replaced_code", lambda self: ["a library"])
    monkeypatch.setattr(local_steps, "MANY_STATES", 1)
    world = World.of(Server("server"), Client("client"))
    prop = always(world)(lambda world: world["client"].count <= 36)
    assert check(prop, by=bfs()).holds


def test_a_handler_that_waits_may_call_type():
    class Namer(Node):
        kind: str = ""

        async def on_start(self, host):
            await host.sleep(1)
            self.kind = type(self.name).__name__

    prop = always(lambda: World.of(Namer("a")))(lambda world: world["a"].kind in ("", "str"))
    assert check(prop, by=bfs()).holds
