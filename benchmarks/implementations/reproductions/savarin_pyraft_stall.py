"""savarin/pyraft bd7bad6, without happysim: two of three servers never elect a leader."""

from raftstate import RaftState, change_state_on_timeout

servers = {me: RaftState(me) for me in (1, 2, 3)}


def time_out(me, peer):
    """Fire the timer of the server `me`, and deliver all messages between it and `peer`."""
    messages = [change_state_on_timeout(servers[me])]
    for each in messages:
        if each.target in (me, peer):
            messages += servers[each.target].handle_message(each)
    return servers[me].role.name == "LEADER"


assert time_out(1, 3)
for item in "xy":
    servers[1].handle_client_log_append(0, 1, item)
assert time_out(2, 3) or time_out(2, 3)
servers[2].handle_client_log_append(0, 2, "z")
for me in 1, 1, 2, 2:  # Without replies to their heartbeats, both leaders step down.
    time_out(me, None)
print("terms in the logs:", [[entry.term for entry in servers[me].log] for me in (1, 2)])
print("elections won:", sum(time_out(me, 3 - me) for me in [1, 1, 2, 2] * 250), "of 1000")
