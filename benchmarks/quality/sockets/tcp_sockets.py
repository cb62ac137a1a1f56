"""An independent model of TCP for the protocols of `tcp_protocols.py`: sockets with queues.

It shares no code with `tcp()`, and decides things at other times. A fault cuts each queue to a
prefix at once, and puts an error behind it. Numbers are never reused.
"""

from itertools import product
from typing import NamedTuple

from benchmarks.quality.sockets.tcp_protocols import Counting, class_of, protocol

EOF = "closed"
ERROR = "lost"


class Socket(NamedTuple):
    """One end of a connection. `queue` has what it can still read."""

    queue: tuple = ()
    is_known: bool = False
    is_broken: bool = False


class State:
    """`sockets` are by (owner, peer, number), `newest` known ones and `counts` by (owner, peer)."""

    def __init__(self, seed):
        self.protocol = protocol(seed)
        self.logs_numbers = class_of(seed) is Counting
        self.logs = dict.fromkeys(self.protocol.names, ())
        self.is_up = dict.fromkeys(self.protocol.names, True)
        self.left = {"crashes": self.protocol.crashes, "resets": self.protocol.resets}
        self.sockets = {}
        self.newest = {}
        self.counts = {}

    def copy(self):
        made = object.__new__(State)
        for name, value in vars(self).items():
            setattr(made, name, dict(value) if isinstance(value, dict) else value)
        return made

    def key(self):
        return tuple(frozenset(part.items()) for part in vars(self).values() if type(part) is dict)

    def seen(self):
        return tuple((self.logs[name], self.is_up[name]) for name in self.logs)

    def append(self, key, item):
        self.sockets[key] = self.sockets[key]._replace(queue=(*self.sockets[key].queue, item))

    def know(self, key):
        self.sockets[key] = self.sockets[key]._replace(is_known=True)
        self.newest[key[:2]] = max(key[2], self.newest.get(key[:2], 0))

    def current(self, name, peer):
        number = self.newest.get((name, peer))
        return number if (name, peer, number) in self.sockets else None

    def works(self, name, peer, number):
        ends = [self.sockets.get((name, peer, number)), self.sockets.get((peer, name, number))]
        return all(end is not None and not end.is_broken for end in ends)

    def connect(self, name, peer):
        number = self.counts.get((name, peer), 0)
        if not self.works(name, peer, number):
            number += 1
            for ends in ((name, peer), (peer, name)):
                self.counts[ends] = number
                self.sockets[*ends, number] = Socket()
        self.know((name, peer, number))
        return number

    def write(self, name, peer, number, item):
        own = self.sockets.get((name, peer, number))
        if self.works(name, peer, number):
            self.append((peer, name, number), item)
        elif own is not None and own.is_broken and ERROR not in own.queue:
            self.append((name, peer, number), ERROR)

    def react(self, name, entry, request=None):
        self.logs[name] += (entry,)
        commands = self.protocol.reactions.get((name, len(self.logs[name])), ())
        for index, (verb, peer) in enumerate(commands):
            number = self.current(name, peer)
            if verb == "reply" and request:
                self.write(*request, str(index))
            elif verb != "close":
                self.write(name, peer, number or self.connect(name, peer), str(index))
            elif number:
                self.write(name, peer, number, EOF)
                del self.sockets[name, peer, number]

    def read(self, key):
        name, peer, number = key
        socket = self.sockets.pop(key)
        item = socket.queue[0]
        is_data = item not in (EOF, ERROR)
        if is_data:
            self.sockets[key] = socket._replace(queue=socket.queue[1:])
            self.know(key)
        entry = f"{peer} {item}"
        if self.logs_numbers:
            entry += f" on {number} of {self.current(name, peer)}"
        if is_data or (socket.is_known and self.protocol.listens):
            self.react(name, entry, key if is_data else None)


def ordinary_steps(state):
    for name, log in state.logs.items():
        if state.is_up[name] and log.count("act") < state.protocol.actors.count(name):
            after = state.copy()
            after.react(name, "act")
            yield after
    for key, socket in state.sockets.items():
        if socket.queue and state.is_up[key[0]]:
            after = state.copy()
            after.read(key)
            yield after


def broken(state, budget, keys, endings):
    """Yield each way to cut the queues of the sockets `keys`, and to end them."""
    keys = [key for key in keys if key in state.sockets and not state.sockets[key].is_broken]
    ways = [product(range(len(state.sockets[key].queue) + 1), endings) for key in keys]
    for way in product(*ways):
        after = state.copy()
        after.left[budget] -= 1
        for key, (length, ending) in zip(keys, way, strict=True):
            queue, is_known, _ = state.sockets[key]
            after.sockets[key] = Socket(queue[:length] + ending, is_known, is_broken=True)
        yield after


def faults(state):
    for name, is_up in state.is_up.items():
        after = state.copy()
        after.is_up[name] = not is_up
        if not is_up:
            yield after
        elif state.left["crashes"]:
            after.sockets = {key: end for key, end in state.sockets.items() if key[0] != name}
            keys = [key for key in state.sockets if key[1] == name]
            yield from broken(after, "crashes", keys, [(), (ERROR,)])
    for (name, peer, number), socket in state.sockets.items():
        if state.left["resets"] and not socket.is_broken:
            keys = [(name, peer, number), (peer, name, number)]
            yield from broken(state, "resets", keys, [(ERROR,)])


def reached(seed):
    """Return what the nodes have seen in each reachable state, and in each quiescent one."""
    waiting = [State(seed)]
    keys = set()
    states = set()
    ends = set()
    while waiting:
        state = waiting.pop()
        ordinary = list(ordinary_steps(state))
        states.add(state.seen())
        if not ordinary:
            ends.add(state.seen())
        for after in (*ordinary, *faults(state)):
            if (key := after.key()) not in keys:
                keys.add(key)
                waiting.append(after)
    return states, ends
