"""replay_in_time: a schedule whose choices have times, made to happen at those times.

A simulation draws when things happen; here the schedule says it. A message waits on its route until
the schedule lets it arrive, a timer rings when the schedule says so, and so with requests, actions,
faults and what a handler draws. Links, seeds and policies have no say. A schedule must be possible:

1. It comes in order of time.
2. Each choice is one that its world has, as in a search; and in time, where a node that stands
   still or is busy takes nothing, and what a cut or a clog is across does not arrive.
3. A timer rings no earlier than it was set for by its node's clock. None that is set is overdue
   before the end. A client is as patient as it says.

How long a message may travel is nobody's business here: `realise` finds times within bounds.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from happysim.content.prng import Random
from happysim.errors import ScheduleError
from happysim.model.choice import OF_MESSAGES, Choice, Kind
from happysim.sim.replay.scripted_client import ScriptedClient
from happysim.sim.replay.scripted_cluster import ScriptedCluster
from happysim.sim.replay.scripted_node import Impossible, ScriptedNode
from happysim.sim.replay.scripted_route import Letter, ScriptedRoute
from happysim.sim.replay.scripted_steps import NODE_STEPS, check_free
from happysim.sim.runtime.clock import Clock
from happysim.sim.runtime.cluster import Process
from happysim.sim.runtime.disk import Disk
from happysim.sim.runtime.event_queue import seconds_text
from happysim.sim.simulation import Simulation
from happysim.sim.single_run import start_of
from happysim.sim.timed_text import Seconds, Span, clocks_of, pairs_of, span_of
from happysim.spec.property import Property, Sort
from happysim.spec.scenario import Scenario, scenario_of
from happysim.worlds.program_forms import in_form
from happysim.worlds.world import World

# How many choices an error lists.
_LISTED_MAX = 20
_OF_LINKS = frozenset(
    {Kind.PARTITION, Kind.HEAL, Kind.CUT, Kind.MEND, Kind.CLOG, Kind.RELEASE, Kind.LINK}
)


def replay_in_time(
    scenario: Scenario | World | Callable[..., Any],
    schedule: Iterable[Choice],
    *properties: Property,
    rates: Mapping[str, Seconds] | None = None,
    offsets: Mapping[str, Seconds] | None = None,
    timers: Mapping[str, tuple[Seconds, Seconds | None]] | None = None,
    complete: bool = True,
) -> Simulation:
    """Let each choice of a schedule happen at its time, `Choice.at`; returns the run.

    Such schedules are those of `Simulation(trace=True)` and of `realise`, and a timed trace holds
    one. A recorded run happens again: the same fields, timers, histories and schedule. The run ends
    where a property is broken, which `broken` names, or with the schedule; `eventually` is judged
    then. `Simulation.schedule` leaves out what was lost: for all it says, that may still arrive, so
    a run that came to rest by a loss is not `quiescent` here. The schedule of a verdict has it.

    Of a scenario with several worlds the first is taken: give a World for another.

    `rates` are the seconds that clocks of nodes gain a second, `offsets` what they show at the
    beginning, in seconds; a schedule may say that, too. `timers` say by name how long timers run,
    (least, most) in seconds, whatever their handlers say. A schedule that is not `complete`, as of
    a trace, may lack deliveries that change nothing. They set timers anew, so none is overdue then.

    Raises `ScheduleError` for a choice without a time, or one that cannot happen then: which, why
    not, and what could have. Raises `ScenarioError` for names and numbers that make no sense.
    """
    world = in_form(start_of(scenario_of(scenario), 0)[1])
    spans = {name: span_of(name, each) for name, each in (timers or {}).items()}
    choices = tuple(schedule)
    clocks = clocks_of(world, choices, rates or {}, offsets or {})
    return ScriptedSimulation(world, choices, properties, clocks, spans, complete).follow()


class ScriptedSimulation(Simulation):
    """A run in which what happens, and when, is said by a schedule."""

    _cluster_class = ScriptedCluster
    cluster: ScriptedCluster

    def __init__(
        self,
        world: World,
        schedule: Sequence[Choice],
        properties: Sequence[Property],
        clocks: Mapping[str, Clock],
        spans: Mapping[str, Span],
        complete: bool,
    ) -> None:
        self._script, self._spans, self._clocks = schedule, spans, clocks
        self._properties, self._complete = properties, complete
        super().__init__(world, properties=properties, trace=True)

    def _prepare(self, disks: Any, faults: Any) -> None:
        """A disk for every node: the schedule says what befalls it."""
        for live in self.nodes:
            assert isinstance(live, ScriptedNode)
            live.mount(Disk(), Random(0))
            live.timers.clock = self._clocks.get(live.name)
            live.timers.spans, live.timers.may_be_late = self._spans, not self._complete

    # -- running it ------------------------------------------------------------------------------

    def follow(self) -> ScriptedSimulation:
        """Let every choice happen, up to the first violation, and judge the end."""
        for number, wanted in enumerate(self._script, 1):
            if self.broken is not None:
                break
            self._happen(number, wanted)
        return self.finish()

    def finish(self) -> ScriptedSimulation:
        """Judge what is judged at the end of a run; also what must have come true by then."""
        super().finish()
        for prop in self._properties:
            if prop.sort is Sort.EVENTUALLY and self.broken is None:
                said = prop.judge(self.world)  # type: ignore[arg-type]
                self.broken = None if said is None else (prop, said)
        return self

    def _happen(self, number: int, wanted: Choice) -> None:
        if wanted.at is None:
            raise ScheduleError(
                f"choice {number}, {wanted}, has no time: give it one, as replace(choice, at=...) "
                "in nanoseconds, or let `realise` find times for the whole schedule"
            )
        where = f"choice {number} at {seconds_text(wanted.at)} s, {wanted}"
        if wanted.at < self.now:
            raise ScheduleError(f"{where}: it is {self.seconds} s already; time only goes on")
        self.agenda.run_until(wanted.at)
        try:
            self._check_due(wanted.at)
            if wanted.crashing:
                self._do_and_crash(wanted)
            else:
                self._do(wanted)
        except Impossible as error:
            raise ScheduleError(f"{where}, cannot happen: {error}{self._possible()}") from None
        self._note_end()
        made = self.recorder.last() if self.recorder is not None else None
        if made is not None and made.reading and not wanted.reading:
            made = replace(made, reading="")
        if made != wanted:
            raise ScheduleError(f"{where}, went otherwise: {made}")

    def _check_due(self, now: int) -> None:
        for live in self.processes.values():
            assert isinstance(live, ScriptedNode | ScriptedClient)
            due = live.overdue(now)
            if due:
                raise Impossible(due)

    def _possible(self) -> str:
        """What could have happened instead, as text."""
        found = list(self.cluster.choices())
        lines = [f"\n    {choice}" for choice in found[:_LISTED_MAX]] or ["\n    (nothing)"]
        more = len(found) - _LISTED_MAX
        lines += [f"\n    and {more} more"] if more > 0 else []
        return "\n  possible were:" + "".join(lines)

    # -- one choice ------------------------------------------------------------------------------

    def _do_and_crash(self, wanted: Choice) -> None:
        live = self._process(wanted.node)
        if not isinstance(live, ScriptedNode):
            raise Impossible(f"{wanted.node} is a client script")
        self.watch(live, partial(self.crash_at, crashing=wanted.crashing))
        try:
            self._do(wanted)
        finally:
            self.watch(live, None)

    def _do(self, wanted: Choice) -> None:
        kind = wanted.kind
        if kind in OF_MESSAGES:
            self._pass_on(wanted)
        elif kind in _OF_LINKS:
            self._befall_links(wanted)
        elif kind is Kind.INVOKE:
            client = self._process(wanted.node)
            asked = client.request_text if isinstance(client, ScriptedClient) else ""
            if not isinstance(client, ScriptedClient) or asked != wanted.what:
                raise Impossible(f"{wanted.node} asks for {asked or 'nothing'} now")
            client.ask()
        elif kind is Kind.FIRE and isinstance(self.processes.get(wanted.node), ScriptedClient):
            client = self._process(wanted.node)
            assert isinstance(client, ScriptedClient)
            client.fire(wanted.what)
        else:
            live = self._process(wanted.node)
            if not isinstance(live, ScriptedNode):
                raise Impossible(f"{wanted.node} is a client script")
            live.host.expect(wanted.choosing, wanted.reading)
            NODE_STEPS[kind](self, live, wanted.what)

    def _process(self, name: str) -> Process:
        if name not in self.processes:
            raise Impossible(
                f"there is no {name!r} in this world; it has {', '.join(self.processes)}"
            )
        return self.processes[name]

    def _pass_on(self, wanted: Choice) -> None:
        """A message arrives, is lost, or is copied."""
        live = self._process(wanted.node)
        self._process(wanted.source)
        route = self.route(wanted.source, wanted.node)
        assert isinstance(route, ScriptedRoute)
        letter = route.find(wanted.what)
        if letter is None and wanted.kind is Kind.DROP and not route.ordered:
            # It did nothing when it came, and so without time it still is on its way.
            letter = route.arrived.get(wanted.what)
        if letter is None:
            raise Impossible(f"no such message is on its way from {wanted.source} to {wanted.node}")
        if route.ordered and letter is not route.letters[0]:
            raise Impossible(f"before it comes {route.letters[0].text}")
        if wanted.kind is not Kind.DELIVER:
            change = route.drop if wanted.kind is Kind.DROP else route.copy
            change(letter)
            assert self.recorder is not None
            self.recorder.lost_or_copied(wanted.kind, route, letter.message, letter.operation)
            return
        self._deliver(wanted, live, route, letter)

    def _deliver(self, wanted: Choice, live: Process, route: ScriptedRoute, letter: Letter) -> None:
        if letter.lost or letter.held:
            raise Impossible("it is lost" if letter.lost else "a clog holds it back")
        if self.cluster.are_apart(wanted.source, wanted.node):
            raise Impossible("a partition holds it back")
        if isinstance(live, ScriptedNode):
            check_free(live)
            live.host.expect(wanted.choosing, wanted.reading)
        route.hand_over(letter)

    def _befall_links(self, wanted: Choice) -> None:
        kind, what, cluster = wanted.kind, wanted.what, self.cluster
        source, _, target = what.partition(" -> ")
        if kind is Kind.PARTITION:
            cluster.sides = tuple(frozenset(side.split(" ")) for side in what.split(" | "))
            cluster.cuts.append(what)
            self.note(kind, what)
        elif kind is Kind.HEAL:
            cluster.sides, cluster.cuts = (), []
            self.note(kind, "")
        elif kind in (Kind.CUT, Kind.MEND):
            nodes = [live.name for live in self.nodes]
            pairs = pairs_of(what, nodes, [name for name in self.processes if name not in nodes])
            if kind is Kind.MEND and what not in cluster.cuts:
                raise Impossible(f"cut are {self.cuts_text() or 'no links'}")
            (self.cut if kind is Kind.CUT else self.mend)(pairs, what)
        elif kind is Kind.LINK:
            # How a link behaves shows in when messages arrive, and the schedule says that.
            self.note(kind, what)
        else:
            self._process(source)
            self._process(target)
            if kind is Kind.RELEASE and not self.route(source, target).clogs:
                raise Impossible("nothing is held back there")
            (self.clog if kind is Kind.CLOG else self.release)(source, target)
