"""A connected resolver that caches an address for an hour, by `datetime`.

The service gets a new port at each restart, and the resolver keeps the old one until its record
expires. It polls every 5 s, and asks at each poll after the expiry until it has an answer. A late
answer can only cost one more hour, and there are finitely many of those.
"""

from datetime import UTC, datetime, timedelta

from happysim import Faults, World, bounded, eventual_synchrony, eventually
from happysim.sans_io import connect


class Service:
    def __init__(self, name, saved, send):
        self.send, self.port = send, (saved or 8000) + 1

    def receive(self, sender, query):
        self.send(sender, {"port": self.port, "ttl": 3600})


class Resolver:
    def __init__(self, name, send):
        self.send, self.port, self.expires = send, None, None

    def poll(self):
        if self.expires is None or datetime.now(UTC) >= self.expires:  # noqa: TID251
            self.send("service", {"query": "SRV"})

    def receive(self, sender, answer):
        self.port = answer["port"]
        self.expires = datetime.now(UTC) + timedelta(seconds=answer["ttl"])  # noqa: TID251


ServiceNode = connect(Service, receive="receive", durable="port", name="ServiceNode")
ResolverNode = connect(Resolver, receive="receive", tick="poll", seconds=5.0, name="ResolverNode")


@bounded(max_worlds=5_000, unknown_passes=True)
def discovery():
    faults = Faults(crashes=1, crashable=("service",), drops=1)
    nodes = ServiceNode("service", ["resolver"]), ResolverNode("resolver", ["service"])
    return World.of(*nodes, faults=faults)


@eventually(discovery, fair=eventual_synchrony())
def finds_the_service(world):
    service = world["service"]
    return service.is_up and world["resolver"].impl.port == service.impl.port


PROPERTIES = [finds_the_service]
