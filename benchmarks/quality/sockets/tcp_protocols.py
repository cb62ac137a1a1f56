"""Seeded random protocols for `tcp()`, whose nodes write all that they see into a durable log."""

from functools import cache
from random import Random
from typing import NamedTuple

from happysim import Faults, Node, World, action, durable, message, on
from happysim.model.tcp.notices import PeerClosed
from happysim.networks import Disconnected, tcp


class Protocol(NamedTuple):
    """`reactions` has the commands that a node carries out, by its name and its log's length."""

    names: tuple[str, ...]
    reactions: dict[tuple[str, int], tuple[tuple[str, str], ...]]
    actors: tuple[str, ...]
    listens: bool
    crashes: int
    resets: int


@cache
def protocol(seed):
    random = Random(seed)
    names = ("a", "b", "c")[: random.choice([2, 2, 3])]
    listens = random.random() < 0.7
    verbs = ["send", "send", "reply", "close"] if listens else ["send", "send", "reply"]
    reactions = {("a", 1): (("send", "b"),)}
    for _ in range(random.randint(3, 5)):
        name, peer = random.sample(names, 2)
        key = name, random.randint(1, 3)
        reactions[key] = (*reactions.get(key, ()), (random.choice(verbs), peer))
    actors = ("a", *random.choices(names, k=random.randint(0, 1)))
    crashes, resets = random.choice([(0, 0), (1, 0), (0, 1), (1, 1), (0, 2), (2, 0)])
    return Protocol(names, reactions, actors, listens, crashes, resets)


@message
class Data:
    label: str


class Plain(Node):
    """Knows nothing of connections."""

    seed: int = 0
    log: tuple = durable(())

    @action(when=lambda self: self.log.count("act") < protocol(self.seed).actors.count(self.name))
    def act(self, host):
        self.react(host, "act")

    @on(Data)
    def take(self, host, sender, data):
        self.react(host, f"{sender} {data.label}", may_reply=True)

    def react(self, host, entry, may_reply=False):
        self.log += (entry,)
        commands = protocol(self.seed).reactions.get((self.name, len(self.log)), ())
        for index, (verb, peer) in enumerate(commands):
            # Labels repeat, so that equal messages are in flight on different connections.
            data = Data(str(index))
            if verb == "close":
                self.close(host, peer)
            elif verb == "reply" and may_reply:
                host.reply(data)
            else:
                host.send(peer, data)


class Listening(Plain):
    """Closes connections, and logs their ends."""

    @on(Disconnected)
    def lose(self, host, sender, notice):
        self.react(host, f"{sender} {'closed' if isinstance(notice, PeerClosed) else 'lost'}")

    def close(self, host, peer):
        host.disconnect(peer)


class Counting(Listening):
    """Also logs the numbers of connections."""

    def react(self, host, entry, may_reply=False):
        if host.connection is not None:
            entry += f" on {host.connection} of {host.connection_to(entry[0])}"
        super().react(host, entry, may_reply)


def class_of(seed):
    if not protocol(seed).listens:
        return Plain
    return Counting if seed % 2 else Listening


def random_world(seed, **options):
    names, _, _, _, crashes, resets = protocol(seed)
    options = {"network": tcp(), "faults": Faults(crashes=crashes, resets=resets), **options}
    return World.of(*(class_of(seed)(name, seed) for name in names), **options)


def logs_of(world):
    return tuple((node.log, node.is_up) for node in world.nodes())


def all_worlds(first):
    found = {first.numbers: first}
    waiting = [first]
    while waiting:
        for _, after in waiting.pop().steps():
            if found.setdefault(after.numbers, after) is after:
                waiting.append(after)
    return list(found.values())
