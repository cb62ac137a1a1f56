"""How a probe is declared, how plain Python runs it, and how happysim checks it.

A probe's docstring is the argument for its expected result. It was written before happysim ran.
"""

# ruff: noqa: PLC0415, TID251
import asyncio
import copy
import inspect
import random
import selectors
import socket
import threading
import time
from contextlib import suppress
from dataclasses import dataclass
from unittest.mock import patch

OK, BUG = "correct", "bug"
PROBES = {}
ADDRESS = ["server", 8000]


@dataclass
class Probe:
    """`prop()` makes the property. `plain()` says whether a run without happysim fails."""

    kind: str
    truth: str
    prop: object
    plain: object
    before: object = None


def script(truth, *, before=None, faults=None, plain=True, **options):
    """Declare a program that has its own assertions. `before` stands for its import."""

    def declare(target):
        def prop():
            from happysim import Faults, World, no_deadlock, program

            def scenario():
                node = program("main", target, **options)
                return World.of(node, faults=Faults(**faults or {}))

            return no_deadlock(scenario)

        def fails():
            try:
                asyncio.run(target()) if inspect.iscoroutinefunction(target) else target()
            except Exception as error:
                return repr(error)
            return False

        PROBES[target.__name__] = Probe("program", truth, prop, plain and fails, before)
        return target

    return declare


async def client():
    """Send the lines "a" and "b", and wait for the answer to each."""
    try:
        reader, writer = await asyncio.open_connection(*ADDRESS)
    except ConnectionRefusedError:  # a threaded server may still be starting
        await asyncio.sleep(1)
        reader, writer = await asyncio.open_connection(*ADDRESS)
    for line in (b"a\n", b"b\n"):
        writer.write(line)
        await reader.readline()
    writer.close()


class FastForward(selectors.DefaultSelector):
    """Skip the time for which a stock event loop would wait."""

    now = 0.0

    def select(self, timeout=None):
        events = super().select(0.001)
        if not events and timeout:
            self.now += timeout
        return events


def watch(target, seconds, invariant, final):
    """Run a daemon and its client on stock asyncio or threads, and say whether that fails."""
    with socket.create_server(("127.0.0.1", 0)) as free:
        ADDRESS[:] = free.getsockname()
    is_async = inspect.iscoroutinefunction(target)

    async def main():
        task = asyncio.create_task(target()) if is_async else None
        await asyncio.sleep(0.1)
        await client()
        for _ in range(200):
            await asyncio.sleep(seconds / 200)
            if task and task.done():
                task.result()
            if invariant and not invariant():
                return True
        return bool(final and not final())

    if not is_async:
        threading.Thread(target=target, daemon=True).start()
        return asyncio.run(main())
    clock = FastForward()
    with patch("time.monotonic", lambda: clock.now), patch("time.time", lambda: 2e9 + clock.now):
        return asyncio.SelectorEventLoop(clock).run_until_complete(main())


def daemon(truth, *, invariant=None, final=None, seconds=60):
    """Declare a server for `client`, with an invariant or with what must hold in the end."""

    def declare(target):
        def prop():
            from happysim import World, always, program, quiescent

            def scenario():
                return World.of(program("server", target, daemon=True), program("client", client))

            def holds(world):
                return world["server"].read(invariant or final)

            return (always if invariant else quiescent)(scenario)(holds)

        def fails():
            return watch(target, seconds, invariant, final)

        PROBES[target.__name__] = Probe("program", truth, prop, fails)
        return target

    return declare


class Cluster:
    """One random run of connected objects by direct calls, as an independent oracle."""

    def __init__(self, cls, names, faults, options):
        self.cls, self.names, self.options = cls, names, options
        self.left, self.flight, self.now = dict(faults), [], dict.fromkeys(names, 0.0)
        self.objects = {}
        for name in names:
            self.boot(name)

    def boot(self, name):
        old, peers = self.objects.get(name), [each for each in self.names if each != name]

        def send(to, message):
            self.flight.append((name, to, copy.deepcopy(message)))

        with patch.object(time, "monotonic", lambda: self.now[name]):
            self.objects[name] = new = self.cls(name, peers, send)
        for field in self.options.get("durable", []) if old else []:
            setattr(new, field, copy.deepcopy(getattr(old, field)))
        if "start" in self.options:
            self.call(name, self.options["start"])

    def call(self, name, method, *arguments):
        def now():
            return self.now[name]

        with patch.object(time, "monotonic", now), patch.object(time, "time", now):
            getattr(self.objects[name], method)(*arguments)

    def step(self):
        name, draw = random.choice(self.names), random.random()
        fault = random.choice(["crashes", "drops", "duplicates"])
        if draw < 0.15 and self.left.get(fault) and (self.flight or fault == "crashes"):
            self.left[fault] -= 1
            if fault == "crashes":
                self.boot(name)
            elif fault == "drops":
                self.flight.remove(random.choice(self.flight))
            else:
                self.flight.append(copy.deepcopy(random.choice(self.flight)))
        elif draw < 0.55 and self.flight:
            self.deliver()
        elif "tick" in self.options and draw < 0.85:
            self.now[name] += self.options["seconds"]
            self.call(name, self.options["tick"])
        elif "timeouts" in self.options:
            self.call(name, random.choice(self.options["timeouts"]))

    def deliver(self):
        sender, to, message = self.flight.pop(random.randrange(len(self.flight)))
        self.call(to, "receive", sender, message)

    def fails(self):
        is_final = hasattr(self.cls, "final")
        for _ in range(40):
            self.step()
            if not is_final and not self.cls.invariant(self.objects):
                return True
        while is_final and self.flight:
            self.deliver()
        return is_final and not self.cls.final(self.objects)


def connected(truth, *, names="ab", faults=None, before=None, **options):
    """Declare a class with a static `invariant(objects)` or `final(objects)`."""

    def declare(cls):
        def prop():
            from happysim import Faults, World, always, quiescent
            from happysim.sans_io import Timeout, connect

            once = Timeout("go", when=lambda it: not it.began)
            timeouts = [once if each == "go" else each for each in options["timeouts"]]
            server = connect(cls, receive="receive", **options | {"timeouts": timeouts})
            is_final = hasattr(cls, "final")

            def scenario():
                return World.of(*map(server, names), faults=Faults(**faults or {}))

            def holds(world):
                if not all(node.is_up for node in world.nodes()):
                    return True
                objects = {node.name: node.impl for node in world.nodes()}
                return bool(cls.final(objects) if is_final else cls.invariant(objects))

            return (quiescent if is_final else always)(scenario)(holds)

        def fails():
            for _ in range(300):
                try:
                    if Cluster(cls, names, faults or {}, options).fails():
                        return True
                except Exception as error:
                    return repr(error)
            return False

        PROBES[cls.__name__] = Probe("connected", truth, prop, fails, before)
        return cls

    return declare


async def listen(on_line):
    """Start a server that answers each line after `on_line` has returned."""

    async def handle(reader, writer):
        with suppress(ConnectionError):
            while line := await reader.readline():
                on_line(line.decode().strip())
                writer.write(b"ok\n")
        writer.close()

    return await asyncio.start_server(handle, *ADDRESS)
