"""Two clients each append to a list and read it, in one transaction.

They use one database, or with `second="b"` two that never talk to each other.
"""

from happysim import Calls, Node, Transact, World, isolated, on, remote


class Database(Node):
    items: tuple[int, ...] = ()

    def apply(self, steps):
        append, (_, key, _) = steps
        self.items += (append[2],)
        return append, ("r", key, self.items)


class PlainDatabase(Database):
    @on(Transact)
    def transact(self, host, sender, request):
        host.respond(self.apply(request.operations))


class CallingDatabase(Database):
    @remote
    def transact(self, host, steps):
        return self.apply(steps)


class Client(Node, client=True):
    database: str
    steps: tuple

    async def on_start(self, host):
        await host.call(self.database, CallingDatabase.transact(self.steps))


def databases(style="plain", second="a"):
    def client(name, database, value):
        steps = ("append", "x", value), ("r", "x", None)
        if style == "plain":
            return Calls(name, [(database, Transact(steps))])
        return Client(name, database, steps)

    kind = PlainDatabase if style == "plain" else CallingDatabase
    return World.of(kind("a"), kind("b"), client("c", "a", 1), client("d", second, 2))


is_serializable = isolated(databases)
