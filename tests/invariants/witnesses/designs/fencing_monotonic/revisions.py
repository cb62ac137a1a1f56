"""The holders keep their tokens in fields. The first token is 0."""

from happysim import Faults, Node, World, durable, on, remote
from happysim.invariants import fencing_monotonic
from tests.invariants.witnesses.tokens import OrderedHolder, later_places_get_higher_tokens


class Store(Node):
    revision: int = durable(0)
    epochs: int = durable(0)
    is_locked: bool = False

    @remote
    def lock(self, host):
        self.revision += 1
        if self.is_locked:
            return None
        self.is_locked = True
        self.epochs += 1
        host.set_timer("lease")
        return self.revision, self.epochs - 1

    @on.timer("lease")
    def expire(self, host):
        self.is_locked = False


class Worker(OrderedHolder):
    revision: int = 0
    epoch: int | None = None

    async def on_start(self, host):
        grant = await host.call("store", Store.lock())
        if grant is not None:
            self.revision = grant[0]
            self.epoch = grant[1]
        self.ghost_note(self.revision, self.epoch)
        await host.sleep(1.0)
        self.epoch = None


def scenario():
    faults = Faults(crashes=1, crashable=("store",))
    return World.of(Store("store"), Worker("a"), Worker("b"), faults=faults)


witness = later_places_get_higher_tokens
FORMS = {
    "order": lambda: fencing_monotonic(scenario, token="epoch", order="revision"),
    "holds": lambda: fencing_monotonic(
        scenario,
        token="epoch",
        order="revision",
        holds=lambda node: node.epoch is not None,
        of=Worker,
    ),
    "holders": lambda: fencing_monotonic(scenario, token="epoch", of=Worker),
}
