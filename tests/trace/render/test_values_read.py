"""A diagram of a cluster shows what the property read, and payloads that are text as text."""

import asyncio
from types import SimpleNamespace

import pytest

from happysim import World, always, check, program, quiescent, shrink, step_always
from happysim.programs.packets import DATA, End, Packet
from happysim.search.schedule import follow
from happysim.trace.render.diagram import diagram

PAYLOAD = '{"type": "request_vote", "term": 1, "candidate": "zoë"}'
node = SimpleNamespace(votes=[])


class Voter(asyncio.DatagramProtocol):
    def datagram_received(self, data, address):
        node.votes.append(SimpleNamespace(size=len(data)))


async def voter():
    await asyncio.get_running_loop().create_datagram_endpoint(Voter, ("0.0.0.0", 7))
    await asyncio.Event().wait()


async def candidate():
    await asyncio.sleep(1)
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(Voter, remote_addr=("voter", 7))
    transport.sendto(PAYLOAD.encode() + b"\n")
    await asyncio.sleep(1)


def pair():
    return World.of(program("voter", voter, daemon=True), program("candidate", candidate))


def votes():
    return len(node.votes)


def row_of_the_vote(prop):
    verdict = shrink(check(prop))
    (world,) = prop.scenario.given_worlds.values()
    assert PAYLOAD not in "".join(map(str, verdict.schedule))
    lines = diagram(follow(world, verdict.schedule, prop), width=250).splitlines()
    return next(each for each in lines if PAYLOAD in each)


@pytest.mark.parametrize(
    ("prop", "note"),
    [
        (always(pair)(lambda world: not world["voter"].read(votes)), "votes() = 1"),
        (quiescent(pair)(lambda world: not world["voter"].read(votes)), "votes() = 1"),
        (step_always(pair)(lambda _, after: not after["voter"].read(votes)), "votes() = 1"),
        (
            always(pair)(lambda world: not any(e.size for e in world["voter"].globals.node.votes)),
            "node.votes[0].size = 57",
        ),
    ],
)
def test_a_step_shows_its_text_and_the_value_that_it_changed(prop, note):
    assert note in row_of_the_vote(prop)


@pytest.mark.parametrize("data", [b"\x00\x01", b"\xff", b"\x1b[0m", b"\n"])
def test_a_payload_that_is_not_text_stays_as_it_is(data):
    packet = Packet(DATA, End("a", "b", 1, 0, True), data)
    assert packet.readable(packet.text(False)) == f"a -> b: {data!r}"
