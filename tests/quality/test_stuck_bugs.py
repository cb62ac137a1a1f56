"""Each bug of `stuck_bugs` has a schedule after which only the correct class recovers."""

from __future__ import annotations

import re

import pytest

from benchmarks.bugs.find import is_held_out
from benchmarks.planted.prefixed_bugs import digest
from benchmarks.planted.stuck_bugs import BUGS, CORRECT
from happysim import Property, Simulation, World
from happysim.faults import Partition
from properties.support.sizes import sized

# The longest timeout of any model is 4 seconds.
STUCK_SECONDS = sized(20, 120)
RECOVERY_SECONDS = 60
SEEDS = range(sized(1, 3))


def elect(leader: str, voter: str) -> str:
    there, back = f"{leader}>{voter}", f"{voter}>{leader}"
    return f"fire {leader} election; {there} Poll; {back} Polled; {there} RequestVote; {back} Vote"


def replicate(leader: str, follower: str, what: str = "") -> str:
    return f"{leader}>{follower} Append({what}; {follower}>{leader} Appended"


# `a>b M` is short for `deliver a -> b M`. The correct variant skips the steps that end in `!`.
SCHEDULES = {
    "raft.snapshot_keeps_conflict": f"""
        {elect("n1", "n2")}; act n1 write
        {elect("n2", "n3")}; {replicate("n2", "n3")}; act n2 write; {replicate("n2", "n3")}
        drop n2 -> n1 Append(term=2, index=0, index_term=0, entries=((2, ('n1', 'n2', 'n3')),)
        drop n2 -> n1 Append""",
    "raft.removed_leader_cannot_campaign": f"""
        {elect("n2", "n3")}; {replicate("n2", "n3")}; act n2 resize; {replicate("n2", "n3")}
        act n2 resize; drop n2 -> n3 Append; crash n2; restart n2""",
    "raft.new_server_does_not_vote": f"""
        {elect("n1", "n2")}; {replicate("n1", "n2")}; act n1 resize; n1>n2 Append
        drop n1 -> n4 Append; crash n1""",
    "raft.priority_never_decays": """
        partition n3
        fire n3 election; fire n3 election; fire n3 election; fire n3 election; heal""",
    "leases.leader_is_not_live": f"""
        {elect("n1", "n2")}; {replicate("n1", "n2")}; cut n1 -> liveness""",
    "ibft.locks_on_two_blocks": """
        v1>v3 Proposal; v1>v4 Proposal; v3>v1 Prepare; v4>v1 Prepare
        fire v2 round; fire v3 round; fire v4 round; v3>v2 RoundChange; v4>v2 RoundChange
        v2>v3 Proposal; v2>v4 Proposal; v3>v2 Prepare(round=1; v4>v2 Prepare(round=1
        fire v3 round; crash v4""",
    "vr.client_trusts_any_pong": """
        fire r3 view; fire client ping; client>r3 Ping!; r3>client Pong!
        drop r3 -> r1 ViewChange; drop r3 -> r2 ViewChange; crash r3""",
    "zookeeper.orphan_lock_node": "fire w1 work; w1>zk Request; drop zk -> w1 Response",
    "kafka.isr_change_never_sent": """
        fire b1 lag 'b2'; crash b3; restart b3; b3>controller Register(boot=2
        controller>b1 LeaderAndIsr; controller>b3 Registered; fire b3 tick; b3>b1 Fetch!""",
    "quic.credit_not_retransmitted": """
        server>client Packet(number=1; server>client Packet(number=2; server>client Packet(number=3
        act client read; act client read; act client read; drop client -> server Packet""",
    "foolscap.rejects_duplicates": "c1>server; crash c1; c1>server HalfOpen; restart c1",
}


def after_schedule(prop: Property, name: str) -> World:
    (world,) = prop.scenario.given_worlds.values()
    steps = [step.strip() for step in re.split(r"[;\n]", SCHEDULES[name].strip())]
    steps = [step.rstrip("!") for step in steps if prop is BUGS[name] or not step.endswith("!")]
    return world.follow(*(re.sub(r"^(\w+)>(\w+)", r"deliver \1 -> \2", step) for step in steps))


def recovers(prop: Property, name: str, seed: int, seconds: float) -> bool:
    """Return whether the goal is true at some time, from 2 seconds after the schedule on."""
    world = after_schedule(prop, name)
    run = Simulation(world, seed=seed)
    for source, target in sorted(world.cut_links):
        Partition([source], [target], one_way=True).begin(run)
    return run.run(2).run_until(lambda now: prop.function(now) is True, within=seconds)


@pytest.mark.parametrize(
    "name", sized(["raft.snapshot_keeps_conflict", "quic.credit_not_retransmitted"], BUGS)
)
def test_the_bug_stays_stuck(name):
    assert not any(recovers(BUGS[name], name, seed, STUCK_SECONDS) for seed in SEEDS)


@pytest.mark.parametrize("name", [*CORRECT][:: sized(3, 1)])
def test_the_correct_variant_recovers(name):
    assert all(recovers(CORRECT[name], name, seed, RECOVERY_SECONDS) for seed in SEEDS)


def test_the_four_bugs_with_the_lowest_hashes_are_held_out():
    held_out = [is_held_out("stuck", name) for name in sorted(BUGS, key=digest)]
    assert held_out == [True] * 4 + [False] * 7
