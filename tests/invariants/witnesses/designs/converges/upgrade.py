"""A backup may restart as its next version, which keeps its copy of the log in another field."""

from happysim import Faults, Node, World, action, durable, message, on
from happysim.invariants import converges
from tests.invariants.witnesses.replicas import LastingAgreement


@message
class Entries:
    log: tuple[int, ...]


@message
class Hello:
    pass


class ReplicaV1(Node):
    log: tuple[int, ...] = durable(())

    def on_start(self, host):
        if self.name == "b":
            host.send("a", Hello())

    @on(Hello)
    def catch_up(self, host, sender, hello):
        host.reply(Entries(self.log))

    @action(when=lambda self: self.name == "a" and len(self.log) < 2)
    def append(self, host):
        self.log += (len(self.log),)
        host.send("b", Entries(self.log))

    @on(Entries)
    def copy(self, host, sender, entries):
        if len(entries.log) > len(self.log):
            self.log = entries.log


class ReplicaV2(Node):
    records: list[int] = durable([])

    def on_start(self, host):
        host.send("a", Hello())

    @classmethod
    def migrate(cls, fields):
        return {"records": list(fields.get("log", ()))}

    @on(Entries)
    def copy(self, host, sender, entries):
        for index, entry in enumerate(entries.log):
            if index >= len(self.records):
                self.records.append(entry)


def scenario():
    faults = Faults(crashes=1, crashable=("b",), upgrades=(("b", ReplicaV2),))
    return World.of(ReplicaV1("a"), ReplicaV1("b"), faults=faults)


def log_of(node):
    return tuple(node.records) if hasattr(node, "records") else node.log


witness = LastingAgreement(["ab"], value=log_of, updates=["append"])
FORMS = {
    "both versions": lambda: converges(scenario, value=log_of, updates="append"),
    "old field": lambda: converges(scenario, value="log", updates="append"),
    "old class": lambda: converges(scenario, value=log_of, of=ReplicaV1, updates="append"),
}
