"""A counterexample for each bug of this folder.

Steps are separated by semicolons or line breaks. A step is a prefix of a choice's text, in which
`*` matches anything and `a>b` is short for `deliver a -> b`.
"""

import re

from happysim import Property

WITNESSES = {
    "raft.commits_old_term": """
        fire a election; a>b RequestVote; b>a Vote; act a propose
        fire b election; b>c RequestVote; c>b Vote; act b propose
        b>a RequestVote; fire a election; a>c RequestVote(term=3; c>a Vote
        a>c Append(term=1*entries=(); c>a Ack; a>c Append(term=3, prev_index=0; c>a Ack
        a>b RequestVote; fire b election; b>c RequestVote; c>b Vote
        b>c Append(term=4; c>b Ack; b>c Append(term=4; c>b Ack
    """,
    "raft.votes_by_length": """
        fire a election; a>b RequestVote; b>a Vote; act a propose
        fire b election; b>c RequestVote; c>b Vote; act b propose; b>c Append*Entry; c>b Ack
        b>a RequestVote; fire a election; a>c RequestVote(term=3; c>a Vote; act a propose
        a>c Append(term=3*Entry; c>a Ack; a>c Append(term=3, prev_index=0; c>a Ack
    """,
    "raft.always_truncates": """
        fire a election; a>b RequestVote; b>a Vote; act a propose; a>b Append*Entry; b>a Ack
        a>b Append
        fire b election; b>c RequestVote; c>b Vote; act b propose; b>c Append*Entry; c>b Ack
    """,
    "vr.longest_log": """
        act r0 request; act r0 request
        fire r2 timeout; r2>r1 StartViewChange; r1>r2 StartViewChange; r2>r1 DoViewChange
        r1>r2 StartView(; act r1 request; r1>r2 Prepare; r2>r1 PrepareOk
        fire r2 timeout; r2>r0 StartViewChange(view=2; r0>r2 DoViewChange
        r2>r0 StartView(; r0>r2 PrepareOk
    """,
    "vr.truncates_before_transfer": """
        act r0 request; r0>r2 Prepare; r2>r0 PrepareOk
        fire r1 timeout; r1>r2 StartViewChange; r2>r1 DoViewChange; act r1 request; r1>r2 Prepare
        fire r2 timeout; r2>r0 StartViewChange(view=2; r0>r2 DoViewChange; act r2 request
    """,
    "vr.forgets_view_change": """
        fire r1 timeout; crash r1; restart r1
        r1>r0 Recovery; r1>r2 Recovery; r0>r1 RecoveryResponse; r2>r1 RecoveryResponse
        r1>r2 StartViewChange; crash r2; restart r2
        r2>r0 Recovery; r2>r1 Recovery; r0>r2 RecoveryResponse; r1>r2 RecoveryResponse
        act r0 request; r0>r2 Prepare; r2>r0 PrepareOk
        r2>r1 DoViewChange; act r1 request; r1>r2 StartView(; r1>r2 Prepare; r2>r1 PrepareOk
    """,
    "zab.highest_zxid": """
        act a lead; a>c; c>a; a>c; c>a; act a broadcast
        act b lead; act b lead; b>c; b>c; c>b; b>c; c>b; act b broadcast
        act a lose_quorum; act a lead; act a lead; a>c; a>c; a>c; c>a; a>c; c>a
        act c lead; c>b; b>c; b>c; c>b; b>c
    """,
    "zab.epoch_before_history": """
        act a lead; a>b; b>a; a>b; b>a; act a broadcast; a>b; b>a
        act b lead; b>c; c>b; b>c*crashing at sync 2 losing 1; restart c
        act c lead; c>a; a>c; c>a; a>c
    """,
    "zab.acks_before_sync": """
        act a lead; a>b; b>a; a>b; b>a; act a broadcast
        act a lose_quorum; act a lead; a>c; a>c; c>a; c>a; a>c; c>a
        crash c losing 1; restart c; act c lead; c>b; b>c; c>b; b>c
    """,
    "kafka.truncates_to_high_watermark": """
        act a produce; fire b fetch; b>a; a>b; b>a; fire c fetch; c>a; a>c; c>a
        act controller fail_over choosing 'b'; controller>c; act controller; controller>c
    """,
    "kafka.joins_before_epoch_start": """
        act a produce; act a shrink_isr choosing 'c'; a>controller; controller>a
        fire b fetch; b>a; a>b; b>a
        act controller; controller>b; controller>c; c>b; b>controller; act controller; controller>c
    """,
    "kafka.ignores_proposed_isr": """
        act a produce; act a shrink_isr choosing 'c'; a>controller; controller>a
        fire c fetch; c>a; a>controller; fire b fetch; b>a; a>b; b>a
        act controller fail_over choosing 'c'; controller>c
    """,
    "mongo.position_without_term": """
        fire a election; a>b; b>a; a>c; c>a; act a write
        a>b Heartbeat*index=1; b>a Find; a>b Batch; b>a Update
        fire e election; fire e election
        e>c RequestVotes(term=2; c>e; e>d RequestVotes(term=2; d>e
        a>c Heartbeat*index=1; c>a Find; a>c Batch; c>a Update
        act e write; e>a Heartbeat*index=1; a>e Find; e>a Batch
    """,
    "mongo.commits_old_term": """
        fire a election; a>b; b>a; a>c; c>a; act a write
        fire e election; fire e election
        e>c RequestVotes(term=2; c>e; e>d RequestVotes(term=2; d>e; act e write
        e>a RequestVotes(term=2; fire a election; a>b Request; b>a; a>c Request; c>a
        a>b Heartbeat(term=3; b>a Find; a>b Batch; b>a Update
        a>c Heartbeat(term=3; c>a Find; a>c Batch; c>a Update
        fire a heartbeat; a>b Heartbeat(term=3; e>b Heartbeat*index=1; b>e Find; e>b Batch
    """,
    "mongo.commit_point_of_other_branch": """
        fire a election; a>b; b>a; a>c; c>a; act a write
        fire e election; fire e election
        e>c RequestVotes(term=2; c>e; e>d RequestVotes(term=2; d>e; act e write
        e>c Heartbeat*index=1; c>e Find; e>c Batch; c>e Update
        e>d Heartbeat*index=1; d>e Find; e>d Batch; d>e Update
        fire e heartbeat; e>a Heartbeat*commit_point=OpTime(term=2; a>e Find; e>a Batch
    """,
    "abd.no_write_back": """
        act a begin choosing 'write'; a>d; d>a; a>e; e>a
        act b begin choosing 'read'; b>a; a>b Value; b>d; d>b
        act c begin choosing 'read'; c>d; d>c; c>e; e>c
    """,
    "abd.counts_old_acks": """
        act a begin choosing 'read'; a>c; c>a; a>d; d>a; a>c Store; c>a Stored; a>d Store
        d>a Stored; act a begin choosing 'write'
        a>c Query(serial=2; c>a Value(serial=2; a>d Query(serial=2; d>a Value(serial=2
        c>a Stored; d>a Stored
        act b begin choosing 'read'; b>c; c>b; b>d; d>b; b>c Store; c>b Stored; b>d Store
        d>b Stored
    """,
    "chain.resends_only_unacked": """
        act s1 write; act s1 write; act s1 write; s1>s2; s1>s2; s2>s3; s2>s3; s3>s2; s3>s2
        act master extend; master>s4; s4>s3; s3>s4
        act master remove choosing 's3'; act master remove choosing 's1'
        master>s4; master>s4; s4>s2; s4>s2
        master>s1; master>s1; s2>s1; s2>s1; s2>s1; master>s2; master>s2; master>s2; s1>s2
        s1>s2; s3>s2; act s2 write; master>s3; s4>s3; s2>s4; s3>s4
    """,
    "e3pc.any_precommit_wins": """
        s1>s2*True; s1>s3*True; s1>s4*True; s1>s5*True; s2>s1; s3>s1; s4>s1; s5>s1
        fire s3; s3>s4; s4>s3; s3>s5; s5>s3; s3>s4 Prepare; s4>s3; s3>s5 Prepare; s5>s3
        fire s2; fire s2; s2>s1*(3; s1>s2 State; s2>s4*(3; s4>s2
        s2>s1 Prepare; s1>s2 Ack; s2>s4 Prepare; s4>s2
    """,
    "e3pc.forgets_election": """
        s1>s2*True; s1>s3*True; s1>s4*True; s1>s5*True; s2>s1; s3>s1; s4>s1; s5>s1
        fire s5; s5>s3; s3>s5; s5>s4; s4>s5; crash s3; restart s3
        s1>s2; s2>s1; s1>s3 Prepare; s3>s1; s5>s3; s3>s5; s5>s4; s4>s5
    """,
    "shards.drops_inherited_results": """
        invoke; duplicate; client>g1; g1>client
        act controller rebalance choosing 'g2'; controller>g1; g1>g2
        invoke; client>g2; g2>client
        g2>controller; act controller rebalance choosing 'g3'; controller>g2; g2>g3
        client>g1; g1>g2; g2>g3; invoke; client>g3; g3>client*call 3
    """,
    "shards.late_discard": """
        invoke; client>g1; g1>client; invoke; client>g2; g2>g1; g1>client
        act controller rebalance choosing 'g2'; controller>g1; g1>g2; g2>controller
        act controller rebalance choosing 'g1'; controller>g2; g2>g1; controller>g1
        invoke; client>g3; g3>g1; g1>client
    """,
    "fencing.fences_only_writes": """
        act w1; w1>l1; l1>w1; w1>l2; l2>w1; w1>l1; l1>w1; w1>l2; l2>w1; w1>storage; storage>w1
        fire l2
        act w2; w2>l2; l2>w2; w2>l3; l3>w2; w2>l2; l2>w2; w2>l3; l3>w2; w2>storage; storage>w2
        w1>storage; w2>storage
    """,
    "fencing.token_not_synced": """
        act w1; w1>l1; l1>w1; w1>l2; l2>w1; w1>l1; l1>w1; w1>l2; l2>w1; w1>storage; storage>w1
        crash l2 losing 1; restart l2
        act w2; w2>l2; l2>w2; w2>l3; l3>w2; w2>l2; l2>w2; w2>l3; l3>w2; w2>storage; storage>w2
        w1>storage; w2>storage
    """,
    "crdt.ignores_gaps": """
        act b put choosing 'x'; act b put choosing 'y'; b>a Op(seq=2
        act a put choosing 'x'; act a delete choosing 'x'
        a>b Op; a>b Op; a>c Op; a>c Op; b>a Seen; c>a Seen; b>a Op
        act c put choosing 'z'; act c put choosing 'z'; c>a; c>a; c>b Op; c>b Op; b>c Op; b>c Op
        a>b; c>b; a>c; b>c
    """,
    "mirrors.trusts_old_snapshot": """
        act p publish; act p publish; p>m1 Op(index=2; crash m1; restart m1; act m1; m1>p
        act p take; p>m1 Op(index=1; p>m1 Op(index=3; p>m1 Snapshot
        p>m2 Op(index=1; p>m2 Op(index=2; p>m2 Op(index=3
    """,
}


def steps_of(witness: str) -> list[str]:
    return [step.strip() for step in re.split(r"[;\n]", witness.strip())]


def schedule_of(prop: Property, steps: list[str]) -> list[str]:
    """Return the shortest enabled choice that matches each step, and skip a step without one."""
    (world,) = prop.scenario.given_worlds.values()
    schedule = []
    for step in steps:
        prefix = re.sub(r"^(\w+)>(\w+)", r"deliver \1 -> \2", step)
        pattern = re.compile(".*".join(map(re.escape, prefix.split("*"))))
        if matches := sorted(filter(pattern.match, map(str, world.choices()))):
            schedule.append(min(matches, key=len))
            world = world.step(schedule[-1])
    return schedule
