"""A history shows nothing without a write, or without an answered operation that has a result."""

from happysim import Node, Script, World, call, check, linearizable, post, remote
from happysim.objects import Register


class Cell(Node):
    value: int | None = None

    @remote
    def read(self, host):
        return self.value

    @remote
    def write(self, host, value):
        self.value = value


def writes():
    yield call("s", Cell.write(1))


def reads():
    yield call("s", Cell.read())


def posts_a_read():
    yield post("s", Cell.read())


def verdict_on(*clients):
    def cell():
        return World.of(Cell("s"), *(Script(client.__name__, client) for client in clients))

    return check(linearizable(cell, Register()))


def test_a_history_needs_a_write():
    assert "only reads" in verdict_on(reads).doubts[0]
    assert verdict_on(reads, writes).holds


def test_a_posted_read_has_no_answer_to_check():
    assert any("only writes" in doubt for doubt in verdict_on(writes, posts_a_read).doubts)
    (doubt,) = verdict_on(writes, posts_a_read, reads).doubts
    assert doubt.waiver == "unrecorded:read"
