"""A pass names each limit of a fault that hides a bug, and the wider option finds that bug."""

from __future__ import annotations

import pytest

from happysim import (
    Faults,
    Node,
    Script,
    Timing,
    World,
    action,
    always,
    bfs,
    call,
    check,
    durable,
    eventually,
    message,
    on,
    quiescent,
    simulated,
    swarm,
)
from happysim.faults import (
    Crash,
    Degrade,
    Echo,
    FillDisk,
    LyingSync,
    Partition,
    Restore,
    TearWrites,
    at,
)
from happysim.networks import Link, Network, constant, duplicating, ordered, tcp, unordered
from happysim.objects import Read

PROMPT = Timing(latency=(0, 0.1), loses=False)


def passes_with(text, prop):
    """Assert that `prop` holds, and return whether a note that is not a warning has `text`."""
    verdict = check(prop, by=bfs())
    assert verdict.holds
    return any(text in note and not note.is_caveat for note in verdict.notes)


@message
class Level:
    value: int


class Sensor(Node):
    def on_start(self, host):
        host.send("gauge", Level(1))
        host.send("gauge", Level(2))


class Gauge(Node):
    """Takes each level for the latest."""

    value: int = 0

    @on(Level)
    def show(self, host, sender, level):
        self.value = level.value


def gauges(network=ordered, timing=None, **faults):
    nodes = Sensor("sensor"), Gauge("gauge")
    return World.of(*nodes, network=network(), timing=timing, faults=Faults(**faults))


def shows_the_last(world):
    return world["gauge"].value == 2


@pytest.mark.parametrize("fault", [{"partitions": 1}, {"cuts": 1}])
def test_a_partition_makes_no_hole_in_an_ordered_link(fault):
    assert not passes_with("delay", quiescent(gauges, **fault)(shows_the_last))
    assert check(quiescent(gauges, drops=1, **fault)(shows_the_last)).broken


def test_a_prompt_duplicate_hides_that_an_old_message_does_harm():
    assert passes_with("right after", quiescent(gauges, duplicates=1)(shows_the_last))
    assert not passes_with("duplicate", quiescent(gauges)(shows_the_last))
    timed = always(gauges, network=unordered, timing=PROMPT, duplicates=1)(lambda world: True)
    assert passes_with("within the latency", timed)


@pytest.mark.parametrize("network", [ordered, unordered])
def test_a_simulation_says_if_its_echo_does_nothing(network):
    by = simulated(until=2, faults=[at(0, Echo("sensor", "gauge"), lasting=1)])
    verdict = check(always(gauges, network=network)(lambda world: True), by=by)
    assert any("Echo" in note for note in verdict.notes) == (network is ordered)


class Neighbour(Node):
    """Greets the other forever. It takes a recent greeting to mean that it is heard as well."""

    silent: int = 0

    def on_start(self, host):
        host.set_timer("greet", seconds=1)

    @on.timer("greet")
    def greet(self, host):
        self.silent = min(5, self.silent + 1)
        host.send("b" if self.name == "a" else "a", Level(0))
        self.on_start(host)

    @on(Level)
    def hear(self, host, sender, level):
        self.silent = 0


def test_only_a_cut_breaks_a_node_that_takes_hearing_for_being_heard():
    def agree(**faults):
        world = World.of(*map(Neighbour, "ab"), timing=PROMPT, faults=Faults(**faults))
        return always(world)(lambda world: abs(world["a"].silent - world["b"].silent) < 4)

    assert passes_with("two-way", agree(partitions=1, heals=0))
    assert check(agree(cuts=1, mends=0), by=bfs()).broken


def test_a_partition_hides_that_a_client_never_retries():
    class Desk(Node):
        is_asked: bool = False

        @on(Read)
        def read(self, host, sender, request):
            self.is_asked = True
            host.respond(0)

    def client():
        yield call("a", Read())

    faults = Faults(partitions=1)
    world = World.of(*map(Desk, "ab"), Script("c", client), timing=PROMPT, faults=faults)
    prop = eventually(world)(lambda world: world["a"].is_asked)
    for by in (None, simulated(until=2, faults=[at(0, Partition(), lasting=1)])):
        verdict = check(prop, by=by, max_worlds=50, workers=1)
        assert not verdict.broken
        assert any("cuts a client script off" in note for note in verdict.notes)
    named = at(0, Partition(["c"], ["a", "b"]), lasting=1)
    assert check(prop, by=simulated(until=2, faults=[named])).broken


@pytest.mark.parametrize("crashable", [(), ("gauge",)])
def test_crashable_also_limits_the_pauses(crashable):
    prop = always(gauges, timing=PROMPT, pauses=1, crashable=crashable)(lambda world: True)
    assert passes_with("nodes pause", prop) == bool(crashable)


class Outbox(Node):
    is_pending: bool = durable(True)

    @action(when=lambda self: self.is_pending)
    def relay(self, host):
        host.send("gauge", Level(2))
        self.is_pending = False


def test_only_a_partial_send_loses_the_last_message_of_a_crashed_node():
    def outbox(partial_sends=0):
        faults = Faults(crashes=1, crashable=["outbox"], partial_sends=partial_sends)
        return World.of(Outbox("outbox"), Gauge("gauge"), faults=faults)

    prop = quiescent(outbox)(lambda world: world["outbox"].is_pending or shows_the_last(world))
    assert passes_with("stops no message", prop)
    assert check(prop.over(outbox, partial_sends=1), by=bfs()).broken


class Journal(Node):
    entries: list[int] = durable([])

    @action(when=lambda self: len(self.entries) < 3)
    def append(self, host):
        self.entries.append(10 * (len(self.entries) + 1))
        host.sync()
        host.send("gauge", Level(len(self.entries)))


def journals(**faults):
    budgets = Faults(crashes=1, crashable=("journal",), **faults)
    return World.of(Journal("journal"), Gauge("gauge"), faults=budgets)


def test_one_lie_hides_a_longer_loss():
    def lacks_one_at_most(world):
        return len(world["journal"].entries) >= world["gauge"].value - 1

    assert passes_with("at most 1 sync ", always(journals, lies=1)(lacks_one_at_most))
    assert check(always(journals, lies=2)(lacks_one_at_most)).broken
    assert check(always(journals, restores=1)(lacks_one_at_most)).broken


def test_rot_hides_a_zeroed_record():
    prop = always(journals, rots=1)(lambda world: 0 not in world["journal"].entries)
    assert passes_with("one other value", prop)


def test_a_misdirected_write_hides_a_hole_in_the_log():
    def has_no_hole(world):
        return all(world["journal"].entries)

    assert passes_with("only the last write", always(journals, misdirects=1)(has_no_hole))


def test_a_dict_is_never_torn():
    class Saver(Node):
        data: dict[str, int] = durable({})
        is_committed: bool = durable(False)

        @action(when=lambda self: not self.is_committed)
        def save(self, host):
            self.is_committed = bool(self.data)
            self.data = {"x": 1, "y": 1}

    world = World.of(Saver("s"), faults=Faults(crashes=1, tears=1), allows=["unused:tears"])
    prop = always(world)(lambda world: len(world["s"].data) == 2 or not world["s"].is_committed)
    assert passes_with("list elements", prop)


class OldFormat(Node):
    layout: int = durable(1)

    def on_start(self, host):
        assert self.layout == 1


class NewFormat(Node):
    layout: int = durable(1)

    def on_start(self, host):
        self.layout = 2


def test_only_a_rollback_breaks_a_new_format():
    def starts(*kinds):
        faults = Faults(crashes=2, upgrades=tuple(("n", kind) for kind in kinds))
        return always(World.of(OldFormat("n"), faults=faults))(lambda world: True)

    assert passes_with("rolled back", starts(NewFormat))
    verdict = check(starts(NewFormat, OldFormat))
    assert verdict.broken
    assert not any("rolled back" in note for note in verdict.notes)


class Rebooting(Node):
    boots: int = durable(0)

    def on_start(self, host):
        self.boots += 1
        host.send("recorder", Level(self.boots))


class Recorder(Node):
    levels: tuple[int, ...] = ()

    @on(Level)
    def record(self, host, sender, level):
        self.levels += (level.value,)


def levels_rise(network, **faults):
    world = World.of(Rebooting("a"), Recorder("recorder"), network=network, faults=Faults(**faults))
    return always(world)(lambda now: now["recorder"].levels != (2, 1))


def test_only_on_tcp_does_a_restarted_node_overtake_its_old_message():
    assert not passes_with("tcp()", levels_rise(ordered(), crashes=1))
    assert check(levels_rise(tcp(), crashes=1), by=bfs()).broken


def test_a_partition_ends_no_connection_without_a_reset():
    assert passes_with("resets=1", levels_rise(tcp(), partitions=1))
    assert not passes_with("resets=1", levels_rise(tcp(), partitions=1, resets=1))


RELIABLE = Link(constant(0.01))
LOSSY = Link(constant(0.01), loss=0.1)
ECHOING = Link(constant(0.01), duplicate=0.1)


def lacking_in(by, link=None, **faults):
    """Return the note on the declared `faults` that the simulation `by` lacks, or ""."""
    network = Network("lan", default=link) if link else unordered()
    world = World.of(Sensor("sensor"), Gauge("gauge"), network=network, faults=Faults(**faults))
    notes = check(always(world)(lambda now: True), by=by).doubts
    return "".join(note for note in notes if "the simulation has no" in note)


@pytest.mark.parametrize(
    ("budget", "link", "fault"),
    [
        ("drops", LOSSY, Degrade(LOSSY)),
        ("drops", LOSSY, Partition()),
        ("duplicates", ECHOING, Degrade(ECHOING)),
        ("duplicates", ECHOING, Echo("sensor", "gauge")),
    ],
)
def test_a_simulation_says_if_its_links_lack_a_declared_fault(budget, link, fault):
    declared = {budget: 1}
    assert budget in lacking_in(simulated(until=2), **declared)
    assert budget in lacking_in(simulated(until=2), RELIABLE, **declared)
    assert not lacking_in(simulated(until=2), link, **declared)
    assert not lacking_in(simulated(until=2, faults=[at(0, fault, lasting=1)]), **declared)
    assert not lacking_in(swarm(runs=2), **declared)


def test_only_a_fault_that_can_drop_or_duplicate_counts():
    slowed = simulated(until=2, faults=[at(0, Degrade(RELIABLE), lasting=1)])
    lacking = lacking_in(slowed, drops=1, duplicates=1)
    assert "no drops" in lacking
    assert "no duplicates" in lacking
    for world, by in [(gauges(duplicates=1), swarm(runs=2)), (gauges(duplicating), slowed)]:
        assert "has no duplicates" in " ".join(check(always(world)(lambda now: True), by=by).notes)


def test_a_swarm_may_draw_its_losses_as_arguments():
    def lossy(loss=0.0):
        network = Network("lan", default=Link(constant(0.01), loss=loss))
        return World.of(Sensor("sensor"), Gauge("gauge"), network=network, faults=Faults(drops=1))

    by = swarm(runs=4, loss_max=0, menu=[], arguments={"loss": [0.0, 0.5]})
    assert "has no drops" not in " ".join(check(always(lossy)(lambda now: True), by=by).notes)


@pytest.mark.parametrize(
    ("budget", "fault"), [("tears", TearWrites()), ("lies", LyingSync()), ("fills", FillDisk())]
)
def test_a_simulation_says_if_its_disks_lack_a_declared_fault(budget, fault):
    world = World.of(Recorder("recorder"), faults=Faults(crashes=1, **{budget: 1}))

    def says_so(*plans):
        verdict = check(always(world)(lambda now: True), by=simulated(until=2, faults=plans))
        return any(f"has no {budget}" in note for note in verdict.notes)

    assert says_so()
    assert not says_so(at(0, fault, lasting=1))


def test_a_swarm_names_a_declared_fault_that_its_menu_lacks():
    world = World.of(Recorder("recorder"), faults=Faults(crashes=1, restores=1))
    prop = always(world)(lambda now: True)

    def says_so(**options):
        notes = check(prop, by=swarm(seed=1, runs=2, **options)).notes
        return any("has no restores" in note for note in notes)

    assert says_so()
    assert not says_so(menu=[("restores", Restore())])


@pytest.mark.parametrize(("crashes", "is_noted"), [(1, True), (2, False)])
def test_a_budget_that_exceeds_the_restarts_is_named(crashes, is_noted):
    class Marker(Node):
        is_marked: bool = durable(False)

        @action
        def mark(self, host):
            self.is_marked = True

    def alone():
        return World.of(Marker("n"), faults=Faults(crashes=crashes, restores=2))

    text = "of restores=2 can happen, because restarts="
    verdict = check(always(alone)(lambda world: True), by=bfs())
    assert verdict.holds != is_noted
    assert (text in str(verdict)) == is_noted


@pytest.mark.parametrize(("budget", "fault"), [("crashes", Crash()), ("partitions", Partition())])
def test_a_simulation_without_a_declared_fault_passes_only_with_a_waiver(budget, fault):
    def doubts(*plans, allows=()):
        nodes = Sensor("sensor"), Gauge("gauge")
        world = World.of(*nodes, faults=Faults(**{budget: 1}), allows=allows)
        return check(always(world)(lambda now: True), by=simulated(until=2, faults=plans)).doubts

    assert [note.waiver for note in doubts()] == [f"unused:{budget}"]
    assert not doubts(allows=[f"unused:{budget}"])
    assert not doubts(at(0, fault, lasting=1))


@pytest.mark.parametrize(("link", "budget"), [(LOSSY, "drops"), (ECHOING, "duplicates")])
def test_a_search_proves_nothing_about_the_rate_of_a_link_without_its_budget(link, budget):
    def verdict(**faults):
        nodes = Sensor("sensor"), Gauge("gauge")
        world = World.of(*nodes, network=Network("lan", default=link), faults=Faults(**faults))
        return check(quiescent(world)(lambda now: now["gauge"].value < 3), by=bfs())

    assert [note.waiver for note in verdict().doubts] == ["unused:link-rates"]
    assert verdict(**{budget: 1}).holds
