"""A protocol of your own: a client retries a deposit, and the bank must apply it only once."""

from happysim import Faults, Host, Node, World, always, durable, message, on, reachable


@message
class Deposit:
    request_id: int
    amount: int


@message
class Receipt: ...


class Bank(Node):
    balance: int = durable(0)
    applied: tuple[int, ...] = durable(())

    @on(Deposit)
    def deposit(self, host: Host, sender: str, request: Deposit) -> None:
        if request.request_id not in self.applied:
            self.applied += (request.request_id,)
            self.balance += request.amount
            host.sync()
        host.reply(Receipt())


class Client(Node):
    attempts: int = 0
    is_confirmed: bool = False

    def on_start(self, host: Host) -> None:
        self.attempt(host)

    @on.timer("retry")
    def attempt(self, host: Host) -> None:
        self.attempts += 1
        host.send("bank", Deposit(request_id=1, amount=100))
        if self.attempts < 3:  # keeps the state space finite
            host.set_timer("retry", seconds=1)

    @on(Receipt)
    def confirm(self, host: Host, sender: str, receipt: Receipt) -> None:
        self.is_confirmed = True
        host.cancel_timer("retry")


def one_deposit() -> World:
    """The search may delay any message, drop one, and crash the bank once."""
    faults = Faults(drops=1, crashes=1, crashable=("bank",))
    return World.of(Bank("bank"), Client("client"), faults=faults)


@always(one_deposit)
def deposit_is_applied_once(world: World) -> bool | str:
    (bank,) = world.nodes(Bank)
    return bank.balance <= 100 or f"the balance is {bank.balance} after one deposit of 100"


@reachable(one_deposit)
def deposit_is_confirmed(world: World) -> bool:
    """Guards against a bank that is only safe because it does nothing."""
    (client,) = world.nodes(Client)
    return client.is_confirmed
