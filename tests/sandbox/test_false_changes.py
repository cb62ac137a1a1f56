"""What the engine itself does during a search is not taken for hidden state."""

from happysim import Node, World, action, always, bfs, check, message, on
from happysim.sandbox.hidden_state import HiddenState


@message
class Add:
    amount: int


class Adder(Node):
    total: int = 0
    sent: int = 0
    unread: str = "constant"

    @action(when=lambda self: self.sent < 6)
    def send(self, host):
        self.sent += 1
        host.send(self.name, Add(self.sent))

    @on(Add)
    def add(self, host, sender, add):
        self.total += add.amount


def test_a_repeated_step_equals_one_that_has_skipped_unread_fields(monkeypatch):
    monkeypatch.setattr(HiddenState, "replaced_code", lambda self: ["a library"])
    prop = always(lambda: World.of(Adder("a")))(lambda world: world["a"].total <= 21)
    assert check(prop, by=bfs()).holds


def test_a_handler_that_waits_may_call_type():
    class Namer(Node):
        kind: str = ""

        async def on_start(self, host):
            await host.sleep(1)
            self.kind = type(self.name).__name__

    prop = always(lambda: World.of(Namer("a")))(lambda world: world["a"].kind in ("", "str"))
    assert check(prop, by=bfs()).holds
