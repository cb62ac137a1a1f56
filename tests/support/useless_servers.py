"""One server that may be useless in several ways, in each style, and its general suites."""

import asyncio
import threading
import time

from happysim import Faults, Node, Timing, message, on, program, suites
from happysim.sans_io import connect

FLAWS = "does nothing", "never elects", "refuses writes", "threads die"
STYLES = "nodes", "timeouts", "tick", "timing", "asyncio", "threads"
GOALS = {"never_stuck", "replicas_catch_up"}


def tick(server, flaw):
    if flaw == "threads die":
        raise KeyError("lost setting")
    if flaw != "does nothing" and not server.leads and server.term < 2:
        server.term += 1
        server.leads = flaw != "never elects"


def serve(server, flaw, request):
    kind = getattr(request, "kind", "command")
    if not server.leads or (flaw == "refuses writes" and kind != "read"):
        return "no"
    if kind == "command":
        server.log = server.log if len(server.log) > 2 else (*server.log, request)
    elif kind == "write":
        server.value = request.value
    elif kind == "acquire":
        server.value = (server.value or 0) + 1
    return server.value


@message
class Ask:
    request: object


def node_class(flaw):
    class Server(Node):
        term: int = 0
        leads: bool = False
        log: tuple = ()
        value: object = None

        def on_start(self, host):
            host.set_timer("tick", 0.5)

        @on.timer("tick")
        def on_tick(self, host):
            tick(self, flaw)
            host.set_timer("tick", 0.5)

        @on(Ask)
        def on_ask(self, host, sender, ask):
            host.respond(serve(self, flaw, ask.request))

    return Server


class Core:
    def __init__(self, flaw):
        self.flaw, self.term, self.leads, self.log, self.value = flaw, 0, False, (), None
        self.results = {}

    def receive(self, message): ...

    def tick(self):
        tick(self, self.flaw)

    def submit(self, request):
        response = serve(self, self.flaw, request)
        if hasattr(request, "id"):
            self.results[request.id] = response
        return response


class Awaiting(Core):
    async def run(self):
        self.task = asyncio.create_task(self.ticks())
        await asyncio.Event().wait()

    async def ticks(self):
        while True:
            await asyncio.sleep(0.5)
            self.tick()


class Threaded(Core):
    def run(self):
        threading.Thread(target=self.ticks).start()
        threading.Event().wait()

    def ticks(self):
        while True:
            time.sleep(0.5)
            self.tick()


def suite(name, style, flaw="", **options):
    """Return the suite `name`, whose invariants pass only if `flaw` is empty."""
    options = {"nodes": 1, "faults": Faults(), **options}
    options |= {"timing": Timing(latency=(0, 0.01))} if style == "timing" else {}
    if style in ("nodes", "timing"):
        factory, calls, at = node_class(flaw), {"request": Ask}, ""
    elif style in ("asyncio", "threads"):
        kind, calls, at = Awaiting if style == "asyncio" else Threaded, {"submit": "submit"}, "app"

        def factory(name, peers):
            return program(name, kind(flaw))
    else:
        timers = {"tick": "tick"} if style == "tick" else {"timeouts": ["tick"]}
        factory = connect(lambda name, send: Core(flaw), receive="receive", **timers)
        calls, at = {"submit": "submit"}, "impl"

    def read(field):
        return lambda node: getattr(getattr(node, at) if at else node, field)

    if name == "leader_election":
        roles = {"leads": read("leads"), "term": read("term"), "exclusive": True}
    elif name == "replicated_log":
        roles = {"committed": read("log"), "leads": read("leads"), "term": read("term"), **calls}
    elif name == "consensus":
        roles = {"decided": lambda node: next(iter(read("log")(node)), None), **calls}
    else:
        roles = {"no_effect": lambda response: response == "no", **calls}
        roles |= {"results": "impl.results"} if at == "impl" else {}
        roles |= {"token": lambda token: token} if name == "fenced_lock" else {}
    return getattr(suites, name)(factory, **roles, **options)


def safety(*arguments, **options):
    """Return `suite` without its goals, which would fail anyway."""
    whole = suite(*arguments, **options)
    return whole.without(*GOALS.intersection(whole.invariants))
