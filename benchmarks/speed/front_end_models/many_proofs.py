"""Many small proofs, as a project has them, for xdist. `SIZE` adds scenarios."""

from happysim import Faults, Node, World, action, always, durable, remote

SIZE = 1


class Account(Node):
    balance: int = durable(0)
    has_paid: bool = durable(False)

    @action(when=lambda self: not self.has_paid)
    def pay(self, host):
        self.has_paid = True
        self.balance -= 1
        host.send(host.peers[0], Account.receive(1))

    @remote
    def receive(self, host, amount):
        self.balance += amount


def accounts(balance):
    nodes = [Account(name, balance=balance) for name in "abc"]
    return World.of(*nodes, faults=Faults(crashes=1))


def keeps_money(balance):
    def no_money_is_made(world):
        return sum(node.balance for node in world.nodes(Account)) <= 3 * balance

    return always(accounts, balance=balance)(no_money_is_made)


for number in range(20 * SIZE):
    globals()[f"no_money_is_made_{number}"] = keeps_money(number)
