"""`happysim history check` reads each file as it is meant, and says so if that is unclear."""

from __future__ import annotations

import gzip
import json
from pathlib import Path

import pytest

from benchmarks.models.histories import RECORDED
from happysim import History, read_transactions
from happysim.content.input_files import NESTING_MAX
from properties.support.sizes import sized
from tests.support.project import Project


def edn(*calls: str) -> str:
    """Return sequential calls, each written `f|argument|result|type|more keys`, as events."""
    lines = []
    for client, call in enumerate(calls):
        f, value, result, kind, more = [*call.split("|"), "", "", "", ""][:5]
        start = f"{{:process {client}, :f :{f}, :type"
        lines.append(f"{start} :invoke, :value {value or 'nil'}}}\n")
        lines.append(f"{start} :{kind or 'ok'}, :value {result or value or 'nil'} {more}}}\n")
    return "".join(lines)


def table(more: str, *rows: str) -> str:
    """Return sequential calls, each written `op,value,result` and then the `more` columns."""
    lines = [f"start,end,op,value,result{more}", *(f"{n},{n}.5,{x}" for n, x in enumerate(rows))]
    return "\n".join([*lines, ""])


SAW_OLD, SAW_NEW = "read,,1,", "read,,2,"
KEYED = ("write,1,,a", "write,2,,b", "read,,1,a")
PAIRS = edn("write|[1 5]", "write|[2 6]", "read|[1 5]")
NIL_READ = edn("write|1", "read")
STALE_SET = edn("add|1", "read||#{}", "read||#{1}")
# The file, the options, the exit code, and a part of the output.
CASES = {
    "string": (edn("write|7", 'read||"7"'), "", 1, 'with --values loose the verdict is "linear'),
    "loose": (edn("write|7", 'read||"7"'), "--values loose", 0, ""),
    "keyword": (edn("write|:a", 'read||"a"'), "", 1, "--values loose"),
    "typed keys": (edn('write|["2" 1]', 'read|["2.0" nil]|["2.0" 1]'), "", 1, "2 keys from [key"),
    "extra keys": (edn("write|1", "read||1||:status 5 :result 2 :start 1 :end 2 :node :a :key 3"),
                   "", 0, "ignored: status, result, start, end, node, key"),
    "timeout": (table("", "write,1,ok", "write,2,Timed out", "read,,1"), "", 0, "1 indeterminate"),
    "failure": (table("", "write,1,ok", "write,2,fail", "read,,2"), "", 1, "1 failed"),
    "read timeout": (table("", "write,1,", "read,,timeout"), "", 0, "1 indeterminate"),
    "words as data": (table("", "write,failed,", "write,done,", "read,,failed"), "", 1, "3 ok"),
    "error": (table(",error", "write,1,,", "write,2,,timeout", SAW_NEW), "", 0, "1 indeterminate"),
    "harmless error": (table(",ok", "write,1,,true", "write,2,,false", SAW_OLD), "", 0, ""),
    "unclear error": (table(",ok", "write,1,,1", "write,2,,0", SAW_NEW), "", 2, "--errors fail"),
    "errors fail": (table(",error", "write,2,,refused", SAW_NEW), "--errors fail", 1, ""),
    "errors info": (table(",error", "write,2,,refused", SAW_NEW), "--errors info", 0, ""),
    "event with an error": ("client,event,op,value,status\na,call,write,1,\n"
                            "a,return,write,1,timeout\n"
                            "b,call,read,,\nb,return,read,,ok\n", "", 0, "1 indeterminate"),
    "owner zero": (edn("acquire|1", "acquire|0"), "", 1, "model lock"),
    "owners repeated": (table("", "acquire,1,1", "acquire,0,0"), "", 1, ""),
    "flags": (table("", "acquire,5,1", "acquire,0,0"), "", 0, ""),
    "lock column": (table(",lock", "acquire,,ok,a", "acquire,,ok,b"), "", 0, "2 keys"),
    "loose bank": (edn('read||{0 "5" 1 5}', "read||{0 4 1 6}"), "--values loose", 0, "bank"),
    "expected": ("process,type,f,value,expected,new\n0,invoke,write,1,,\n0,ok,write,1,,\n"
                 "0,invoke,cas,,1,2\n0,ok,cas,,1,2\n", "", 0, "model cas"),
    "keyed locks": (edn("acquire|[1 nil]", "acquire|[2 nil]"), "", 0, "2 keys"),
    "keyed queues": (edn("enqueue|[1 5]", "enqueue|[2 6]", "dequeue|[2 nil]|[2 6]"), "", 0, ""),
    "keyed swaps": (edn("write|[1 3]", "cas|[1 [3 4]]"), "", 0, "1 key "),
    "pairs?": (PAIRS, "", 2, '"not linearizable" with --keys none, but "linearizable" with --keys'),
    "pairs": (PAIRS, "--keys pairs", 0, ""),
    "no pairs": (PAIRS, "--keys none", 1, "no keys"),
    "key column?": (table(",doc", *KEYED), "", 2, "with --column key=doc"),
    "key column": (table(",doc", *KEYED), "--column key=doc", 0, "doc (as key)"),
    "no key column": (table(",doc", *KEYED), "--column key=", 1, "ignored: doc"),
    "missing column": (table(",doc", *KEYED), "--column key=dog", 2, "no column 'dog'"),
    "nil read": (NIL_READ, "", 1, "which Knossos treats as matching any value"),
    "nil read allowed": (NIL_READ, "--nil-reads any", 0, ""),
    "initial value": (edn("read||0"), "", 1, "with --initial 0"),
    "all failed": (edn("write|1||fail"), "", 3, "unknown: no call succeeded"),
    "none committed": (edn("txn|[[:w 1 1]]||info"), "", 3, "no transaction committed"),
    "set": (edn("add|1", "add|2", "add|3||info", "read||#{2}"), "", 1, "invalid: 1 lost element"),
    "set in a table": (table("", "add,1,", "add,2,", "read,,#{2 1}"), "", 0, "model set"),
    "keyed sets": (edn("add|[1 5]", "add|[2 6]", "read|[1 nil]|[1 [5]]", "read|[2 nil]|[2 []]"),
                   "", 1, "lost element for key 2"),
    "stale set": (STALE_SET, "", 0, "some reads are stale, first on line 3"),
    "strict set": (STALE_SET, "--contract linearizable", 1, "1 stale element"),
    "duplicates": (edn("add|1", "read||[1 1]"), "--model g-set", 1, "1 duplicate element"),
    "final read": (edn("broadcast|1", "read||[]||:final? true", "read||[1]"), "", 0, "lacks 1"),
    "set or counter": (edn("add|1", "add|2"), "", 2, "--model set or --model counter"),
    "stale counter": (edn("add|2", "read||0", "read||2"), "", 1, "must be 2"),
    "bank in a table": (table("", "read,,{0 5 1 5}", "read,,{0 5 1 4}"), "", 1, "add up to 9"),
    "wrong workload": (edn("write|1"), "--model bank", 2, "bank workload has no operation 'write'"),
    "log": ("0\t:invoke\t:write\t1\n0\t:info\t:write\t1\tcan't (\" go\n :ok \"#{1}\"\n", "", 3,
            "no call succeeded (1 call"),
    "no time": (NIL_READ, "--seconds 1e-9", 3, "unknown: the time limit was reached"),
    "no memory": (edn("txn|[[:w 1 1]]"), "--memory-mib 1", 3, "more than 1 MiB"),
}  # fmt: skip


@pytest.mark.parametrize("case", [*CASES][:: sized(3, 1)])
def test_a_file_gets_its_verdict(project: Project, case: str) -> None:
    text, options, code, said = CASES[case]
    project.write("h", text)
    done = project.run("history", "check", "h", *options.split())
    assert (done.code, said in done.out + done.err) == (code, True), done


def test_the_folder_of_a_run_stands_for_its_history(project: Project) -> None:
    Path("store/latest").mkdir(parents=True)
    assert "this folder has none of history.edn" in project.run("history", "check", "store").err
    Path("store/latest/history.edn.gz").write_bytes(gzip.compress(NIL_READ.encode()))
    assert [project.run("history", "check", x).code for x in ("store", "store/latest")] == [1, 1]
    assert len(History.read("store").calls) == 2


def test_bytes_of_another_encoding_are_rejected_with_their_line(project: Project) -> None:
    log = '0 :invoke :write "é"\n0 :ok :write "é"\n'.encode()
    Path("h").write_bytes(log + b'0 :invoke :write "\xe9"\n')
    assert "a character in line 3 is not valid UTF-8" in project.run("history", "check", "h").err


@pytest.mark.parametrize(
    "form",
    ["edn", "map", '{"op": "read", "start": 1, "end": 2, "result": %s}', table("", "read,,%s")],
)
def test_nesting_is_checked_up_to_its_limit_and_rejected_beyond(
    project: Project, form: str
) -> None:
    for depth, code in ((NESTING_MAX - 1, 1), (NESTING_MAX + 2, 2), (100_000, 2)):
        value = "{1 " * depth + "1" + "}" * depth if form == "map" else "[" * depth + "]" * depth
        project.write("h", form % value if "%" in form else edn("write|[1]", f"read||{value}"))
        done = project.run("history", "check", "h")
        assert (done.code, "nested more than 100 levels" in done.err) == (code, code == 2)


@pytest.mark.parametrize("pack", [bytes, gzip.compress])
def test_the_size_limit_applies_after_decompression(
    project: Project, monkeypatch: pytest.MonkeyPatch, pack: type[bytes]
) -> None:
    monkeypatch.setattr("happysim.histories.formats.source.FILE_MAX", 1 << 20)
    Path("h").write_bytes(pack(NIL_READ.encode() + b" " * (2 << 20)))
    assert "more than 1 MiB, which is the limit" in project.run("history", "check", "h").err


def test_the_memory_limit_ends_reading_midway(
    project: Project, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The damaged end of the file is never reached."""
    used = iter(range(0, 10_000, 10))
    monkeypatch.setattr("happysim.spec.linearizability.limits.used_mib", lambda: next(used))
    project.write("h", NIL_READ * 5000 + "{")
    assert project.run("history", "check", "h", "--memory-mib", "70").code == 3


def test_programs_get_keywords_as_strings_unless_that_merges_values(tmp_path: Path) -> None:
    (tmp_path / "h").write_text(edn("txn|[[:w :x 1]]"))
    assert read_transactions(tmp_path / "h")[0].operations == [("w", "x", 1)]
    (tmp_path / "h").write_text(edn('txn|[[:w :x 1] [:w "x" 1]]'))
    first, second = read_transactions(tmp_path / "h")[0].operations
    assert first != second


def test_json_has_the_reading_and_the_evidence(project: Project) -> None:
    project.write("set.edn", edn("add|0||fail", "add|1", "read||#{}||:node 1"))
    project.write("txn.edn", edn("txn|[[:w 1 1]]||fail", "txn|[[:r 1 nil]]|[[:r 1 1]]"))
    done = project.run("history", "check", "set.edn", "txn.edn", "absent", "--json")
    document = json.loads(done.out)
    of_set, of_txn = (each["details"] for each in document["results"])
    assert (done.code, [each["file"] for each in document["errors"]]) == (1, ["absent"])
    assert (of_set["model"], of_set["ignored"], of_set["columns"]["op"]) == ("set", ["node"], "f")
    assert [(each["line"], each["operation"]) for each in of_set["calls"]] == [
        (3, "add"),
        (5, "read"),
    ]
    assert of_txn["anomalies"] == ["aborted read (G1a)"]
    assert [each["outcome"] for each in of_txn["calls"]] == ["fail", "ok"]
    pytest.importorskip("jsonschema")
    from tests.support.json_output import document_of  # noqa: PLC0415 - needs jsonschema

    assert document_of(done.out) == document


@pytest.mark.slow
@pytest.mark.skipif(RECORDED is None, reason="no folder shared beside this project")
def test_the_published_verdicts_of_workloads_agree(project: Project) -> None:
    assert RECORDED is not None
    folder = RECORDED.parent / "workloads"
    for name, is_valid in json.loads((folder / "expected.json").read_text()).items():
        code = project.run("history", "check", str(folder / name)).code
        assert code in ((0,) if is_valid else (1, 3)), name
