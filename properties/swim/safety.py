"""SWIM over small scenarios, each searched up to a depth.

Accuracy and completeness are checked by running synchronous rounds from each state.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from happysim import (
    Choice,
    Crash,
    Faults,
    Kind,
    Network,
    Node,
    Partition,
    Script,
    World,
    always,
    bfs,
    bounded,
    call,
    datacenter_network,
    duplicating,
    eventually,
    randomly,
    reachable,
    simulated,
    step_always,
    together,
    unlimited,
)
from happysim.model.network import Delivery
from happysim.protocols.swim import (
    Ack,
    Claim,
    Leave,
    MembershipProtocol,
    Status,
    Update,
)
from happysim.suites.protocols.swim import invariants
from happysim.suites.protocols.swim.invariants import active, members_of, wrong_views
from properties.support.sizes import sized, slow
from properties.support.worlds import after_first

# -- groups of members ----------------------------------------------------------------------------


def group(
    size: int,
    kind: type[MembershipProtocol] = MembershipProtocol,
    *scripts: Script,
    faults: Faults | None = None,
    network: Delivery | None = None,
) -> World:
    """Return a world of members m1, m2, ... with short suspicion timeouts, and `scripts`."""
    members = [
        kind(f"m{number}", delegates=1, suspicion_factor=1, gossip_factor=2, updates_max=2)
        for number in range(1, size + 1)
    ]
    return World.of(*members, *scripts, faults=faults, network=network)


def leaver(name: str) -> Iterator[object]:
    yield call(name, Leave())


def probes(*highest: int) -> Callable[[World], bool]:
    """Return a state constraint: m1 makes at most `highest[0]` probes, m2 `highest[1]`, etc."""
    return lambda world: all(
        member.sequence <= most for member, most in zip(members_of(world), highest, strict=True)
    )


# -- synchronous rounds, in which every message arrives within its period --------------------------


def rounds(world: World, count: int, cut: frozenset[tuple[str, str]] = frozenset()) -> World:
    """Return the state after all members have run `count` protocol periods in lockstep.

    Messages on the (source, target) links of `cut` are dropped, or delayed if the fault budget has
    no drops left.
    """
    for _ in range(count):
        for member in active(world):
            world = fire(world, member.name, "period")
        world = deliver_all(world, cut)
        for member in active(world):
            world = fire(world, member.name, "probe")
        world = deliver_all(world, cut)
    return world


def fire(world: World, name: str, timer: str) -> World:
    """Fire `timer` of the member `name` if it is set, taking the first of any random choices."""
    wanted = (Kind.FIRE, name, timer)
    return after_first(world, lambda c: (c.kind, c.node, c.what) == wanted) or world


def deliver_all(world: World, cut: frozenset[tuple[str, str]]) -> World:
    """Return the state after every message is delivered, or dropped if its link is in `cut`."""
    drop, deliver = Kind.DROP, Kind.DELIVER

    def is_due(choice: Choice) -> bool:
        return choice.kind is (drop if (choice.source, choice.node) in cut else deliver)

    while after := after_first(world, is_due):
        world = after
    return world


def both_ways(ones: tuple[str, ...], others: tuple[str, ...]) -> frozenset[tuple[str, str]]:
    pairs = [(one, other) for one in ones for other in others]
    return frozenset(pairs + [(other, one) for one, other in pairs])


# -- scenarios ------------------------------------------------------------------------------------


@slow
@bounded(by=bfs(), within=probes(4, 0, 0), max_depth=sized(9, 11))
def one_prober(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m1 probes m2 and m3, which respond late or never, and may be suspected and declared dead."""
    return group(3, kind, network=duplicating())


@bounded(by=bfs(), within=probes(4, 0, 0), max_depth=sized(8, 9))
def one_prober_and_a_crash(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """As `one_prober`, and m2 may crash, lose unsynced writes, and restart."""
    faults = Faults(crashes=1, crashable=("m2",), unsynced_loss=True)
    return group(3, kind, faults=faults, network=duplicating())


@slow
@bounded(by=bfs(), within=probes(4, 0, 0), max_depth=sized(8, 9))
def a_member_leaves(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m2 is asked to leave."""
    return group(3, kind, Script("c", leaver, "m2"), network=duplicating())


@bounded(by=bfs(), max_depth=3)
def one_has_left(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m2 has left, and the gossip about it has ended. m1 may restart, even with a wiped disk."""
    faults = Faults(crashes=1, crashable=("m1",), wipes=1)
    world = group(3, kind, Script("c", leaver, "m2"), faults=faults)
    return rounds(world.follow("invoke c", "deliver c"), 8)


@slow
@bounded(by=bfs(), max_depth=3)
def back_from_the_dead(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m1 has just declared m2 dead, without any message getting through."""
    world = group(3, kind)
    while not world["m1"].dead_members:
        world = rounds(world, 1, both_ways(("m1", "m3"), ("m2",)))
    return world


@bounded(by=bfs(), max_depth=3)
def first_steps(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """The first two steps of three members, which may include a crash and a lost message."""
    return group(3, kind, faults=Faults(crashes=1, drops=1))


@bounded(by=bfs(), max_depth=2)
def four_members(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """Four members, at most one step from the start.

    Drops are unlimited, so that a property can continue from each state with some links cut.
    """
    return group(4, kind, faults=Faults(drops=unlimited))


RANDOM_FAULTS = simulated(
    seed=1,
    runs=sized(3, 6),
    until=60,
    faults=[randomly(Crash(down_max=2), every=20), randomly(Partition(), every=30, lasting=30)],
    calm=60,
    core="all",
)


@slow
@bounded(by=RANDOM_FAULTS, unknown_passes=True)
def simulated_run(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """Five members in virtual time, with crashes and partitions and then a fault-free period."""
    network = Network(default=datacenter_network())
    for number in range(1, 6):
        kind(f"m{number}", network=network)
    return World.of(network=network)


@bounded(by=bfs(), max_depth=2)
def the_first_comes_back(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m1, the others' seed, restarts long after it has left. It has no seeds of its own."""
    seeds: dict[str, tuple[str, ...]] = {"m1": (), "m2": ("m1",), "m3": ("m1",)}
    members = [kind(name, known, delegates=1) for name, known in seeds.items()]
    faults = Faults(crashes=1, drops=unlimited, crashable=("m1",))
    world = rounds(World.of(*members, Script("c", leaver, "m1"), faults=faults), 8)
    unheard = frozenset({("m2", "m1"), ("m3", "m1")})
    left = rounds(world.follow("invoke c", "deliver c"), 8, unheard)
    return left.follow("crash m1", "restart m1")


class Silent(Node):
    """A node without any protocol."""


@slow
@bounded(by=bfs(), max_depth=3)
def hosts_are_watched(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m1 monitors the non-members n1 and n2. One may crash, and one message may be lost."""
    nodes = [Silent("n1"), Silent("n2")]
    faults = Faults(crashes=1, drops=1, crashable=("n1", "n2"))
    return World.of(*nodes, kind("m1", nodes=nodes, suspicion_factor=1), faults=faults)


def strangers(kind: type[MembershipProtocol], *seeds: tuple[str, ...]) -> World:
    """Return a state in which members m1, m2, ... have formed a group. All of them may crash.

    `seeds` has, for each member, the names of those that it contacts to join.
    """
    members = [kind(f"m{number}", known, delegates=1) for number, known in enumerate(seeds, 1)]
    return rounds(World.of(*members, faults=Faults(crashes=len(seeds), drops=unlimited)), 8)


def restarted(world: World, *names: str) -> World:
    """Restart the members `names` after an outage in which all messages in flight were lost."""
    world = world.follow(*(f"crash {name}" for name in names if world[name].is_up))
    while lost := [choice for choice in world.choices() if choice.kind is Kind.DROP]:
        world = world.step(lost[0])
    return world.follow(*(f"restart {name}" for name in names))


@slow
@bounded(by=bfs(), max_depth=1)
def the_first_was_away(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """While their seed m1 was down, m2 and m3 restarted, one after the other.

    By then the gossip about its death had ended.
    """
    unheard = frozenset({("m2", "m1"), ("m3", "m1")})
    world = rounds(strangers(kind, (), ("m1",), ("m1",)).follow("crash m1"), 20, unheard)
    for name in ("m2", "m3"):
        world = rounds(restarted(world, name), 8, unheard)
    return restarted(world, "m1")


@slow
@bounded(by=bfs(), max_depth=sized(1, 2))
def the_seed_is_gone(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m3 joined through m2, which is down permanently. m1 and m3 restarted at the same time."""
    return restarted(strangers(kind, (), ("m1",), ("m2",)).follow("crash m2"), "m1", "m3")


@slow
@bounded(by=bfs(), max_depth=2)
def a_start_while_cut_off(kind: type[MembershipProtocol] = MembershipProtocol) -> World:
    """m3 and m4 started while partitioned from m1, and found only each other."""
    seeds: tuple[tuple[str, ...], ...] = ((), ("m1",), ("m1",), ("m1", "m3"))
    members = [kind(f"m{number}", known, delegates=1) for number, known in enumerate(seeds, 1)]
    world = World.of(*members, faults=Faults(drops=unlimited))
    return rounds(world, 8, both_ways(("m1", "m2"), ("m3", "m4")))


@slow
@bounded(by=bfs(), max_depth=sized(1, 2))
def four_at_the_start() -> World:
    """Four members, near their initial state: `four_members`, shallower for `make test`.

    The buggy variants keep the full bound.
    """
    return four_members()


@slow
@bounded(by=bfs(), max_depth=sized(2, 3))
def soon_after_a_leave() -> World:
    """The first steps after m2 has left the group: `one_has_left`, shallower for `make test`.

    The buggy variants keep the full bound.
    """
    return one_has_left()


# -- invariants -----------------------------------------------------------------------------------

incarnation_ownership = always(one_prober)(invariants.incarnation_ownership)
self_knowledge = always(one_prober)(invariants.self_knowledge)
suspicion_timers = always(one_prober)(invariants.suspicion_timers)
indirect_probes = always(one_prober)(invariants.indirect_probes)
authentic_acks = always(one_prober)(invariants.authentic_acks)
monotonic_incarnations = step_always(one_prober)(invariants.monotonic_incarnations)
monotonic_claims = step_always(one_prober)(invariants.monotonic_claims)
suspicion_before_death = step_always(one_prober)(invariants.suspicion_before_death)
probe_before_suspicion = step_always(one_prober)(invariants.probe_before_suspicion)
delegation = step_always(one_prober)(invariants.delegation)
round_robin = step_always(one_prober)(invariants.round_robin)
dissemination = step_always(one_prober)(invariants.dissemination)

safety = together(one_prober_and_a_crash, incarnation_ownership, self_knowledge, suspicion_timers)
every_step = together(
    one_prober_and_a_crash, monotonic_incarnations, monotonic_claims, round_robin, dissemination
)
safety_where_one_leaves = safety.over(a_member_leaves)
every_step_where_one_leaves = every_step.over(a_member_leaves)
safety_after_a_false_death = safety.over(back_from_the_dead)
every_step_after_a_false_death = every_step.over(back_from_the_dead)


def text_of(update: Update) -> str:
    return f"Update('{update.member}', {update.incarnation}, Status.{update.status.name})"


@always(back_from_the_dead)
def a_suspicion_heard_of_is_refuted(world: World) -> bool | str:
    """A live member that hears that it is suspected or dead refutes that."""
    for member in active(world):
        said = [
            update
            for sent in world.in_flight_to(member.name)
            for update in getattr(sent.message, "updates", ())
            if update.member == member.name and update.status is not Status.ALIVE
        ]
        for choice in world.choices() if said else ():
            heard = [update for update in said if text_of(update) in str(choice)]
            if heard and choice.kind is Kind.DELIVER and choice.node == member.name:
                answer = world.step(choice)[member.name].claims[member.name]
                if answer < max(update.claim for update in heard):
                    return f"{member.name} heard {text_of(heard[0])}, and claims {answer}"
    return True


# -- in synchronous rounds ------------------------------------------------------------------------


@slow
@always(first_steps)
def completeness(world: World) -> bool | str:
    """Completeness: soon after faults stop, every member knows which members are alive."""
    return wrong_views(rounds(world, 12)) or True


@always(four_at_the_start)
def accuracy(world: World) -> bool | str:
    """Accuracy: if no ack is late, no member is suspected or has to refute."""
    for _ in range(8):
        world = rounds(world, 1)
        if said := wrong_views(world):
            return said
    return all(member.incarnation == 0 for member in members_of(world))


@always(four_at_the_start)
def a_cut_link_causes_no_suspicion(world: World) -> bool | str:
    """If m1 and m2 cannot reach each other but both reach the rest, no member is suspected."""
    return wrong_views(rounds(world, 12, both_ways(("m1",), ("m2",)))) or True


@always(four_at_the_start)
def after_a_partition_all_are_back(world: World) -> bool | str:
    """Each side declares the other dead, and all are listed as alive once the partition heals."""
    apart = rounds(world, 10, both_ways(("m1", "m2"), ("m3", "m4")))
    if apart["m1"].dead_members != ("m3", "m4"):
        return f"m1 has not missed the other side: {wrong_views(apart)}"
    return wrong_views(rounds(apart, 6)) or True


@always(four_at_the_start)
def a_late_member_catches_up(world: World) -> bool | str:
    """A member that was isolated learns of another's return after the gossip about it has ended."""
    alone = both_ways(("m1",), ("m2", "m3", "m4")) | both_ways(("m2",), ("m1", "m3", "m4"))
    one_back = rounds(rounds(world, 10, alone), 10, both_ways(("m2",), ("m1", "m3", "m4")))
    return wrong_views(rounds(one_back, 8)) or True


@always(soon_after_a_leave)
def a_returning_member_learns_of_a_leave(world: World) -> bool | str:
    """A returning member learns from the others that a member has left."""
    later = rounds(world, 12)
    takes = {member.name: member.claims["m2"].status for member in active(later)}
    return set(takes.values()) == {Status.LEFT} or f"m2 has left, and is taken to be {takes}"


@always(hosts_are_watched)
def a_watcher_knows_the_live_nodes(world: World) -> bool | str:
    """A monitor knows which nodes are up, even after declaring one dead in a partition or crash."""
    apart = both_ways(("m1",), ("n1",))
    for later in (rounds(world, 12), rounds(rounds(world, 12, apart), 12)):
        alive = tuple(node.name for node in later.nodes() if node.is_up)
        if set(later["m1"].alive_members) != set(alive):
            return f"m1 takes {later['m1'].alive_members} to be alive; {alive} are up"
    return True


@eventually(simulated_run)
def a_majority_agrees_on_the_members(world: World) -> bool | str:
    """A majority are up, and list exactly each other as alive."""
    views = {member.name: member.alive_members for member in active(world)}
    for view in views.values():
        if 2 * len(view) > len(members_of(world)) and all(views.get(n) == view for n in view):
            return True
    return str(views)


@always(the_first_was_away)
def live_members_find_the_group(world: World) -> bool | str:
    """After restarts and partitions, all live members list each other."""
    later = rounds(world, 20)
    names = tuple(member.name for member in active(later))
    known = {member.name: member.alive_members for member in active(later)}
    return set(known.values()) == {names} or str(known)


the_group_is_found_where_the_seed_is_gone = live_members_find_the_group.over(the_seed_is_gone)
the_group_is_found_after_a_start_apart = live_members_find_the_group.over(a_start_while_cut_off)


@slow
@always(the_first_comes_back)
def a_departed_member_can_rejoin(world: World) -> bool | str:
    """A member that left and restarted finds the group again, although it has no seeds."""
    known = {member.name: member.alive_members for member in active(rounds(world, 8))}
    return set(known.values()) == {("m1", "m2", "m3")} or str(known)


# -- witnesses: a group without suspicions would satisfy most of the above ----------------------


@reachable(one_prober)
def a_member_is_declared_dead(world: World) -> bool:
    return world["m1"].dead_members != ()


@reachable(one_prober)
def a_suspicion_is_refuted(world: World) -> bool:
    """m2 hears that it is suspected, and m1 considers it alive again."""
    return world["m1"].claims["m2"] == Claim(1, Status.ALIVE)


@reachable(back_from_the_dead)
def a_dead_member_comes_back(world: World) -> bool:
    """m1 declared m2 dead, and now every member knows that it is alive."""
    claim = world["m1"].claims["m2"]
    told = any(
        Update("m2", 0, Status.DEAD) in getattr(sent.message, "updates", ())
        for sent in world.in_flight
    )
    return told and claim == Claim(1, Status.ALIVE)


@reachable(one_prober)
def a_delegate_saves_the_target(world: World) -> bool:
    """An indirect probe succeeds: the prober m1 gets the target's ack only as relayed by m3."""
    passed = any(
        isinstance(sent.message, Ack) and (sent.source, sent.target) == ("m3", "m1")
        for sent in world.in_flight
    )
    direct = any(
        isinstance(sent.message, Ack) and sent.source == "m2" and sent.target == "m1"
        for sent in world.in_flight
    )
    return passed and not direct and world["m1"].probe is None


@reachable(one_prober_and_a_crash)
def a_member_is_known_by_its_next_life(world: World) -> bool:
    return world["m1"].claims["m2"] == Claim(1, Status.ALIVE) and world["m2"].incarnation == 1


@reachable(a_member_leaves)
def a_leave_is_known_to_all(world: World) -> bool:
    return all(world[name].claims["m2"].status is Status.LEFT for name in ("m1", "m2", "m3"))
