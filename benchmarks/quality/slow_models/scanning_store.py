"""A connected store that checks its 1,500 pages and rebuilds its index after an unclean shutdown.

Each tick does one page of one stage, and requests are turned away until both stages are done. The
work is fixed and nothing but a crash restarts it, so the store serves again 3,000 ticks after its
last restart. Writes are durable before they are acknowledged.
"""

from happysim import Faults, suites
from happysim.sans_io import connect


class Disk:
    def __init__(self):
        self.pages, self.value = 1500, None


class Stage:
    def __init__(self, name, total):
        self.name, self.total, self.done = name, total, 0

    def step(self):
        self.done += 1
        return self.done == self.total


class Store:
    def __init__(self, name, saved):
        self.disk, self.results = saved or Disk(), {}
        stages = ("checksums", "index") if saved else ()
        self.recovery = [Stage(stage, self.disk.pages) for stage in stages]

    def tick(self):
        if self.recovery and self.recovery[0].step():
            del self.recovery[0]

    def submit(self, operation):
        if self.recovery:
            return False
        if operation.kind == "write":
            self.disk.value = operation.value
        self.results[operation.id] = self.disk.value
        return True


Server = connect(Store, tick="tick", seconds=0.02, durable="disk")
store = suites.linearizable_store(
    Server, submit="submit", results="impl.results", nodes=1, faults=Faults(crashes=2)
)

PROPERTIES = [store["never_stuck[given_faults]"]]
