"""Who is a client: scripts, nodes that say so, and nodes that use `host.invoke`."""

import pytest

from happysim import Node, Script, World, action, always, call, check, on
from happysim.errors import ProtocolError
from happysim.model.client_role import Role
from happysim.objects import Read


class Server(Node):
    @on(Read)
    def read(self, host, sender, request):
        host.respond(None)


class Declared(Node, client=True):
    pass


class Heir(Declared):
    pass


class Disowned(Declared, client=False):
    pass


class Recording(Node):
    async def on_start(self, h):
        h.invoke(Read())
        h.complete(await h.call("server", Read()))


def begin(host):
    host.invoke(Read())


class WithHelper(Node):
    @action
    def read(self, host):
        begin(host)


class OwnInvoke(Node):
    def invoke(self, host):
        host.send("server", Read())

    def on_start(self, host):
        self.invoke(host)


def reader():
    yield call("server", Read())


@pytest.mark.parametrize(
    ("kind", "role"),
    [
        (Server, Role.UNDECIDED),
        (Declared, Role.DECLARED),
        (Heir, Role.DECLARED),
        (Disowned, Role.SERVER),
        (Recording, Role.RECORDING),
        (WithHelper, Role.RECORDING),
        (OwnInvoke, Role.UNDECIDED),
    ],
)
def test_the_role_of_a_node_comes_from_its_class(kind, role):
    assert World.of(Server("server"), kind("n")).tables.clients.roles["n"] is role


def test_the_clients_of_a_world_are_of_all_three_kinds():
    nodes = Server("server"), Declared("d"), Disowned("s"), Recording("r")
    clients = World.of(*nodes, Script("c", reader)).tables.clients
    assert list(clients) == ["d", "r", "c"]
    assert "r" in clients
    assert "s" not in clients


def test_the_keyword_takes_a_bool():
    with pytest.raises(ProtocolError, match="write client=True or client=False"):

        class Wrong(Node, client="yes"):
            pass


def test_an_attribute_in_place_of_the_keyword_is_a_doubt():
    class ByAttribute(Node):
        client = True

    class ByField(Node):
        client: bool = True

    class Reading(ByAttribute):
        def on_start(self, host):
            assert self.client

    class Guarded(ByField):
        @action(when=lambda self: self.client)
        def ask(self, host): ...

    class Declaring(ByAttribute, client=True):
        pass

    def answers(kind):
        notes = check(always(lambda: World.of(kind("a")))(lambda world: True)).notes
        return " ".join(note.answer for note in notes)

    assert "class ByAttribute(Node, client=True)" in answers(ByAttribute)
    assert "class ByField(Node, client=True)" in answers(ByField)
    assert "client=True" not in answers(Reading)
    assert "client=True" not in answers(Guarded)
    assert "client=True" not in answers(Declaring)
