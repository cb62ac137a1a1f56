"""An adopted circuit breaker that reads its own clock, and stays open for 10 minutes.

Two calls in a row without a reply open it. Its clock advances each second, so the deadline
passes and it lets trial calls through. Once messages arrive within a second, no call fails:
five successes close the breaker, and it stays closed.
"""

import time

import happysim as hs


class Breaker:
    def __init__(self, reset_after=600.0):
        self.reset_after = reset_after
        self.state, self.streak, self.opened_at = "closed", 0, None

    def allows(self):
        if self.state == "open" and time.monotonic() - self.opened_at >= self.reset_after:
            self.state, self.streak = "half-open", 0
        return self.state != "open"

    def succeeded(self):
        self.streak = self.streak + 1 if self.state == "half-open" else 0
        if self.streak == 5:
            self.state, self.streak = "closed", 0

    def failed(self):
        self.streak += 1
        if self.state == "half-open" or self.streak == 2:
            self.state, self.opened_at = "open", time.monotonic()


@hs.message
class Ping: ...


class Backend(hs.Node):
    @hs.on(Ping)
    def echo(self, host, sender, ping):
        host.reply(ping)


class Frontend(hs.Node):
    breaker: Breaker = hs.adopt(Breaker())
    waiting: bool = False

    def on_start(self, host):
        host.set_timer("call", seconds=1.0)

    @hs.on.timer("call")
    def call(self, host):
        hs.adopt.advance(self.breaker, 1.0)
        if self.waiting:
            self.breaker.failed()
        self.waiting = self.breaker.allows()
        if self.waiting:
            host.send("backend", Ping())
        host.set_timer("call", seconds=1.0)

    @hs.on(Ping)
    def answered(self, host, sender, ping):
        if self.waiting:
            self.waiting = False
            self.breaker.succeeded()


@hs.bounded(max_worlds=5_000, unknown_passes=True)
def service():
    faults = hs.Faults(drops=2, partitions=1)
    return hs.World.of(Frontend("frontend"), Backend("backend"), faults=faults)


@hs.eventually_always(service, fair=hs.eventual_synchrony())
def stays_closed(world):
    return world["frontend"].breaker.state == "closed"


PROPERTIES = [stays_closed]
