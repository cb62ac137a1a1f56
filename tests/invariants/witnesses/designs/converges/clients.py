"""A client and a script write to a primary, which numbers the writes for its backup."""

from happysim import Node, Script, World, call, remote
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


class Replica(Node):
    version: int = 0
    value: str | None = None

    @remote
    def write(self, host, value):
        self.version += 1
        self.value = value
        host.send("backup", Replica.copy(self.version, value))

    @remote
    def copy(self, host, version, value):
        if version <= self.version:
            return
        self.version = version
        self.value = value


class Client(Node, client=True):
    async def on_start(self, host):
        await host.call("primary", Replica.write("x"))
        await host.call("primary", Replica.write("y"))


def user():
    yield call("primary", Replica.write("z"))


def scenario():
    return World.of(Replica("primary"), Replica("backup"), Client("client"), Script("user", user))


witness = LastingAgreement(
    [("primary", "backup")], value=lambda node: node.value, updates=["client", "user"]
)
FORMS = {
    "clients": lambda: converges(scenario, value="value", updates=["client", user]),
    "method": lambda: converges(scenario, value="value", updates=Replica.write),
}
