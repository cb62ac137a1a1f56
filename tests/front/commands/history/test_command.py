"""`happysim history check`: the verdicts, the pictures, and the exit codes."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from happysim.front.web.history_page import history_data
from happysim.histories.check.minimize import minimize_violation
from happysim.histories.files import history_of
from happysim.histories.render.lanes import lanes
from happysim.spec.linearizability import Linearization, linearize
from happysim.spec.objects import Register
from happysim.worlds.client_history.history import History
from tests.front.web.test_run_page import HOSTILE
from tests.support.project import Project

TOP = "client,op,value,start (s),end (s),result\n"
GOOD = f"{TOP}ann,write,1,0.1,0.2,\nbob,read,,0.3,0.4,1\n"
STALE = f"{GOOD}ann,write,2,0.5,0.6,\neve,read,,0.55,0.75,1\nbob,read,,0.8,0.9,1\n"

PICTURE = """\
stale.csv: not linearizable (5 calls of 3 clients)
  read as CSV: model register, initially None, no keys; 5 ok, 0 failed, 0 indeterminate
  used: client, op, value, start (s) (as invoked), end (s) (as returned), result; ignored: nothing

ann  ├1 write 1┤ ├2 write 2┤
bob                          ├× read → 1┤
s    0.1       0.2         0.6          0.9

 1  write 1   ann, line 2, 0.1 to 0.2 s
 2  write 2   ann, line 4, 0.5 to 0.6 s
 ×  read → 1  bob, line 6, 0.8 to 0.9 s

These 3 calls cannot be linearized, whatever the other calls did.
"""  # noqa: RUF001


def test_a_stale_read_is_drawn(project: Project) -> None:
    project.write("stale.csv", STALE)
    assert project.run("history", "check", "stale.csv") == (1, PICTURE, "")


def test_times_of_a_monotonic_clock_stay_apart(project: Project) -> None:
    project.write("stale.csv", STALE.replace(",0.", ",48119.30"))
    assert "bob, line 6, +0.007 to +0.008 s" in project.run("history", "check", "stale.csv")[1]


def test_the_worst_of_several_files_is_the_exit_code(project: Project) -> None:
    project.write("good.csv", GOOD)
    project.write("stale.csv", STALE)
    project.write("odd.csv", GOOD.replace("read", "peek"))
    said = project.run("history", "check", "good.csv")
    assert (said.code, said.err) == (0, "")
    assert said.out.startswith("good.csv: linearizable (2 calls of 2 clients)\n")
    said = project.run("history", "check", "good.csv", "odd.csv", "missing.csv")
    assert said.code == 2
    assert said.err.startswith("happysim: odd.csv, line 3: unknown operation 'peek'")
    assert "missing.csv: cannot be read: No such file or directory" in said.err
    assert project.run("history", "check", "odd.csv", "stale.csv", "good.csv").code == 1
    said = project.run("history", "check", "stale.csv", "--budget", "1")
    assert said.code == 3
    assert said.out.startswith("stale.csv: unknown: the budget of 1")


def test_limits_reach_the_search(project: Project, monkeypatch: pytest.MonkeyPatch) -> None:
    project.write("good.csv", GOOD)
    limits: dict[str, float] = {}

    def search(history: History, object: Register, **given: float) -> Linearization:
        limits.update(given)
        return linearize(history, object)

    monkeypatch.setattr("happysim.histories.check.verdict.linearize", search)
    project.run("history", "check", "good.csv", "--seconds", "500", "--memory-mib", "9000")
    assert 0 < limits.pop("seconds") < 500  # reading has used some
    assert limits == {"budget": None, "memory_mib": 9000}
    project.run("history", "check", "good.csv")
    assert limits == {"budget": 1_000_000, "seconds": None, "memory_mib": None}


def test_a_verdict_that_depends_on_whole_seconds_is_unknown(project: Project) -> None:
    """A spreadsheet shows dates without their fractions."""
    day = "2024-03-04 10:00:0"
    rows = f"a,write,1,{day}0,{day}0,\na,write,2,{day}1,{day}1,\nb,read,,{day}%d,{day}%d,%d\n"
    for second, value, code in [(1, 1, 3), (1, 2, 3), (2, 2, 0), (2, 1, 1)]:
        project.write("calls.csv", f"{TOP.replace(' (s)', '')}{rows % (second, second, value)}")
        said = project.run("history", "check", "calls.csv")
        assert (said.code, "its times are whole seconds" in said.out) == (code, code == 3)


@pytest.mark.parametrize(
    ("model", "operations", "code"),
    [
        ("register", "write,1 read,1", 0),
        ("register", "write,1 cas,1>2", 2),
        ("cas", "write,1 cas,1>2 read,2", 0),
        ("cas", "write,1 cas,2>3", 1),
        ("queue", "enqueue,1 enqueue,2 dequeue,1", 0),
        ("queue", "enqueue,1 enqueue,2 dequeue,2", 1),
        ("lock", "acquire, release, acquire,", 0),
        ("lock", "acquire, acquire,", 1),
        ("kv", "read,1", 2),
    ],
)
def test_each_model_checks_its_operations(
    project: Project, model: str, operations: str, code: int
) -> None:
    rows = [f"{each},{at},{at}.5,ok" for at, each in enumerate(operations.split())]
    project.write("calls.csv", "\n".join(["op,value,start,end,status", *rows, ""]))
    assert project.run("history", "check", "calls.csv", "--model", model).code == code


def test_a_register_may_begin_with_a_value(project: Project) -> None:
    project.write("calls.csv", f"{TOP}ann,read,,1,2,0\n")
    assert project.run("history", "check", "calls.csv").code == 1
    assert project.run("history", "check", "calls.csv", "--initial", "0").code == 0


def test_register_transactions_are_checked_by_trying_orders(project: Project) -> None:
    """This allows a value to be written twice, as 1 is here, and an initial value."""
    rows = [
        ("0", [["w", "x", 1]]),
        ("1", [["r", "x", 1], ["r", "y", 0]]),
        ("0", [["w", "x", 2], ["w", "y", 1]]),
        ("1", [["w", "x", 1]]),
        ("0", [["r", "x", 1], ["r", "y", 1]]),
    ]
    lines = [
        json.dumps({"process": client, "type": kind, "f": "txn", "value": value})
        for client, value in rows
        for kind in ("invoke", "ok")
    ]
    check = ["history", "check", "calls.jsonl", "--model", "registers", "--initial", "0"]
    project.write("calls.jsonl", "\n".join(lines))
    assert project.run(*check).code == 0
    project.write("calls.jsonl", "\n".join([*lines[:4], *lines[6:]]))
    said = project.run(*check)
    assert said.code == 1
    assert "× r 'x' → 1, r 'y' → 1" in said.out  # noqa: RUF001
    project.write("calls.jsonl", lines[0].replace('"w", "x"', '"append", "x"'))
    assert "remove --model" in project.run(*check).err


COUNTER = """
from dataclasses import dataclass
from happysim import SequentialObject

@dataclass(frozen=True)
class AddTwice:
    amount: int

@dataclass(frozen=True)
class Total: ...

class Counter(SequentialObject):
    initial = 0

    def apply(self, state, operation):
        if isinstance(operation, AddTwice):
            return state + 2 * operation.amount, None
        return state, state
"""


@pytest.mark.parametrize("model", ["counter:Counter", "counter.py:Counter"])
def test_a_custom_model_takes_the_operations_of_its_module(project: Project, model: str) -> None:
    project.write("counter.py", COUNTER)
    calls = "".join(
        f'{{"process": 1, "type": "{kind}", "f": "{name}", "value": {value}}}\n'
        for kind, name, value in [
            ("invoke", "add-twice", 3),
            ("ok", "add-twice", 3),  # as Jepsen repeats the argument
            ("invoke", "total", "null"),
            ("ok", "total", "TOTAL"),
        ]
    )
    project.write("good.jsonl", calls.replace("TOTAL", "6"))
    project.write("bad.jsonl", calls.replace("TOTAL", "3"))
    assert project.run("history", "check", "good.jsonl", "--model", model).code == 0
    assert project.run("history", "check", "bad.jsonl", "--model", model).code == 1


@pytest.mark.parametrize(
    ("model", "message"),
    [
        ("tally", "--model tally: there is no such model; use register, cas, kv, queue, lock"),
        ("nowhere:Counter", "nowhere cannot be imported"),
        ("counter:Missing", "counter has no Missing"),
        ("counter:Total", "Total is not a sequential specification"),
    ],
)
def test_an_invalid_model_is_reported(project: Project, model: str, message: str) -> None:
    project.write("counter.py", COUNTER)
    project.write("good.csv", GOOD)
    said = project.run("history", "check", "good.csv", "--model", model)
    assert said.code == 2
    assert message in said.err


def test_faults_and_open_calls_are_in_the_picture_in_ascii_too() -> None:
    log = "\n".join(
        [
            "0 :invoke :write 1",
            "0 :ok :write 1",
            ":nemesis :info :start-partition nil",
            "1 :invoke :write 2",
            ":nemesis :info :stop-partition nil",
            "2 :invoke :read nil",
            "2 :ok :read 2",
            "3 :invoke :read nil",
            "3 :ok :read 1",
        ]
    )
    found = history_of(log)
    part = minimize_violation(found.calls, Register(), linearize(found.history, Register()))
    assert lanes(found, part, ascii=True).split("\n")[:4] == [
        "start-partition              #",
        "0                |1 write 1|",
        "2                            |2 read -> 2|",
        "3                                          |x read -> 1|",
    ]
    part = part._replace(calls=(0, 1, 2, 3))
    assert lanes(found, part).split("\n")[:5] == [
        "start-partition              ░░",
        "0                ├1 write 1┤",
        "1                            ├2 write 2╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌",
        "2                              ├3 read → 2┤",
        "3                                           ├× read → 1┤",  # noqa: RUF001
    ]


def test_texts_of_a_history_are_data_in_its_page(project: Project) -> None:
    project.write("stale.csv", STALE.replace("eve", f'"{HOSTILE}"'))
    said = project.run("history", "check", "stale.csv", "--html", "calls.html")
    assert said.code == 1
    assert said.out.endswith("written: calls.html; open it in a browser\n")
    written = Path("calls.html").read_text(encoding="utf-8")
    (line,) = re.findall(r"(?m)^const run = (.*);$", written)
    data = json.loads(line)
    assert data["lanes"] == ["ann", "bob", HOSTILE]
    assert data["calls"][2] == [0, 4, 6, "write 2", "2", "line 4, 0.5 to 0.6 s"]
    assert written.lower().count("<script") == written.lower().count("</script") == 1


def test_the_page_of_a_valid_history_shows_no_violation() -> None:
    found = history_of(GOOD)
    data = history_data(found, "linearizable", None, "good.csv")
    assert [call[4] for call in data["calls"]] == ["", ""]
    assert data["clock"] == pytest.approx([0, 0.1, 0.2, 0.3])
    assert data["first"] == pytest.approx(0.1)


TRANSACTIONS = """\
{:type :invoke, :f :txn, :process 0, :value [[:append :x 1]]}
{:type :ok, :f :txn, :process 0, :value [[:append :x 1]]}
{:type :invoke, :f :txn, :process 1, :value [[:r :x nil]]}
{:type :ok, :f :txn, :process 1, :value [[:r :x []]]}
"""

STALE_READ = """\
stale.edn: not strict serializable: stale read (G-single-realtime) (2 transactions of 2 clients)
  read as EDN: model append; 2 ok, 0 failed, 0 indeterminate
  used: type, f, process, value; ignored: nothing

  +-> 1[0]: read :x = []
  |     | 1[0] read :x without the 1 that 0[0] appended
  |     v
  |   0[0]: append 1 to :x
  |     | 0[0] had returned before 1[0] was invoked
  +-----+
The history does satisfy serializable.
0[0] on line 1, 1[0] on line 3
"""


def test_transactions_are_checked_against_an_isolation_level(project: Project) -> None:
    project.write("stale.edn", TRANSACTIONS)
    said = project.run("history", "check", "stale.edn")
    assert (said.code, said.err) == (0, "")
    assert said.out.startswith("stale.edn: serializable (2 transactions of 2 clients)\n")
    strict = project.run("history", "check", "stale.edn", "--contract", "strict")
    assert strict == (1, STALE_READ, "")
    same = project.run("history", "check", "stale.edn", "--contract", "strict", "--model", "append")
    assert same == strict


def test_options_that_do_not_apply_to_transactions_are_rejected(project: Project) -> None:
    project.write("stale.edn", TRANSACTIONS)
    project.write("good.csv", GOOD)
    for options, said in [
        (
            ["stale.edn", "--model", "rw"],
            "line 1: the model rw has no 'append'; use --model append",
        ),
        (["stale.edn", "--model", "kv"], "has transactions; use append, rw or registers"),
        (["stale.edn", "--html", "a.html"], "--html draws calls on one object"),
        (["stale.edn", "--contract", "best"], "'best' is not an isolation level"),
        (["good.csv", "--contract", "strict"], "the file has no transactions, and 'strict' is"),
        (["good.csv", "--model", "rw"], "its calls are not transactions; remove --model rw"),
    ]:
        code, _, err = project.run("history", "check", *options)
        assert code == 2, options
        assert said in err


def test_whole_seconds_cannot_decide_strict_serializability(project: Project) -> None:
    rows = [
        "client,value,start,end",
        'a,"[[:append :x 1]]",2024-05-01 10:00:00,2024-05-01 10:00:01',
        'b,"[[:r :x []]]",2024-05-01 10:00:01,2024-05-01 10:00:02',
    ]
    project.write("coarse.csv", "\n".join(rows))
    assert project.run("history", "check", "coarse.csv").code == 0
    said = project.run("history", "check", "coarse.csv", "--contract", "strict")
    assert said.code == 3
    assert "unknown: its times are whole seconds" in said.out


def test_calls_are_checked_against_a_weaker_consistency_model(project: Project) -> None:
    project.write("stale.csv", STALE)
    said = project.run("history", "check", "stale.csv", "--contract", "sequential")
    assert (said.code, said.err) == (0, "")
    assert said.out.startswith("stale.csv: sequentially consistent (5 calls of 3 clients)\n")
    assert project.run("history", "check", "stale.csv", "--contract", "linearizable").out == PICTURE
    # The lines are not in the order of time.
    project.write("own.csv", f"{TOP}ann,read,,0.3,0.4,\nann,write,1,0.1,0.2,\n")
    said = project.run("history", "check", "own.csv", "--contract", "session", "--html", "own.html")
    assert said.code == 1
    assert "Line 2 must see line 3, of the same client (read your writes)." in said.out


def test_a_weaker_consistency_model_needs_the_clients(project: Project) -> None:
    project.write("nobody.csv", "op,value,start,end,result\nwrite,1,0.1,0.2,\nread,,0.3,0.4,\n")
    code, _, err = project.run("history", "check", "nobody.csv", "--contract", "sequential")
    assert code == 2
    assert "nobody.csv, line 2: the call has no client" in err


def test_a_check_of_several_files_ends_with_totals(project: Project) -> None:
    project.write("good.csv", GOOD)
    project.write("stale.csv", STALE)
    said = project.run("history", "check", "good.csv", "stale.csv", "good.csv", "absent.csv")
    assert said.out.endswith("\n4 files: 2 valid, 1 violated, 0 unknown, 1 unreadable\n")


def test_long_values_are_cut_where_they_are_alike(project: Project) -> None:
    old, new = (f"{'a' * 60}{middle}{'z' * 60}" for middle in ("OLD", "NEW"))
    project.write(
        "long.csv", f"{TOP}ann,write,{old},1,2,\nann,write,{new},3,4,\nbob,read,,5,6,{old}\n"
    )
    listed = project.run("history", "check", "long.csv").out
    assert re.search(r"^ 1  write .*aOLDz.*\n 2  write .*aNEWz", listed, re.M)


def test_a_violation_that_is_not_minimized_names_its_key(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("happysim.histories.check.free_calls._BUDGET", 0)
    rows = "ann,append,k,a,1,2,\nann,append,k,b,3,4,\nbob,get,k,,5,6,a\n"
    project.write("keys.csv", f"client,op,key,value,start,end,result\n{rows}")
    said = project.run("history", "check", "keys.csv")
    assert "The first 3 calls on the key 'k' have no valid order" in said.out
