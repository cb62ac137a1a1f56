"""Threaded servers that poll. `saved_programs/old_pace.txt` depends on these line numbers."""

import threading
import time

from happysim import Faults, program, suites


class Poller:
    """It polls its clock under a lock, and leads term 1 after two polls."""

    term, leads = 1, False

    def run(self):
        lock, began = threading.Lock(), time.monotonic()
        threading.Timer(3600, print).start()
        while True:
            time.sleep(0.01)
            with lock:
                self.leads = time.monotonic() - began > 0.015


suite = suites.leader_election(
    lambda name, peers: program(name, Poller()),
    leads="app.leads",
    term="app.term",
    faults=Faults(),
    nodes=2,
    timeout=2,
)
