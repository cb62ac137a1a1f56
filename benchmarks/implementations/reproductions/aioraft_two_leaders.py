"""aioraft-ng 0.1.5, without happysim: a vote from term 1 makes a second leader of term 2."""

import asyncio

from aioraft import Raft


class Transport:
    """Delivers three requests for votes, and loses the others. The reply to a is late."""

    def bind(self, raft): ...

    async def request_vote(self, to, **request):
        sent = request["candidate_id"], to, request["term"]
        if sent not in [("a", "c", 1), ("b", "c", 2), ("b", "a", 2)]:
            return request["term"], False
        reply = await nodes[to].on_request_vote(**request)
        if sent[0] == "a":
            await late.wait()
        return reply


async def main():
    for name in "abc":
        nodes[name] = await Raft.new(name, Transport(), Transport(), sorted({*"abc"} - {name}))
    election = asyncio.create_task(nodes["a"]._start_election())
    await asyncio.sleep(0.01)
    for _ in 1, 2:
        await nodes["b"]._start_election()
    late.set()
    await election
    print({name: (node.has_leadership(), node.current_term) for name, node in nodes.items()})


nodes, late = {}, asyncio.Event()
asyncio.run(main())
