"""A failure detector for simulations. It asks a worker for its time, once a second.

It raises an alarm if an answer takes longer than `patience`, or if the worker's clock is off by
more than that. So a fault of about 3 s misleads a patience of 1 s, but not one of 10 s.
"""

from happysim import Node, World, always, durable, message, on, remote

RESEND = 0.4


class Worker(Node):
    asked: int = durable(0)

    def time_now(self, host):
        self.asked += 1
        host.sync()
        return host.now_seconds


class Detector(Node):
    patience: float = 10
    has_alarmed: bool = False

    def compare(self, host, time):
        if abs(time - host.now_seconds) > self.patience:
            self.has_alarmed = True


class Bystander(Node):
    pass


# -- plain handlers -------------------------------------------------------------------------------


@message
class Ping:
    round: int


@message
class Pong:
    round: int
    time: float


class PlainWorker(Worker):
    @on(Ping)
    def ping(self, host, sender, ping):
        host.reply(Pong(ping.round, self.time_now(host)))


class PlainDetector(Detector):
    round: int = 0

    def on_start(self, host):
        self.begin(host)

    @on.timer("begin")
    def begin(self, host):
        host.set_timer("alarm", seconds=self.patience)
        self.ask(host)

    @on.timer("resend")
    def ask(self, host):
        host.send("worker", Ping(self.round))
        host.set_timer("resend", seconds=RESEND)

    @on(Pong)
    def hear(self, host, sender, pong):
        if pong.round == self.round:
            self.compare(host, pong.time)
            self.round += 1
            host.cancel_timer("resend")
            host.cancel_timer("alarm")
            host.set_timer("begin", seconds=1)

    @on.timer("alarm")
    def alarm(self, host):
        self.has_alarmed = True


# -- calls ----------------------------------------------------------------------------------------


class CallingWorker(Worker):
    @remote
    def ping(self, host):
        return self.time_now(host)


class CallingDetector(Detector, client=False):
    async def on_start(self, host):
        try:
            while True:
                ping = CallingWorker.ping()
                time = await host.call("worker", ping, timeout=self.patience, resend=RESEND)
                self.compare(host, time)
                await host.sleep(1)
        except TimeoutError:
            self.has_alarmed = True


# -- the scenario and its property ----------------------------------------------------------------


def watched(style="plain", patience=10, **options):
    worker = PlainWorker if style == "plain" else CallingWorker
    detector = PlainDetector if style == "plain" else CallingDetector
    others = map(Bystander, "xyz")  # A ring needs five nodes.
    return World.of(worker("worker"), detector("detector", patience), *others, **options)


@always(watched)
def no_false_alarm(world):
    return not world["detector"].has_alarmed or "a false alarm"
