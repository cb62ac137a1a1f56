"""The step that sent a message is found even if the network keeps only one copy of it."""

from happysim import Node, World, always, check, message, on, simulated
from happysim.networks import duplicating
from happysim.search.verdict_run import run_of
from happysim.trace.message_origins import times_of_sending


@message
class Beat:
    pass


class Sender(Node):
    def on_start(self, host):
        host.set_timer("beat", 1)

    @on.timer("beat")
    def beat(self, host):
        host.send("counter", Beat())
        host.set_timer("beat", 1)


class Counter(Node):
    beats: int = 0

    @on(Beat)
    def count(self, host, sender, beat):
        self.beats += 1


def test_a_simulated_delivery_belongs_to_the_latest_of_equal_messages():
    @always(lambda: World.of(Sender("sender"), Counter("counter"), network=duplicating()))
    def has_few_beats(world):
        return world["counter"].beats < 3

    run = run_of(check(has_few_beats, by=simulated(1, runs=1, until=5, faults=[])))
    times = [time for time in times_of_sending(run) if time is not None]
    assert times == [seconds * 10**9 for seconds in (1, 2, 3)]
