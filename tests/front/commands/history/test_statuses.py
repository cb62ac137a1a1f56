"""Status codes, ignored outcomes, and reads of the wrong type never give a silent wrong verdict."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from happysim import History, HistoryError, Register, linearize
from happysim.front.cli import main

WRITES = "client,op,value,start,end,result,{}\n"
WRITES += "a,put,1,.1,.2,,{}\na,put,2,.3,.4,,{}\nb,get,,.5,.6,{},{}\n"
ADDS = 'client,op,value,start,end,result\na,add,{},.1,.2,\na,add,{},.3,.4,\nb,read,,.5,.6,"{}"\n'


@pytest.fixture
def run(tmp_path: Path, capsys: Any) -> Any:
    def check(text: str, *options: str) -> tuple[int, str]:
        (tmp_path / "h").write_text(text)
        code = main(["history", "check", str(tmp_path / "h"), *options])
        return code, "".join(capsys.readouterr())

    return check


def edn(*calls: tuple[str, str, str]) -> str:
    return "".join(
        f"{{:type :invoke :process {at} :f :{f} :value {'nil' if f == 'read' else value}}}\n"
        f"{{:type :{end} :process {at} :f :{f} :value {value}}}\n"
        for at, (f, end, value) in enumerate(calls)
    )


@pytest.mark.parametrize(
    ("heading", "ok", "status", "old_and_new"),
    [
        ("status_code", "200", "503", (0, 0)),
        ("http_status", "200", "403", (0, 1)),
        ("code", "200", "", (0, 0)),
        ("status", "200", "0", (0, 0)),
        ("status", "200 OK", "408 Request Timeout", (0, 0)),
        ("statusCode", "200.0", "204.0", (1, 0)),
        ("status", "OK", "StatusCode.PERMISSION_DENIED", (0, 1)),
        ("grpc_status", "0", "14", (0, 0)),
        ("code", "0", "3", (2, 2)),
        ("reply_from_proxy", "200", "403", (2, 2)),
    ],
)
def test_the_status_of_a_write(
    run: Any, heading: str, ok: str, status: str, old_and_new: Any
) -> None:
    codes = [run(WRITES.format(heading, ok, status, read, ok))[0] for read in (1, 2)]
    assert tuple(codes) == old_and_new


def test_not_found_is_a_read_of_nothing(run: Any) -> None:
    assert run(WRITES.format("status", 200, 200, "no such key", 404))[0] == 1
    assert run(WRITES.format("status", 403, 429, "no such key", 404))[0] == 0


@pytest.mark.parametrize("status", [409, 412])
def test_a_conflict_is_a_comparison_that_failed(run: Any, status: int) -> None:
    text = "client,op,value,start,end,code\na,put,1,.1,.2,200\na,cas,{} 3,.3,.4,{}\n"
    assert run(text.format(2, status))[0] == 0
    code, said = run(text.format(1, status))
    assert (code, "--errors fail" in said) == (1, status == 409)


def test_an_ignored_outcome_is_pointed_out(run: Any, tmp_path: Path) -> None:
    text = WRITES.format("db_status", "A", "B", 2, "C")
    assert "'db_status' is ignored" in run(text)[1]
    assert "is ignored" not in run(text, "--column", "code=")[1]
    with pytest.raises(HistoryError, match=r"pass columns=\{'code': 'db_status'\}"):
        History.read(tmp_path / "h")


def test_python_reads_a_column_of_outcomes_only_as_it_is_told(tmp_path: Path) -> None:
    path = tmp_path / "calls.csv"
    path.write_text(
        "client,op,value,start,end,fate\na,put,1,1,2,ok\na,put,2,3,4,fail\na,get,2,5,6,ok\n"
    )
    with pytest.raises(HistoryError, match="'fate' may say how calls ended"):
        History.read(path)
    assert linearize(History.read(path, columns={"code": "fate"}), Register()).broken
    assert linearize(History.read(path, columns={"code": ""}), Register()).holds
    with pytest.raises(HistoryError, match="columns= has the key 'fate'; choose from"):
        History.read(path, columns={"fate": "code"})


@pytest.mark.parametrize(
    ("added", "read", "code"),
    [
        ("12", "{1, 2}", 0),
        ("12", "frozenset({1, 2})", 0),
        ("ab", "['a', 'b']", 0),
        ("11", "(1,)", 0),
        ("12", "set()", 1),
        ("12", "1;2", 2),
        ("12", "{'n1': [1, 2]}", 2),
        ("12", "[[1, 2], [1, 2]]", 2),
    ],
)
def test_collections_in_a_cell(run: Any, added: str, read: str, code: int) -> None:
    assert run(ADDS.format(*added, read))[0] == code


@pytest.mark.parametrize(
    ("call", "read"),
    [("transfer", '{"a" "0.10"}'), ("write", '{"value" 1}'), ("add", f'"{"x" * 99}"')],
)
def test_a_read_of_the_wrong_type_is_rejected(run: Any, call: str, read: str) -> None:
    code, said = run(edn((call, "ok", "1"), ("read", "ok", read)))
    assert code == 2
    assert {"transfer": "not a number", "write": "{'value': 1}", "add": "xx..."}[call] in said


@pytest.mark.parametrize("call", ["add", "transfer", "generate"])
def test_a_workload_with_nothing_to_check_is_unknown(run: Any, call: str) -> None:
    reads = [("read", "info", "nil")] * (call != "generate")
    assert run(edn((call, "info", "1"), (call, "info", "1"), *reads))[0] == 3


def test_a_final_read_may_be_stale_as_in_jepsen(run: Any) -> None:
    reads = [("read", "ok", f"{each} :final? true") for each in ("[]", "[1]")]
    code, said = run(edn(("add", "ok", "1"), *reads))
    assert (code, "final read" in said) == (0, True)


def test_the_log_of_an_aborted_run(run: Any) -> None:
    code, said = run("2023-11-08 13:08:02,289\tINFO\t[runner] jepsen.core: Running test:\n")
    assert (code, "has no operations" in said) == (2, True)


def test_deletes_do_not_prevent_a_short_proof(run: Any) -> None:
    calls = [f"delete,{at}," if at % 3 == 0 else f"put,{at}," for at in range(60)] + ["get,,1"]
    rows = [f"a,k,{call},{at}.1,{at}.2\n" for at, call in enumerate(calls)]
    assert "These 3 calls" in run("client,key,op,value,result,start,end\n" + "".join(rows))[1]
