"""kubernetes 37.0.3, without happysim: a leader whose requests hang never stops leading.

The API server is a fake that stores one lease.
"""

import threading
import time
from functools import partial

from kubernetes import client
from kubernetes.leaderelection.electionconfig import Config
from kubernetes.leaderelection.leaderelection import LeaderElection
from kubernetes.leaderelection.resourcelock.leaselock import LeaseLock
from private_http import serve

LEASE = 5
RENEW_DEADLINE = 3
stored = {}
leaders = set()


def api(request, body):
    if request.command != "GET":
        version = stored.get("metadata", {}).get("resourceVersion")
        if body["metadata"].get("resourceVersion") != version:
            return 409, {"code": 409}
        stored.update(body)
        stored["metadata"]["resourceVersion"] = str(int(version or 0) + 1)
    if not stored:
        return 404, {"code": 404}
    return 200, stored


def campaign(name):
    """Start the candidate `name`, and return the event that cuts it off."""
    url, is_cut = serve(api)
    client.Configuration.set_default(client.Configuration(host=url))
    callbacks = partial(leaders.add, name), partial(leaders.discard, name)
    config = Config(LeaseLock("job", "default", name), LEASE, RENEW_DEADLINE, 1, *callbacks)
    threading.Thread(target=LeaderElection(config).run, daemon=True).start()
    return is_cut


cut = campaign("ann")
time.sleep(LEASE)
campaign("bob")
time.sleep(2 * LEASE)
print("leaders before the cut:", sorted(leaders))
cut.set()
time.sleep(3 * LEASE)
print("leaders three leases after it:", sorted(leaders))
