"""An allocator with a queue, which needs only weak fairness and refines the simple one.

After SchedulingAllocator and AllocatorRefinement in tlaplus/Examples (allocator), by Stephan Merz.
A client gets only resources that no client ahead of it wants, so it may keep them until it has all.
"""

from itertools import permutations

from allocator import CLIENTS, Allocator, allocator, no_resource_is_shared, progress

from happysim import Host, Node, World, action, unfair
from happysim.specifications import refines


class Scheduler(Allocator):
    queue: list[int] = []

    @action
    def enqueue(self, host: Host) -> None:
        new = [each for each in CLIENTS if self.wanted[each] and each not in self.queue]
        self.queue += host.choose(permutations(new))

    def grantable(self, client: int) -> set[str]:
        ahead = self.queue[: self.queue.index(client)]
        return super().grantable(client).difference(*(self.wanted[each] for each in ahead))

    @action(over=lambda self: self.queue)
    def grant(self, host: Host, client: int) -> None:
        super().grant(host, client)
        if not self.wanted[client]:
            self.queue.remove(client)

    @action(over=CLIENTS, when=lambda self, client: not self.wanted[client])
    def finish(self, host: Host, client: int) -> None:
        super().finish(host, client)


def scheduler() -> World:
    return World.of(Scheduler("a"))


@refines(scheduler, allocator)
def is_an_allocator(world: World) -> Node:
    return world["a"]


no_scheduled_resource_is_shared = no_resource_is_shared.over(scheduler)
nobody_starves = progress(scheduler, unfair("request", "give_back"))
