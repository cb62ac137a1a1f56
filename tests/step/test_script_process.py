"""A long run of a client script costs time in proportion to its length."""

from happysim import Node, Script, World, call, message, on


@message
class Poll: ...


class Server(Node):
    @on(Poll)
    def poll(self, host, sender, poll):
        host.respond(None)


def test_a_script_is_not_started_over_for_each_call() -> None:
    starts = []

    def poller():
        starts.append(None)
        while True:
            yield call("server", Poll())

    world = World.of(Server("server"), Script("c", poller))
    for _ in range(30):
        world = world.follow("invoke c", "deliver c", "deliver server")
    assert len(starts) < 10
