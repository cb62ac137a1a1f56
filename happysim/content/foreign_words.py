"""What other tools call the things that happysim has, and what people guess that they are called.

The words come from TLA+, Stateright, P, Jepsen, asyncio and SimPy. Case, underscores and plurals do
not matter. A word may stand for several of our names, because only those are offered that fit the
place of the mistake.
"""

# Our name -> the other words for it.
FOREIGN_WORDS = {
    # Properties.
    "always": "invariant safety assert_always holds forall prop spec never",
    "reachable": "sometimes exists possible cover witness can_reach",
    "eventually": "liveness live finally terminates",
    "leads_to": "liveness response",
    "quiescent": "at_end final finally terminal postcondition",
    "no_deadlock": "deadlock deadlock_free",
    "weakly_fair": "fair fairness wf weak_fairness",
    "strongly_fair": "sf strong_fairness",
    "linearizable": "linearizability linearizability_tester",
    "bounded": "limit constraint state_constraint budget settings",
    # Nodes and worlds.
    "Node": "actor process machine state_machine agent replica server role entity component",
    "World": "model system actor_model cluster environment env state",
    "Host": "context ctx out",
    "Faults": "fault_model fault_config failures nemesis chaos",
    "Script": "client workload",
    "message": "event msg",
    "on": "handler handle on_message on_msg on_event receives",
    "action": "rule transition step guard",
    "durable": "persistent persist persisted stable storage",
    "ordered": "fifo reliable",
    "unordered": "reorder reordering",
    "check": "model_check model_checker checker run run_model",
    "of": "create new build make from_nodes",
    # Faults.
    "drops": "message_loss loss lose lost lossy packet_loss drop_rate loss_rate dropped omissions",
    "duplicates": "duplication duplicated dups",
    "crashes": "failures fail kills node_failures crashed",
    "restarts": "recover recovery recoveries reboots",
    "partitions": "netsplits split_brain partitioned",
    "down_max": "max_down",
    "crashable": "crash_nodes targets nodes",
    "network": "net channels links transport reorder reordering ordered fifo",
    "timing": "clock time timed delay latency",
    "symmetric": "symmetry",
    # What a handler can do.
    "name": "id node_id pid me self_id my_id address addr",
    "peers": "nodes others neighbors neighbours members cluster replicas peer_ids",
    "send": "send_to send_message tell emit post unicast",
    "broadcast": "send_all send_to_all multicast publish",
    "reply": "answer send_back",
    "set_timer": "schedule timer timeout set_timeout start_timer call_later after",
    "cancel_timer": "cancel clear_timer clear_timeout stop_timer",
    "choose": "choice pick nondet oneof any rand choose_random",
    "now": "time clock current_time",
    "sleep": "wait delay timeout",
    "until": "wait wait_for wait_until",
    "start": "spawn create_task process",
    "call": "request rpc ask",
    "to": "dst dest destination target recipient receiver",
    "when": "guard enabled condition precondition requires",
    # What a property can read.
    "nodes": "actors actor_states processes machines servers replicas all_nodes get_node",
    "in_flight": "messages msgs pending inbox mailbox queue sent",
    "is_up": "alive is_alive up crashed is_crashed down is_down running",
    "history": "operations ops calls",
    # Limits of a search.
    "seconds": "timeout time_limit max_time duration delay after secs interval",
    "max_seconds": "timeout time_limit max_time duration time",
    "max_worlds": "max_states states state_limit target_state_count",
    "max_depth": "depth max_steps steps bound target_max_depth",
    "by": "policy strategy search algorithm scheduler mode",
    "policy": "by strategy search algorithm scheduler mode",
    "workers": "threads jobs processes parallel cores",
    "runs": "iterations schedules samples trials max_examples",
    "properties": "invariants props",
}
