"""Two proposers and one acceptor, as in Paxos. If both retry, they can duel forever."""

from happysim import Node, World, by_rank, eventually, message, on, remote


class Acceptor(Node):
    promised: int = 0

    def promise(self, ballot):
        is_ok = ballot > self.promised
        self.promised = max(ballot, self.promised)
        return is_ok


class Proposer(Node):
    retries: bool = True
    is_done: bool = False


@message
class Reply:
    is_ok: bool
    promised: int


# -- plain handlers -------------------------------------------------------------------------------


@message
class Prepare:
    ballot: int


@message
class Accept:
    ballot: int


class PlainAcceptor(Acceptor):
    @on(Prepare)
    def prepare(self, host, sender, request):
        host.reply(Reply(self.promise(request.ballot), self.promised))

    @on(Accept)
    def accept(self, host, sender, request):
        host.reply(Reply(request.ballot == self.promised, self.promised))


class PlainProposer(Proposer):
    ballot: int = 1
    is_prepared: bool = False

    def on_start(self, host):
        host.send("a", Prepare(self.ballot))

    @on(Reply)
    def go_on(self, host, sender, reply):
        if reply.is_ok and self.is_prepared:
            self.is_done = True
        elif reply.is_ok:
            self.is_prepared = True
            host.send("a", Accept(self.ballot))
        elif self.retries:
            self.is_prepared = False
            self.ballot = reply.promised + 1
            host.send("a", Prepare(self.ballot))


# -- calls ----------------------------------------------------------------------------------------


class CallingAcceptor(Acceptor):
    @remote
    def prepare(self, host, ballot):
        return Reply(self.promise(ballot), self.promised)

    @remote
    def accept(self, host, ballot):
        return Reply(ballot == self.promised, self.promised)


class CallingProposer(Proposer):
    async def on_start(self, host):
        ballot = 1
        while True:
            reply = await host.call("a", CallingAcceptor.prepare(ballot))
            if reply.is_ok:
                reply = await host.call("a", CallingAcceptor.accept(ballot))
            self.is_done = reply.is_ok
            if self.is_done or not self.retries:
                return
            ballot = reply.promised + 1


# -- the scenario and its property ----------------------------------------------------------------


def duel(style="plain", both_retry=False):
    acceptor = PlainAcceptor if style == "plain" else CallingAcceptor
    proposer = PlainProposer if style == "plain" else CallingProposer
    return World.of(acceptor("a"), proposer("p"), proposer("q", retries=both_retry))


@eventually(duel, view=by_rank("ballot", "promised"))
def decides(world):
    return world["p"].is_done or world["q"].is_done
