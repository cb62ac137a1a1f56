"""An external node that needs only the standard library: the first to get a majority leads."""

import json
import sys


def say(**line: object) -> None:
    print(json.dumps(line), flush=True)


name = vote = ""
nodes: list[str] = []
votes: set[str] = set()
for event in map(json.loads, sys.stdin):
    if event.get("do") == "start":
        name, nodes, vote, votes = event["node"], event["nodes"], event["disk"], set()
    elif event.get("do") == "timer":
        vote, votes = name, {name}
        say(disk=vote)
        for peer in nodes:
            if peer != name:
                say(dest=peer, body={"type": "ask"})
    elif event["body"]["type"] == "yes":
        votes.add(event["src"])
    elif not vote:
        vote = event["src"]
        say(disk=vote)  # Swap this line with the next, and a crash between them elects two leaders.
        say(dest=vote, body={"type": "yes"})
    view = {"leads": 2 * len(votes) > len(nodes)}
    say(
        done=True, view=view, timers={} if vote else {"campaign": [1, 2]}, key=[vote, sorted(votes)]
    )
