"""Bun's Redis client, which pipelines its callers' commands and matches replies by their order.

Source of the bug: https://github.com/oven-sh/bun/issues/27861
"""

from happysim import Faults, Node, Script, World, call, durable, linearizable, message, on
from happysim.networks import Disconnected, tcp
from happysim.objects import Read, Register, Write


@message
class Reply:
    value: int | None


class Redis(Node):
    value: int | None = durable(None)

    @on(Write)
    def set(self, host, client, command):
        self.value = command.value
        host.reply(Reply(None))

    @on(Read)
    def get(self, host, client, command):
        host.reply(Reply(self.value))


class Client(Node):
    promises: list = []

    @on(Read, Write)
    def submit(self, host, caller, command):
        self.promises.append(host.operation)
        host.send("redis", command)

    @on(Reply)
    def resolve(self, host, redis, reply):
        host.respond(reply.value, to=self.promises.pop(0))

    @on(Disconnected)
    def reject_promises(self, host, peer, notice):
        if peer == "redis":
            self.promises.clear()


class KeepsOldPromises(Client):
    """Resolves the promises of a lost connection with the replies of the next."""

    def reject_promises(self, host, peer, notice):
        pass


def caller(value):
    yield call("client", Write(value))
    yield call("client", Read())


def two_callers(client=Client):
    faults = Faults(resets=1, crashes=1, crashable=("redis",))
    callers = Script("c1", caller, 1), Script("c2", caller, 2)
    return World.of(Redis("redis"), client("client"), *callers, network=tcp(), faults=faults)


CORRECT = linearizable(two_callers, Register())
BUGS = {"keeps_old_promises": CORRECT.over(two_callers, client=KeepsOldPromises)}
