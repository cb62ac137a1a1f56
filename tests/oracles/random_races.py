"""Small random models with a counterexample each, and what the oracle says of their explanations.

`python -m tests.oracles.random_races FIRST LAST` prints the counts for those seeds.
"""

from __future__ import annotations

import sys
from collections import Counter
from random import Random

from happysim import Faults, Node, World, action, always, check, durable, message, on, replay
from happysim.front.reporting.json_output import run_of_verdict
from tests.oracles.needs import Oracle

MESSAGES = [message(type(f"M{i}", (), {"__annotations__": {"value": int}})) for i in range(7)]
globals().update({kind.__name__: kind for kind in MESSAGES})
# The events of a node. The lower numbers are the messages.
START, TIMER, ACTION = range(7, 10)
VALUES = 4
STATES_MAX = 600
# A shorter run seldom has a race.
STEPS_MIN = 4


class Part(Node):
    """`table[event][x]` is what an event does. A message is sent once, and a timer fires twice."""

    table: tuple
    x: int = 0
    sent: frozenset = durable(frozenset())
    fired: int = durable(0)
    has_acted: bool = durable(False)

    def react(self, host, event, value=0):
        change, sends, timer = self.table[event][self.x]
        self.x = (self.x, self.x + 1, value, self.x + value, 0, value + 1)[change] % VALUES
        for number, target in sends:
            if number not in self.sent:
                self.sent |= {number}
                host.send(target, MESSAGES[number](self.x))
        if timer == "set" and self.fired < 2:
            host.set_timer("t")
        elif timer == "cancel":
            host.cancel_timer("t")

    def on_start(self, host):
        self.react(host, START)

    @on(*MESSAGES)
    def receive(self, host, sender, received):
        self.react(host, MESSAGES.index(type(received)), received.value)

    @on.timer("t")
    def tick(self, host):
        self.fired += 1
        self.react(host, TIMER)

    @action(when=lambda self: not self.has_acted and self.table[ACTION][self.x])
    def act(self, host):
        self.has_acted = True
        self.react(host, ACTION)


def draw_table(draw, name, links):
    """Return the table of the node `name`. `links` has the two ends of each message."""
    received = [number for number, (_, target) in enumerate(links) if target == name]
    own = [(number, target) for number, (source, target) in enumerate(links) if source == name]
    causes = {send: draw.choice([START, START, TIMER, ACTION, *received]) for send in own}
    rows = []
    for event in range(ACTION + 1):
        usual = draw.randrange(6), draw.choice(["", "", "set", "cancel"])
        if event == START:
            usual = 0, draw.choice(["", "set"])
        row = []
        for _ in range(VALUES):
            change, timer = usual
            if draw.random() < 0.3:
                change, timer = draw.randrange(6), draw.choice(["", "set"])
            sends = tuple(send for send in own if causes[send] == event and draw.random() < 0.85)
            is_disabled = event == ACTION and draw.random() < 0.5
            row.append(() if is_disabled else (change, sends, timer))
        rows.append(tuple(row))
    return tuple(rows)


def shortest_runs(world, observe):
    """Return a shortest run to each result of `observe`, the shortest first."""
    paths = {world: ()}
    queue = [world]
    found = {}
    for state in queue:
        found.setdefault(observe(state), paths[state])
        for choice, later in state.steps() if len(paths) < STATES_MAX else ():
            if later not in paths and not choice.crashing:
                paths[later] = (*paths[state], choice)
                queue.append(later)
    return found


def draw_model(seed):
    """Return a scenario, an invariant that it violates late, and a counterexample."""
    draw = Random(seed)
    names = "abc"[: draw.choice((2, 3, 3))]
    links = [draw.sample(names, 2) for _ in MESSAGES]
    tables = {name: draw_table(draw, name, links) for name in names}
    crashes = int(draw.random() < 0.3)
    watched = draw.sample(names, draw.choice((1, 2)))

    def scenario():
        faults = Faults(crashes=crashes, restarts=crashes)
        return World.of(*(Part(name, tables[name]) for name in names), faults=faults)

    def observe(world):
        return tuple((world[name].x, world[name].fired > 0) for name in watched)

    runs = shortest_runs(scenario(), observe)
    forbidden = draw.choice(list(runs)[-2:])

    def holds(world):
        return observe(world) != forbidden

    return scenario, holds, runs[forbidden]


def judge(seeds):
    """Return the counts of the needs and the runs for `seeds`, and a line for each mistake."""
    counts = Counter()
    mistakes = []
    for seed in seeds:
        scenario, holds, schedule = draw_model(seed)
        if len(schedule) < STEPS_MIN:
            continue
        verdict = check(always(scenario)(holds), by=replay(schedule))
        explanation = run_of_verdict(verdict)["explanation"]
        oracle = Oracle(scenario(), schedule, holds)
        counts["runs"] += 1
        for need in explanation["needs"]:
            counts["needs"] += 1
            if objection := oracle.objection(need):
                counts["refuted"] += 1
                mistakes.append(f"seed {seed}: {need['text']}, in {schedule}, but {objection}")
        faults = [need for need in explanation["needs"] if need["kind"] == "fault"]
        if oracle.has_need([*faults, *explanation["other_faults"]]):
            counts["runs with a need"] += 1
            if not explanation["needs"]:
                counts["silent"] += 1
                mistakes.append(f"seed {seed}: no need is listed for {schedule}")
    return counts, mistakes


if __name__ == "__main__":
    totals, lines = judge(range(int(sys.argv[1]), int(sys.argv[2]) + 1))
    print(*lines, dict(totals), sep="\n")  # noqa: T201
