"""The leader election of kubernetes 37.0.3 from PyPI, on an API server that has one lease."""

import json
from http import HTTPStatus

from kubernetes.client import Configuration
from kubernetes.leaderelection.electionconfig import Config
from kubernetes.leaderelection.leaderelection import LeaderElection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock

from happysim import World, program, suites
from happysim.invariants import mutual_exclusion

LEASE_SECONDS = 15
RUN_SECONDS = 30


class ApiServer:
    """An ASGI app that stores the lease, and replaces it by compare-and-swap."""

    lease = None
    version = 0

    async def __call__(self, scope, receive, send):
        if scope["type"] != "http":
            return
        events = [await receive()]
        while events[-1].get("more_body"):
            events.append(await receive())
        if events[-1]["type"] == "http.disconnect":
            return
        if scope["method"] == "GET":
            status = HTTPStatus.OK if self.lease else HTTPStatus.NOT_FOUND
        else:
            status = self.replace(json.loads(b"".join(event["body"] for event in events)))
        result = self.lease if status is HTTPStatus.OK else {"code": status.value}
        headers = [(b"content-type", b"application/json")]
        await send({"type": "http.response.start", "status": status.value, "headers": headers})
        await send({"type": "http.response.body", "body": json.dumps(result).encode()})

    def replace(self, lease):
        metadata = lease["metadata"]
        if metadata.get("resourceVersion", "0") != str(self.version):
            return HTTPStatus.CONFLICT
        self.version += 1
        metadata["resourceVersion"] = str(self.version)
        self.lease = lease
        return HTTPStatus.OK


class Controller:
    is_active = False

    def activate(self):
        self.is_active = True

    def deactivate(self):
        self.is_active = False

    def run(self, name):
        Configuration.set_default(Configuration(host="http://api"))
        config = Config(
            LeaseLock("controller", "default", name),
            lease_duration=LEASE_SECONDS,
            renew_deadline=10,
            retry_period=2,
            onstarted_leading=self.activate,
            onstopped_leading=self.deactivate,
        )
        LeaderElection(config).run()


suite = suites.server_lock(
    program("api", ApiServer()), worker=Controller, holds="app.is_active", expiry=LEASE_SECONDS
)


def two_controllers():
    controllers = [program(name, Controller(), name, daemon=True) for name in ("c1", "c2")]
    return World.of(program("api", ApiServer()), *controllers)


def timed_invariant():
    return mutual_exclusion(two_controllers, holds="app.is_active")
