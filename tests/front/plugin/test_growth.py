"""A test whose search cannot end fails with the cause."""

MODEL = """
from happysim import Node, World, action, always, message, on
@message
class Poll: ...
class Poller(Node):
    @action
    def poll(self, host):
        host.send("a", Poll())
class Done(Node):
    polls: bool = False
    @on(Poll)
    def polled(self, host, sender, poll):
        self.polls = not self.polls
@always(lambda: World.of(Done("a"), Poller("b")))
def is_up(world):
    return world["a"].is_up
"""


def test_a_search_that_a_budget_ends_names_the_resent_message(pytester):
    pytester.makepyfile(test_polls=MODEL)
    result = pytester.runpytest("-o", "happysim_max_worlds=50")
    result.assert_outcomes(failed=1)
    assert "`act b poll` can send Poll() any number" in " ".join(result.stdout.str().split())
