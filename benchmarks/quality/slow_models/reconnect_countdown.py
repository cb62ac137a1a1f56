"""Exponential back-off with a cap and jitter, whose count-down is the data of a timer.

A chat client shows "reconnecting in N s", so it waits one second at a time. The wait doubles from
2 minutes to 15, plus jitter. Each wait is finite, the client never gives up, and the gateway
welcomes every hello, so the first attempt after the last lost message succeeds.
"""

from happysim import Faults, Node, World, bounded, eventual_synchrony, eventually, message, on

BASE_SECONDS, CAP_SECONDS = 120, 900


@message
class Hello: ...


@message
class Welcome: ...


class Gateway(Node):
    @on(Hello)
    def welcome(self, host, sender, hello):
        host.reply(Welcome())


class Chat(Node):
    online: bool = False

    def on_start(self, host):
        host.send("gateway", Hello())
        host.set_timer("countdown", (BASE_SECONDS, BASE_SECONDS), seconds=1.0)

    @on.timer("countdown")
    def count_down(self, host, wait):
        left, backoff = wait
        if left == 0:
            backoff = min(2 * backoff, CAP_SECONDS)
            left = backoff + host.choose([0, 7, 19])
            host.send("gateway", Hello())
        host.set_timer("countdown", (left - 1, backoff), seconds=1.0)

    @on(Welcome)
    def go_online(self, host, sender, welcome):
        self.online = True
        host.cancel_timer("countdown")


@bounded(max_worlds=20_000, unknown_passes=True)
def lossy():
    return World.of(Chat("chat"), Gateway("gateway"), faults=Faults(drops=4, crashes=1))


@eventually(lossy, fair=eventual_synchrony())
def comes_online(world):
    return world["chat"].online


PROPERTIES = [comes_online]
