"""Child processes for the tests: `python nodes.py NAME ARGUMENT...` runs the generator NAME.

Each generator is started at `start`, is sent every later event, and yields its `done` line.
"""

import json
import os
import signal
import sys
import time


def say(**line):
    sys.stdout.write(json.dumps(line) + "\n")
    sys.stdout.flush()


def ask(**question):
    say(**question)
    event = json.loads(sys.stdin.readline())
    assert event["do"] == "answer", event
    return event["value"]


def voter(start, order):
    vote, won = start["disk"], False
    if start["node"] != "voter":
        say(dest="voter", body={"type": "ask"})
    while True:
        event = yield {"view": {"won": won}, "key": [vote]}
        won = event["body"]["type"] == "yes"
        if not won and vote is None:
            vote = event["src"]
            lines = [{"disk": vote}, {"dest": vote, "body": {"type": "yes"}}]
            for line in lines if order == "careful" else reversed(lines):
                say(**line)


def session(start):
    """Logs its events. "a" sends twice, with a close in between, and "b" replies to each."""
    log = []
    if start["node"] == "a":
        say(dest="b", body="old")
        say(disconnect="b")
        say(dest="b", body="new")
        log.append(ask(ask="connection", peer="b"))
    while True:
        event = yield {"view": {"log": log}}
        if "src" not in event:
            log.append([event["do"], event["peer"], event["connection"]])
            continue
        log.append([event["body"], event["connection"]])
        if start["node"] == "b":
            say(dest="a", body=event["body"], reply=True)


def fence(start, key):
    """Sounds the alarm for a message from an older connection than its last."""
    last = 0
    alarm = False
    while True:
        event = yield {"view": {"alarm": alarm}, "key": last if key == "whole" else 0}
        if "src" in event:
            alarm = event["connection"] < last
            last = event["connection"]


def bell(start, limit, key):
    """Sounds the alarm after `limit` rings."""
    rings = 0
    while True:
        done = {"view": {"alarm": rings == int(limit)}, "timers": {"ring": 1}}
        yield done | {"key": rings if key == "whole" else 0}
        rings = min(rings + 1, int(limit))


def latch(start):
    """`arm` sets state that the key omits, which shows only in an answer to `test`'s question."""
    is_armed = alarm = False
    while True:
        event = yield {"view": {"alarm": alarm}, "timers": {"arm": 1, "test": 1}, "key": 0}
        if event["name"] == "test":
            alarm = ask(ask="choice", options=[False, True]) and is_armed
        is_armed = event["name"] == "arm"


def shortcut(start):
    """Only `a` then `c` sounds the alarm, but `b` has the same key as `a`."""
    first = (yield {"timers": {"a": 1, "b": 1}})["name"]
    if first == "b":
        say(dest=start["node"], body="b")
    yield {"timers": {"c": 1}, "key": 1}
    while True:
        yield {"view": {"alarm": first == "a"}, "key": 2}


def unsteady(start, source):
    for _ in range(9):
        value = os.getpid() if source == "process" else time.time_ns()
        yield {"view": {"value": value, "alarm": _ == 1}, "timers": {"tick": 1}}
    yield {}


def ticker(start):
    """`fast` resets `idle`, and must not reset `slow`."""
    fired, reset = {}, []
    while True:
        timers = {"fast": 1, "slow": 2.5, "idle": [1.5, 2]}
        name = (yield {"view": fired, "timers": timers, "reset": reset})["name"]
        fired.setdefault(name, []).append(ask(ask="clock"))
        reset = ["idle"] * (name == "fast")


def dice(start):
    yield {"timers": {"roll": 1}}
    total = ask(ask="choice", options=[1, 2, 3]) + ask(ask="choice", options=[10, 20])
    yield {"view": {"total": total}, "failed": "unlucky" if total == 13 else None}


def toggle(start):
    is_done = False
    while True:
        timers = {} if is_done else {"idle": 1, "finish": 1}
        is_done = (yield {"view": {"done": is_done}, "timers": timers, "key": 0})["name"] != "idle"


def register(start, kind):
    value = start["disk"]
    while True:
        event = yield {"key": [value]}
        body = event["body"]
        if body["type"] == "write":
            value = body["value"]
            if kind == "durable":
                say(disk=value)
        result = {"value": value} if body["type"] == "read" else {}
        say(dest=event["src"], body={"in_reply_to": body["msg_id"], **result})


def failing(start, code, takes_effect):
    """A register that answers every write with an error of Maelstrom's."""
    value = None
    while True:
        event = yield {"key": [value]}
        body, result = event["body"], {"value": value}
        if body["type"] == "write":
            value = body["value"] if takes_effect == "yes" else value
            result = {"type": "error", "code": int(code), "text": "no"}
        say(dest=event["src"], body={"in_reply_to": body["msg_id"], **result})


def echo(start):
    while True:
        event = yield {"key": 0}
        say(src=start["node"], dest=event["src"], body={"got": event["body"]})


def herald(start, order):
    """The node "a" sends 1 and then 2 to each other node, in the given `order` of the nodes."""
    got = []
    event = yield {"view": {"got": got}, "timers": {"go": 1} if start["node"] == "a" else {}}
    peers = sorted(start["nodes"][1:], reverse=order == "reversed")
    while True:
        if "src" in event:
            got.append(event["body"])
        else:
            for body in (1, 2):
                if order == "random":
                    peers.sort(key=lambda _: os.urandom(4))
                for peer in peers:
                    say(dest=peer, body=body)
        event = yield {"view": {"got": got}}


STARTS = []


def leader(start, bug):
    """The node "n1" leads. With the `bug` "keeps_state", all do after their second `start`."""
    STARTS.append(start)
    leads = start["node"] == "n1"
    beats = 0
    while True:
        yield {"view": {"leads": leads}, "timers": {"beat": 1}}
        beats += 1
        if beats < 6:
            continue
        leads |= bug == "keeps_state" and len(STARTS) > 1
        if bug == "exits":
            sys.exit(3)
        if bug == "reads_clock":
            say(disk=time.time_ns())


def faulty(start, code):
    """Runs `code` at its second timer."""
    yield {"timers": {"first": 1}}
    yield {"timers": {"second": 1}}
    os.write(2, b"about to misbehave\n")
    exec(code)
    yield {}


def _start_sleep(is_daemon):
    if child := os.fork():
        return child
    if is_daemon:
        os.setsid()
    os.execvp("sleep", ["sleep", "600"])


def parent(start, file, then):
    """Starts a grandchild and a daemon, and appends all three process ids to `file`."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    spawned = [_start_sleep(is_daemon) for is_daemon in (False, True)]
    with open(file, "a") as pids:  # noqa: PTH123 - pathlib is slow to import
        print(os.getpid(), *spawned, file=pids)
    yield {"timers": {"go": 1}}
    if then == "hang":
        time.sleep(600)
    yield {}


if __name__ == "__main__":
    for line in iter(sys.stdin.readline, ""):
        event = json.loads(line)
        if event.get("do") == "start":
            assert event["version"] == 1
            node, event = globals()[sys.argv[1]](event, *sys.argv[2:]), None
        say(done=True, **node.send(event))
