"""`python -m tests.cluster.on_dask RUNS MANAGERS`: compares local results with a Dask cluster's.

This runs in its own process, because Dask leaves threads behind that would keep other tests from
forking.
"""

import json
import os
import signal
import sys
import threading

from benchmarks.harness.dask_cluster import loopback_cluster
from benchmarks.models.two_phase import managers_agree, messages
from happysim import RaftNode, World, bfs, explore, reachable, swarm
from happysim.cluster import search
from properties.raft.safety import single_leader_per_term


def three_servers():
    return World.of(RaftNode("n1"), RaftNode("n2"), RaftNode("n3"))


@reachable(three_servers)
def a_second_term(world):
    return world["n1"].current_term > 1


def all_commit(world):
    return all(each.state == "committed" for each in world.nodes())


def outcome_of(properties, by, progress=None):
    report = explore(properties[0].scenario, *properties, by=by, progress=progress)
    verdicts = [
        [str(each), *(f"{one.at} {one}" for one in getattr(each, "schedule", None) or ())]
        for each in report.verdicts.values()
    ]
    return {"counts": [report.worlds, report.steps, report.depth], "verdicts": verdicts}


def killing(client, depth, killed):
    """Return a progress callback that kills one worker shortly after `depth` is reached."""
    client.wait_for_workers(2)
    victims = [min(client.run(os.getpid).values())]

    def progress(so_far):
        if so_far.depth >= depth and victims:
            killed.append(victims.pop())
            threading.Timer(0.005, os.kill, (killed[-1], signal.SIGKILL)).start()

    return progress


def main(runs, managers):
    search.PIECE_WORLDS = min(search.PIECE_WORLDS, 3**managers)
    in_time = [single_leader_per_term.over(three_servers), a_second_term]
    how = {"seed": 1, "runs": runs, "until": 1.0, "calm": None}
    judged = [
        managers_agree.over(messages, managers=managers),
        reachable(messages, managers=managers)(all_commit),
    ]
    here, killed = [outcome_of(in_time, swarm(**how)), outcome_of(judged, bfs())], []
    with loopback_cluster(2) as client:
        address = f"dask:{client.scheduler.address}"
        there = [
            outcome_of(in_time, swarm(**how, executor=address), killing(client, runs // 4, killed)),
            outcome_of(judged, bfs(executor=client), killing(client, managers + 2, killed)),
        ]
    return {"here": here, "there": there, "killed": killed}


if __name__ == "__main__":
    json.dump(main(*map(int, sys.argv[1:])), sys.stdout)
