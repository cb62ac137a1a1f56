"""Servers extend and copy a log that grows forever. Two of them may never be in sync.

After DistributedReplicatedLog in tlaplus/Examples (FiniteMonotonic), by Andrew Helwer, Stephan Merz
and Markus Kuppe. With one value a log is just its length. A view hides the common prefix, which
makes the state space finite.
"""

from happysim import Host, Node, World, action, leads_to, must_break

SERVERS, LAG = range(3), 3


class Logs(Node):
    lengths: list[int] = [0] * len(SERVERS)

    @action(over=SERVERS, when=lambda self, server: self.lengths[server] == max(self.lengths))
    def extend(self, host: Host, server: int) -> None:
        self.lengths[server] = host.choose(range(max(self.lengths), min(self.lengths) + LAG + 1))

    @action(over=SERVERS)
    def copy(self, host: Host, server: int) -> None:
        """Copy a longer log, perhaps without its last entry."""
        longer = host.choose(each for each in self.lengths if each > self.lengths[server])
        self.lengths[server] = longer - host.choose([0, 1])


def logs() -> World:
    return World.of(Logs("logs"))


def lags(world: World) -> tuple[int, ...]:
    lengths = world["logs"].lengths
    return tuple(each - min(lengths) for each in lengths)


@must_break
@leads_to(logs, when=lambda world: True, view=lags)
def in_sync_again_and_again(world: World) -> bool:
    first, second, _ = world["logs"].lengths
    return first == second
