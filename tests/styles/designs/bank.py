"""Two accounts, and a client for each that transfers money to the other.

With `holds_lock`, an account keeps its lock until the other one has taken the deposit, which needs
the other's lock. Two transfers can then deadlock.
"""

from happysim import (
    Node,
    Script,
    World,
    call,
    every_call_is_answered,
    message,
    no_deadlock,
    on,
    remote,
)


class Account(Node):
    holds_lock: bool = False


class Heart(Node):
    def on_start(self, host):
        self.beat(host)

    @on.timer("beat")
    def beat(self, host):
        host.set_timer("beat")


# -- scripts and plain handlers -------------------------------------------------------------------


@message
class Transfer: ...


@message
class Deposit: ...


@message
class Deposited: ...


class PlainAccount(Account):
    transfer: object = None
    owes_answer: bool = False

    @on(Transfer)
    def begin(self, host, sender, request):
        self.transfer = host.operation
        host.broadcast(Deposit())

    @on(Deposit)
    def deposit(self, host, sender, deposit):
        if self.holds_lock and self.transfer is not None:
            self.owes_answer = True
        else:
            host.reply(Deposited())

    @on(Deposited)
    def finish(self, host, sender, deposited):
        host.respond(None, to=self.transfer)
        self.transfer = None
        if self.owes_answer:
            self.owes_answer = False
            host.reply(Deposited())


def client(account):
    yield call(account, Transfer())


# -- calls ----------------------------------------------------------------------------------------


class CallingAccount(Account):
    @remote
    async def transfer(self, host):
        (other,) = host.peers
        if self.holds_lock:
            async with host.lock():
                await host.call(other, CallingAccount.deposit())
        else:
            await host.call(other, CallingAccount.deposit())

    @remote
    async def deposit(self, host):
        async with host.lock():
            pass


class Client(Node, client=True):
    account: str

    async def on_start(self, host):
        await host.call(self.account, CallingAccount.transfer())


# -- the scenario and its properties --------------------------------------------------------------


def bank(style="plain", holds_lock=False, has_heartbeat=False):
    nodes = [Heart("heart")] if has_heartbeat else []
    for name in "ab":
        if style == "plain":
            nodes += [PlainAccount(name, holds_lock), Script(f"c{name}", client, name)]
        else:
            nodes += [CallingAccount(name, holds_lock), Client(f"c{name}", name)]
    return World.of(*nodes)


never_hangs = no_deadlock(bank)
is_answered = every_call_is_answered(bank)
