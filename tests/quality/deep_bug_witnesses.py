"""A counterexample for each bug of benchmarks/deep_bugs.

Steps are separated by semicolons or line breaks. A step is a prefix of a choice's text, in which
`*` matches anything and `a>b` is short for `deliver a -> b`.
"""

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
}
