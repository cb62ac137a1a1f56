"""`happysim history check` on what clients log: missing keys, owners of locks, results of adds."""

from __future__ import annotations

import json

import pytest

from properties.support.sizes import sized
from tests.front.commands.history.test_ambiguities import table
from tests.support.project import Project


def stale(*times: object) -> str:
    """Return a write and a read of nil as JSON lines, with these four times."""
    call = '{{"op": "{}", "value": {}, "start": {}, "end": {}}}\n'.format
    return call("write", 1, *times[:2]) + call("read", "null", *times[2:])


PUT, NS = "put,1,,ok,", 1_740_000_000_000_000_000
NO_LEADER = table(",status,error", PUT, "get,,,error,leader not found")
TIMED_OUT = table(",status,error", "put,1,,failed,ReadTimeout", "get,,1,ok,")
EMPTY = table("", "dequeue,,EMPTY")
REFUSED = table(",client", "lock,,true,a", "unlock,,false,b", "lock,,false,b")
STOLEN = table(",client", "lock,,OK,a", "unlock,,OK,b", "lock,,OK,b")
ADDS = table("", "add,1,1", "add,1,1", "read,,2")
TXN = json.dumps({"start": 0, "end": 1, "status": "committed", "ops": [["w", "x", 1]]})
GO = [f"2025-03-01T10:00:0{second}.1Z" for second in range(3)]
CASES = {
    "not found": (table(",error", "put,1,,", "get,,,key not found"), "", 1, "2 ok"),
    "with a status": (table(",status,error", PUT, "get,,,error,NotFound"), "", 1, "2 ok"),
    "what is not found": (NO_LEADER, "", 2, "--absent 'leader not found'"),
    "not the key": (NO_LEADER, "--absent=", 0, "1 indeterminate"),
    "failed by timeout": (TIMED_OUT, "", 2, "--errors info"),
    "so indeterminate": (TIMED_OUT, "--errors info", 0, ""),
    "redis": (table("", "dequeue,,(nil)"), "", 0, ""),
    "empty": (EMPTY, "", 2, "--absent EMPTY"),
    "so absent": (EMPTY, "--absent EMPTY", 0, ""),
    "as data": (table("", "put,missing key,", "get,,missing key"), "", 0, ""),
    "refused": (REFUSED, "", 0, ""),
    "refused by owner": (REFUSED, "--model owned-lock", 0, ""),
    "holder refused": (table(",client", "lock,,true,a", "unlock,,false,a"), "", 1, ""),
    "stolen": (STOLEN, "", 2, "--model owned-lock"),
    "stolen without owners": (STOLEN, "--model lock", 0, ""),
    "stolen from owner": (STOLEN, "--model owned-lock", 1, ""),
    "void release": (table("", "lock,,true", "unlock,,", "lock,,true"), "", 0, ""),
    "acquired": ("start,end,op,acquired\n1,2,lock,true\n", "", 2, "--column result=acquired"),
    "adds": (ADDS, "", 2, "--add-results new"),
    "new values": (ADDS, "--add-results new", 1, ""),
    "old values": (table("", "add,2,0", "add,1,2", "read,,3"), "--add-results old", 0, ""),
    "incr": (table("", "incr,,1", "increment,3,4", "decr,,3", "get,,3"), "", 0, "counter"),
    "stack": (table("", "push,1,", "push,2,", "pop,,2"), "", 1, "FIFO"),
    "ops": (TXN, "", 2, "--column value=ops"),
    "committed": (TXN, "--column value=ops", 0, ""),
    "zero time": (stale(*map(json.dumps, [GO[0], "0001-01-01T00:00:00Z", *GO[1:]])), "", 0, ""),
    "nanoseconds": (stale(NS, NS + 1, NS + 2, NS + 3), "", 1, "+2 to +3"),
    "fractions": (stale(*(f"1740000000.00000000{n}" for n in range(1, 5))), "", 1, ""),
}  # fmt: skip


@pytest.mark.parametrize(
    ("text", "options", "code", "said"),
    [*CASES.values()][:: sized(2, 1)],
    ids=[*CASES][:: sized(2, 1)],
)
def test_answers(project: Project, text: str, options: str, code: int, said: str) -> None:
    project.write("calls", text)
    done = project.run("history", "check", "calls", *options.split())
    assert (done.code, said in done.out + done.err) == (code, True), done.out + done.err
