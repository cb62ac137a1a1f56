"""Seeded runs of two processes with plain sockets (`socket_end.py`), compared with `tcp()`.

A seed picks the calls, one at a time, so their order is known. Linux decides their results.
"""

import enum
import json
import subprocess
import sys
from pathlib import Path
from random import Random

from benchmarks.quality.sockets.recorded_events import Command, Event, matched_on_tcp
from benchmarks.quality.sockets.socket_end import new_socket

# The habits of each end. An end that does not dial sends only once it has a socket.
STYLES = {
    "one dials": {"a": ["dials"], "b": []},
    "dials until accepted": {"a": ["dials", "redials"], "b": []},
    "uses unread sockets": {"a": ["dials"], "b": ["uses accepted"]},
    "both dial": {"a": ["dials"], "b": ["dials"]},
}
_PEER = {"a": "b", "b": "a"}
_WEIGHTS = {"send": 10, "read": 9, "poll": 1, "close": 1.5, "reset": 1, "kill": 1.2}
_CALLS = 30
_COMMAND = [sys.executable, "-I", "-S", str(Path(__file__).with_name("socket_end.py"))]


class Match(enum.Enum):
    """With which faults `tcp()` has an order of events."""

    EXACT = "allowed with the injected kills and resets"
    REFUSED = "allowed if a refused connect is a reset too"
    MORE_RESETS = "allowed with other resets"
    FORBIDDEN = "forbidden"


class Ends:
    """A context manager for the processes "a" and "b". `events` has what they saw in this run."""

    def __enter__(self):
        self._processes = {}
        self._ports = {}
        return self

    def __exit__(self, *_):
        for name in list(self._processes):
            self._kill(name)
        for holder in self._ports.values():
            holder.close()

    def begin(self, style):
        self.events = []
        self._style = style
        self._dialled = 0
        for name in _PEER:
            if name in self._ports:
                self._ports[name].close()
            # This keeps the port from other programs while its process is dead.
            self._ports[name] = new_socket()
            self._ports[name].bind(("127.0.0.1", 0))
        for name in _PEER:
            self._start(name)

    def random_run(self, style, seed):
        random = Random(seed)
        self.begin(style)
        for _ in range(_CALLS):
            name = random.choice("ab")
            (verb,) = random.choices(list(_WEIGHTS), list(_WEIGHTS.values()))
            if name not in self._processes:
                self.restart(name)
            elif verb == "kill":
                self.kill(name)
            elif verb == "send":
                self.send(name, is_padded=random.random() < 0.2)
            elif verb == "read":
                self.call(name, verb, random.random(), random.choice(["", self._label()]))
            elif verb == "reset":
                self.call(name, verb, random.random())
            else:
                self.call(name, verb)
        return tuple(self.events)

    def send(self, name, is_padded=False):
        self.call(name, "send", self._label(), is_padded, self._dialled + 1)

    def kill(self, name):
        self._kill(name)
        self.events.append(Event(name, "crash"))

    def restart(self, name):
        self._start(name)
        self.events.append(Event(name, "restart"))

    def call(self, name, *call):
        process = self._processes[name]
        print(json.dumps(call), file=process.stdin, flush=True)
        for fields in json.loads(process.stdout.readline()):
            if fields["kind"] == "dialled":
                self._dialled += 1
                continue
            if command := fields.pop("command", None):
                verb, label = command
                fields["commands"] = (Command(verb, _PEER[name], label),)
            if fields["kind"] != "act":
                fields["peer"] = _PEER[name]
            self.events.append(Event(name, **fields))

    def _label(self):
        return f"m{sum(len(event.commands) for event in self.events) + 1}"

    def _start(self, name):
        if name not in self._processes:
            pipe = subprocess.PIPE
            self._processes[name] = subprocess.Popen(_COMMAND, stdin=pipe, stdout=pipe, text=True)
        ports = [self._ports[end].getsockname()[1] for end in (name, _PEER[name])]
        self.call(name, "start", *ports, STYLES[self._style][name])

    def _kill(self, name):
        with self._processes.pop(name) as process:
            process.kill()


def compare(events, style):
    """Return the best `Match` for `events`, and how many of them rule out a better one."""
    if "dials" in STYLES[style]["b"]:  # Two sockets may stand for one connection.
        events = [event._replace(connection=0) for event in events]
    rules = {
        Match.EXACT: lambda event: event.cause == "RST",
        Match.REFUSED: lambda event: event.cause in ("RST", "ECONNREFUSED"),
        Match.MORE_RESETS: lambda event: True,
    }
    length = 0
    for match, may_reset in rules.items():
        matched = matched_on_tcp(events, may_reset)
        if matched == len(events):
            return match, length
        length = matched + 1
    return Match.FORBIDDEN, length


def has_message_of_the_dead(events):
    """Return whether a message arrives after the process that sent it was killed."""
    sent = {"a": set(), "b": set()}
    for event in events:
        sent[event.node].update(command.label for command in event.commands)
        if event.kind == "crash":
            sent[event.node].clear()
        if event.kind == "data" and event.label not in sent[event.peer]:
            return True
    return False


def has_overtaken_message(events):
    """Return whether a message arrives after one that its sender has sent later."""
    order = [command.label for event in events for command in event.commands]
    for name in _PEER:
        labels = [event.label for event in events if event.node == name and event.kind == "data"]
        if labels != sorted(labels, key=order.index):
            return True
    return False
