"""An election that starts after some ticks, so that a small bound has no message."""

from __future__ import annotations

from happysim import Node, World, message, on

TICKS = 4


@message
class Campaign:
    term: int


@message
class Support:
    term: int


class Ticker(Node):
    term: int = 0
    ticks: int = 0
    leads: bool = False

    def on_start(self, host):
        host.set_timer("tick")

    @on.timer("tick")
    def tick(self, host):
        host.set_timer("tick")
        if self.leads:
            return
        self.ticks += 1
        if self.ticks == TICKS:
            self.ticks = 0
            self.term += 1
            host.broadcast(Campaign(self.term))

    @on(Campaign)
    def support(self, host, sender, campaign):
        if campaign.term > self.term:
            self.term = campaign.term
            self.leads = False
            host.reply(Support(self.term))

    @on(Support)
    def win(self, host, sender, support):
        self.leads |= support.term == self.term


def tickers(kind=Ticker):
    return World.of(kind("a"), kind("b"))


def at_most(**limits):
    """Return the bound that no field of any node exceeds its limit."""
    return lambda world: all(
        getattr(node, field) <= limit for node in world.nodes() for field, limit in limits.items()
    )
