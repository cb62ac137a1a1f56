"""Writes random designs that retry: clients call a gateway, whose methods wait, and two stores.

All fields have few values. The gateway's `log` shows in which order its first statements have run.
"""

import random
from itertools import count

NETWORKS = {
    "unordered": ("", "", "crashes=1", "crashes=1", "duplicates=1", "crashes=1, drops=1"),
    "duplicating": ("", "crashes=1"),
    "ordered": ("", "crashes=1"),
    "tcp": ("resets=1", "crashes=1"),
}
HEAD = """\
from happysim import Faults, Node, World, action, durable, remote
from happysim.networks import duplicating, ordered, tcp, unordered

class Refused(Exception): ...

FAILED = (TimeoutError, Refused, ConnectionError)
"""
FIELDS = ["disk: int = durable(0)", "memory: int = 0"]


def indented(lines):
    return [f"    {line}" for line in lines]


class Design:
    """The `source` of the design with this `seed`. Its scenario is `cluster`."""

    def __init__(self, seed):
        self.rng = random.Random(seed)
        self.network = list(NETWORKS)[seed % len(NETWORKS) if seed % 3 == 0 else 0]
        self.stores = self.rng.choice([["s"], ["s"], ["s", "t"]])
        self._marks = count(1)
        self.has_syncs = seed % 5 == 4
        lines = [*self.store(), *self.gateway()]
        clients = ["First", "Second"][: self.rng.choice([1, 1, 2])]
        for name in clients:
            lines += self.client(name)
        self.source = HEAD + "\n".join([*lines, *self.cluster(clients)]) + "\n"

    def chance(self, probability):
        return self.rng.random() < probability

    def change(self):
        field = self.rng.choice(["disk", "memory"])
        value = self.rng.choice(["x", "0", "1", "self.disk", f"min(2, self.{field} + 1)"])
        sync = "; host.sync()" if self.has_syncs and field == "disk" else ""
        return f"self.{field} = {value}{sync}"

    def mark(self):
        return f"self.log = (self.log + '{next(self._marks)}')[:2]"

    def store_call(self):
        option = self.rng.choice([", timeout=1"] * 3 + [", resend=1", ""])
        request = f"Store.{self.rng.choice(['put', 'swap'])}({self.rng.choice(['x', '1', '2'])})"
        if len(self.stores) > 1 and self.chance(0.5):
            quorum = self.rng.choice(["1", "2", "lambda answers: 1 in answers.values()"])
            call = f"host.call_all({self.stores}, {request}, quorum={quorum}{option})"
            return f"x = max((await {call}).values(), default=0)"
        call = f"host.call({self.rng.choice(self.stores)!r}, {request}{option})"
        if self.chance(0.2):
            other = f"host.call('s', Store.put(1){option})"
            return f"x, _ = await host.gather({call}, {other})"
        return f"x = await {call}"

    def attempt(self, call, is_retried):
        if not is_retried:
            return ["try:", f"    {call}", "except FAILED:", f"    {self.change()}"]
        pause = self.rng.choice(["pass", "await host.sleep(1)"])
        body = ["try:", f"    {call}", "    break", "except FAILED:", f"    {pause}"]
        return ["while True:", *indented(body)]

    def wait(self, forms):
        """Return lines of the gateway that wait in one of these `forms`."""
        form = self.rng.choice(forms)
        if form == "call":
            return self.attempt(self.store_call(), is_retried=self.chance(0.3))
        if form == "until":
            field = self.rng.choice(["disk", "memory"])
            timeout = self.rng.choice(["", ", timeout=1"])
            until = f"await host.until(lambda: self.{field} == {self.rng.randrange(2)}{timeout})"
            return self.attempt(until, is_retried=False)
        if form == "lock":
            inner = [self.mark(), *self.wait(["call", "sleep", "none"]), self.change()]
            return ["async with host.lock():", *indented(inner)]
        return {
            "sleep": ["await host.sleep(1)"],
            "start": ["host.start(self.helper(host, x))"],
            "gather": ["x, _ = await host.gather(self.helper(host, x), host.sleep(1))"],
            "cancel": ["host.cancel(self.helper)"],
            "none": [],
        }[form]

    def gateway_body(self):
        forms = ["call", "call", "until", "until", "lock", "lock", "sleep", "start", "gather"]
        forms += ["cancel"] * self.chance(0.3)
        lines = [self.change()] if self.chance(0.4) else []
        for _ in range(self.rng.choice([1, 1, 2])):
            lines += self.wait(forms)
            lines.append(self.mark() if self.chance(0.4) else self.change())
        return lines

    def store(self):
        members = list(FIELDS)
        for name in "put", "swap":
            body = ["old = self.disk", self.change()]
            if self.chance(0.25):
                body = ["if self.disk == x:", "    raise Refused", *body]
            body.append(f"return {self.rng.choice(['old', 'self.memory'])}")
            members += ["@remote(raises=Refused)", f"def {name}(self, host, x):", *indented(body)]
        return ["class Store(Node):", *indented(members)]

    def gateway(self):
        members = [*FIELDS, "log: str = ''"]
        helper = [*self.wait(["call", "sleep", "none"]), self.change(), "return x"]
        members += ["async def helper(self, host, x):", *indented(helper)]
        for name in "one", "two":
            body = [*self.gateway_body(), f"return {self.rng.choice(['x', 'self.disk'])}"]
            members += ["@remote", f"async def {name}(self, host, x):", *indented(body)]
        if self.chance(0.4):
            body = ["x = 1", *self.gateway_body()]
            members += ["async def on_start(self, host):", *indented(body)]
        return ["class Gateway(Node):", *indented(members)]

    def client(self, name):
        body = ["x = 0"]
        for _ in range(self.rng.choice([1, 1, 2])):
            call = self.store_call()
            if self.chance(0.75):
                request = f"Gateway.{self.rng.choice(['one', 'two'])}({self.rng.randint(1, 2)})"
                call = f"x = await host.call('g', {request}, timeout=1)"
            body += [*self.attempt(call, is_retried=self.chance(0.8)), "self.memory = x"]
        if self.chance(0.2):
            body = ["while True:", *indented([*body, "await host.sleep(1)"])]
        members = [*FIELDS, "async def on_start(self, host):", *indented(body)]
        return [f"class {name}(Node):", *indented(members)]

    def cluster(self, clients):
        nodes = [f"Store({name!r})" for name in self.stores]
        nodes += ["Gateway('g')", *(f"{name}({name.lower()!r})" for name in clients)]
        faults = f"faults=Faults({self.rng.choice(NETWORKS[self.network])})"
        options = f"{faults}, network={self.network}(), **options"
        return ["def cluster(**options):", f"    return World.of({', '.join(nodes)}, {options})"]
