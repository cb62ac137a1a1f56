"""Which open operation a `host.complete` or a `host.abandon` ends, by the rules in `operations.py`.

In a history, `c/2` is a second lane of the client `c`, and `c~1` an operation that was given up.
"""

import pytest

from happysim import Node, ProtocolError, action, on, remote
from happysim.objects import Read, Write
from tests.support.compiled_handlers import final


class Echo(Node):
    @remote
    def echo(self, host, value):
        return value


class Client(Node):
    @action
    async def write(self, host):
        host.invoke(Write(1))
        await host.until(lambda: False)

    @action
    async def read(self, host):
        host.invoke(Read())
        await host.until(lambda: False)

    @action
    async def read_in_a_part(self, host):
        host.invoke(Read())
        await host.gather(self.finish(host))

    async def finish(self, host):
        host.complete(await host.call("e", Echo.echo(7)))

    @action
    def write_plainly(self, host):
        host.invoke(Write(2))


class Closer(Client):
    @action
    def complete(self, host):
        host.complete("done")

    @action
    def abandon(self, host):
        host.abandon()


def operations_after(kind, *actions):
    steps = [f"act c {name}" for name in actions]
    return set(str(final(kind("c"), Echo("e"), first=steps).history).splitlines())


def test_a_plain_handler_ends_the_only_operation_of_a_task_that_waits():
    assert operations_after(Closer, "write", "complete") == {"c[0] Write(value=1) -> 'done'"}
    assert operations_after(Closer, "write", "abandon") == {"c~1[0] Write(value=1) (open)"}


def test_the_task_no_longer_owns_an_operation_that_another_handler_has_ended():
    assert operations_after(Closer, "write", "complete", "read", "complete") == {
        "c[0] Write(value=1) -> 'done'",
        "c[1] Read() -> 'done'",
    }


def test_a_plain_handler_ends_the_operation_of_the_node_before_that_of_a_task():
    assert operations_after(Closer, "write", "write_plainly", "complete") == {
        "c[0] Write(value=1) (open)",
        "c/2[0] Write(value=2) -> 'done'",
    }
    assert operations_after(Closer, "write", "write_plainly", "complete", "complete") == {
        "c[0] Write(value=1) -> 'done'",
        "c/2[0] Write(value=2) -> 'done'",
    }


def test_a_part_of_a_gather_ends_the_operation_of_its_own_caller():
    assert operations_after(Client, "write", "read_in_a_part") == {
        "c[0] Write(value=1) (open)",
        "c/2[0] Read() -> 7",
    }


def test_an_invoke_of_a_task_gives_up_the_operation_of_the_node():
    assert operations_after(Client, "write_plainly", "read_in_a_part") == {
        "c~1[0] Write(value=2) (open)",
        "c[0] Read() -> 7",
    }


def test_the_node_inherits_only_the_operation_of_the_last_task_that_ends():
    class Late(Node):
        ended: int = 0

        async def on_start(self, host):
            host.start(self.record(host))
            host.start(self.record(host))

        async def record(self, host):
            host.invoke(Write(0))
            await host.call("e", Echo.echo(0))
            self.ended += 1
            if self.ended == 2:
                host.set_timer("done")

        @on.timer("done")
        def complete(self, host):
            host.complete("done")

    operations = operations_after(Late)
    assert sorted(line.partition(" ")[2] for line in operations) == [
        "Write(value=0) (open)",
        "Write(value=0) -> 'done'",
    ]
    assert all("~" in line for line in operations if "(open)" in line)


def test_a_complete_that_may_mean_two_operations_is_rejected():
    with pytest.raises(ProtocolError, match="other handlers have 2 operations open; call host"):
        operations_after(Closer, "write", "read", "complete")
