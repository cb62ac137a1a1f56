"""The suite of a state-based CRDT, a map of counters. `SIZE` adds keys to its state."""

from happysim import suites

SIZE = 1
KEYS = [f"key {number}" for number in range(4 * SIZE)]


class Counters:
    def __init__(self, name):
        self.name = name
        self.counts = {key: {} for key in KEYS}

    def add_first(self):
        self._add(KEYS[0])

    def add_last(self):
        self._add(KEYS[-1])

    def _add(self, key):
        self.counts[key][self.name] = self.counts[key].get(self.name, 0) + 1

    def merge(self, other):
        for key, counts in other.counts.items():
            for name, count in counts.items():
                self.counts[key][name] = max(count, self.counts[key].get(name, 0))

    def totals(self):
        return {key: sum(counts.values()) for key, counts in self.counts.items()}


counters = suites.state_crdt(
    Counters,
    updates=[Counters.add_first, Counters.add_last],
    merge=Counters.merge,
    value=Counters.totals,
)
