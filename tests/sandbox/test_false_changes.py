"""What the engine itself does during a search is not taken for hidden state."""

from happysim import Node, World, action, always, bfs, check
from happysim.step.field_cache import FieldCache
from happysim.step.local_step import Event


class Counter(Node):
    unread: str = "constant"
    count: int = 0

    @action
    def add(self, host):
        self.count += 1


def test_a_repeated_step_equals_one_that_has_skipped_unread_fields():
    tables = World.of(Counter("a")).tables
    (process,) = tables.nodes
    FieldCache(process).run(tables.states[0].values[-1], Event("act", "add"))
    assert process.first_runs
    process.confirm_first_runs("a library")


def test_a_handler_that_waits_may_call_type():
    class Namer(Node):
        kind: str = ""

        async def on_start(self, host):
            await host.sleep(1)
            self.kind = type(self.name).__name__

    prop = always(lambda: World.of(Namer("a")))(lambda world: world["a"].kind in ("", "str"))
    assert check(prop, by=bfs()).holds
