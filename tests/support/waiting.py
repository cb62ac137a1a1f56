"""Small nodes with remote methods, and short ways to run worlds whose handlers wait."""

from happysim import Node, World, action, always, bfs, check, remote
from happysim.model.timer import is_wake


class Store(Node):
    values: dict[str, int] = {}

    @remote(raises=KeyError)
    def get(self, host, key):
        return self.values[key]

    @remote
    def put(self, host, key, value=1):
        self.values[key] = value

    @remote
    def echo(self, host, value):
        return value


class LockServer(Node):
    is_exclusive: bool = True
    holder: str | None = None

    @remote
    async def acquire(self, host):
        await host.until(lambda: self.holder is None or not self.is_exclusive)
        self.holder = host.sender

    @remote
    def release(self, host):
        self.holder = None


class LockUser(Node):
    is_inside: bool = False

    @action
    async def work(self, host):
        await host.call("lock", LockServer.acquire())
        self.is_inside = True
        await host.sleep(1)
        self.is_inside = False
        await host.call("lock", LockServer.release())


def is_exclusive(world):
    return sum(user.is_inside for user in world.nodes(LockUser)) <= 1


def after(world, *steps):
    """Return `world` after the `steps`, each of which is a part of one choice's text."""
    for step in steps:
        (choice,) = [choice for choice in world.choices() if step in str(choice)]
        world = world.step(choice)
    return world


def settled(world):
    """Return `world` after each handler that can go on has done so."""
    while wakes := [choice for choice in world.choices() if is_wake(choice.what)]:
        world = world.step(wakes[0])
    return world


def promptly(world, *steps):
    """Like `after`, but the handlers that can go on do so before and after each step."""
    world = settled(world)
    for step in steps:
        world = settled(after(world, step))
    return world


def final(*nodes, **options):
    """Return the last state of the run that takes the first step whenever it is `settled`."""
    world = settled(World.of(*nodes, **options))
    while choices := world.choices():
        world = settled(world.step(choices[0]))
    return world


def verdict(invariant, *nodes, by=None, **options):
    """Check `invariant` on the world of `nodes`. A handler that raises violates it too."""
    prop = always(lambda: World.of(*nodes, **options))(invariant)
    return check(prop, by=by or bfs(), workers=1)


def never_raises(*nodes, **options):
    return verdict(lambda world: True, *nodes, **options).holds


def endings(read, *nodes, **options):
    """Return the set of the results of `read` in the terminal states of the world of `nodes`."""
    seen = {World.of(*nodes, **options)}
    pending = list(seen)
    found = set()
    while pending:
        world = pending.pop()
        if world.is_terminal:
            found.add(read(world))
        successors = {world.step(choice) for choice in world.choices()} - seen
        seen |= successors
        pending += successors
    return found
