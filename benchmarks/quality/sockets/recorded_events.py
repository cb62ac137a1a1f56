"""Searches a world for a run with the events that real processes have recorded."""

from typing import NamedTuple

from happysim import Faults, Node, World, action, durable, ghost, message, on, ordered
from happysim.model.choice import Kind
from happysim.model.tcp.notices import PeerClosed
from happysim.networks import Disconnected, tcp


class Command(NamedTuple):
    """A "send", "reply" or "close". `current` is `connection_to(peer)` afterwards, 0 if unknown."""

    verb: str
    peer: str
    label: str = ""
    current: int | None = 0


class Event(NamedTuple):
    """One step of `node`: "act", "data", "closed", "lost", "crash" or "restart".

    `connection` is 0 if it is unknown. `cause` says how a socket was lost.
    """

    node: str
    kind: str
    peer: str = ""
    label: str = ""
    connection: int | None = 0
    commands: tuple[Command, ...] = ()
    cause: str = ""

    def __str__(self):
        number = f"on {self.connection}" if self.connection else ""
        words = [f"{self.node}:", self.kind, self.peer, self.label, number, self.cause]
        words += [f"[{' '.join(command[:3]).strip()}]" for command in self.commands]
        return " ".join(filter(None, words))


@message
class Data:
    label: str


def carry_out(host, command):
    if command.verb == "close":
        host.disconnect(command.peer)
    elif command.verb == "reply":
        host.reply(Data(command.label))
    else:
        host.send(command.peer, Data(command.label))


class Follower(Node):
    """Repeats its `events`, and notes if the network gives it anything else."""

    events: tuple = ghost(())
    done: int = durable(0)
    has_started: bool = durable(False)
    has_diverged: bool = durable(False)

    def on_start(self, host):
        if self.has_started:
            self.done += len(["crash", "restart"])
        self.has_started = True

    @action(when=lambda self: self.expected().kind == "act")
    def act(self, host):
        self.follow(host, "act", "", "")

    @on(Data)
    def take(self, host, sender, data):
        self.follow(host, "data", sender, data.label)

    @on(Disconnected)
    def lose(self, host, sender, notice):
        self.follow(host, "closed" if isinstance(notice, PeerClosed) else "lost", sender, "")

    def expected(self):
        return self.events[self.done] if self.done < len(self.events) else Event(self.name, "none")

    def follow(self, host, *seen):
        event = self.expected()
        has_number = True
        if event.connection != 0:
            has_number = event.connection == host.connection
        if seen != (event.kind, event.peer, event.label) or not has_number:
            self.has_diverged = True
            return
        self.done += 1
        for command in event.commands:
            carry_out(host, command)
            if command.current != 0 and command.current != host.connection_to(command.peer):
                self.has_diverged = True


def matched_on_tcp(events, may_reset=lambda event: True, *, is_total=True):
    """Return how many of `events` a run on `tcp()` can have. All of them, if it allows them.

    Each node keeps the order of its events. If `is_total`, so does the whole run. A connection can
    be reset only right before an event for which `may_reset` is true.
    """
    sends = sum(len(event.commands) for event in events)
    return _matched(_world(events, tcp(), resets=sends), events, may_reset, is_total)


def ordered_allows(events):
    """Return whether `ordered()`, with any drops, has the messages and crashes of `events`."""
    kept = []
    for event in events:
        if event.kind not in ("closed", "lost"):
            sends = tuple(command for command in event.commands if command.verb != "close")
            kept.append(event._replace(connection=0, commands=sends))
    world = _world(kept, ordered(), drops=len(kept))
    return _matched(world, kept, lambda event: event.kind == "data", True) == len(kept)


def _world(events, network, **faults):
    names = {"a", "b", *(event.node for event in events)}
    nodes = [Follower(name, _events_of(name, events)) for name in sorted(names)]
    crashes = sum(event.kind == "crash" for event in events)
    return World.of(*nodes, network=network, faults=Faults(crashes=crashes, **faults))


def _events_of(name, events):
    return tuple(event for event in events if event.node == name)


def _matched(first, events, may_lose, is_total):
    own = {node.name: _events_of(node.name, events) for node in first.nodes()}
    waiting = [(first, dict.fromkeys(own, 0))]
    seen = set()
    best = 0
    while waiting:
        world, done = waiting.pop()
        total = sum(done.values())
        best = max(best, total)
        if best == len(events):
            break
        if is_total:
            due = {events[total].node: events[total]}
        else:
            due = {name: own[name][done[name]] for name in own if done[name] < len(own[name])}
        # Faults come last in `enabled`, and are to be tried last.
        for choice, slot, move in reversed(list(world.enabled())):
            if not _is_wanted(choice, due, may_lose):
                continue
            after = world.take(choice, slot, move)
            node = after[choice.node]
            position = node.done if node.is_up else node.done + 1
            if not (node.has_diverged or after.cells in seen):
                seen.add(after.cells)
                waiting.append((after, {**done, node.name: position}))
    return best


def _is_wanted(choice, due, may_lose):
    if choice.kind in (Kind.RESET, Kind.DROP):
        return any(map(may_lose, due.values()))
    if choice.crashing or choice.node not in due:
        return False
    if choice.kind is Kind.DELIVER:
        return due[choice.node].peer == choice.source
    return choice.kind is not Kind.CRASH or due[choice.node].kind == "crash"
