"""Histories of events, as Jepsen and programs write them: each format gives the same calls."""

from __future__ import annotations

import csv
import io
import json
import re
from pathlib import Path
from typing import Any

import pytest

from happysim import Append, Cas, Get, History, Put, Read, Write
from happysim.errors import HappysimError
from happysim.histories.fields.dates import dated
from happysim.histories.files import read_history
from happysim.histories.recording import FileError
from happysim.spec.linearizability.limits import Limits
from tests.histories.recorded import verdict

# Two writes, of which one failed; an indeterminate one; and a read that overlaps it.
LINES = """\
{:process 0, :type :invoke, :f :write, :value 1, :time 10}
{:process 0, :type :ok, :f :write, :value 1, :time 20}
{:process 1, :type :invoke, :f :write, :value 7, :time 30}
{:process 1, :type :fail, :f :write, :value 7, :time 40}
{:process :nemesis, :type :info, :f :start, :time 45}
{:process 2, :type :invoke, :f :cas, :value [1 2], :time 50}
{:process 3, :type :invoke, :f :read, :value nil, :time 55}
{:process 2, :type :info, :f :cas, :value [1 2], :error :timeout, :time 60}
{:process 3, :type :ok, :f :read, :value 2, :time 70}
"""


def as_json(line: str) -> str:
    """Convert an EDN `line` to a JSON object."""
    line = re.sub(r":(\w+) ", r'"\1": ', line)
    line = re.sub(r":(\w+)(?=[,}])", r'"\1"', line)
    return line.replace("nil", "null").replace("[1 2]", "[1, 2]")


def as_log(line: str) -> str:
    """Convert an EDN `line` to the format that `jepsen.util` logs."""
    found = re.fullmatch(
        r"\{:process (\S+), :type (\S+), :f (\w*:\w+)(?:, :value ([^:]*))?, .*", line
    )
    assert found is not None
    process, kind, name, value = found.groups()
    return f"INFO  jepsen.util - {process}\t{kind}\t{name}\t{(value or 'nil').strip(', ')}"


def as_row(line: str) -> str:
    """Convert an EDN `line` to a row of a table."""
    cells = json.loads(as_json(line))
    value = cells.get("value")
    text = "" if value is None else str(value).strip("[]")
    return f'{cells["process"]},{cells["type"]},{cells["f"]},"{text}",{cells["time"]}'


MAPS = LINES.splitlines()
FORMS = {
    "a map a line": LINES,
    "a vector": f"; a comment\n[{LINES}]",
    "a list": f"({LINES})",
    "with tags": re.sub(r"(?m)^(?=.)", "#jepsen.history.Op", LINES),
    "a part left out": f"#_ {{:process 9}} {LINES}",
    "log": "\n".join(["INFO  jepsen.core - Starting", *map(as_log, MAPS), "done"]),
    "json lines": "\n".join(map(as_json, MAPS)),
    "a json array": f"[{','.join(map(as_json, MAPS))},]",
    "a json object": f'{{"name": "test", "history": [{",".join(map(as_json, MAPS))}]}}',
    "csv": "\n".join(["process,type,f,value,time", *map(as_row, MAPS), ""]),
}


@pytest.mark.parametrize("form", FORMS)
def test_every_format_gives_the_same_history(tmp_path: Path, form: str) -> None:
    path = tmp_path / "history"
    path.write_text(FORMS[form], encoding="utf-8")
    expected = (
        History()
        .invoke("0", Write(1))
        .complete("0", None)
        .invoke("2", Cas(1, 2))
        .invoke("3", Read())
        .complete("3", 2)
    )
    assert History.read(path) == expected


@pytest.mark.parametrize("write", [str, as_json])
@pytest.mark.parametrize("separator", [",", ";", "\t"])
def test_maps_that_a_spreadsheet_has_split_are_rejected(
    tmp_path: Path, separator: str, write: Any
) -> None:
    """A spreadsheet splits a line at each comma, and doubles the quotes in a cell."""
    lines = [write(line) for line in MAPS if ":cas" not in line and ":start" not in line]
    saved = io.StringIO()
    rows = csv.writer(saved, delimiter=separator)
    rows.writerows(line.replace(":value 2", ':value "b"').split(",") for line in lines)
    path = tmp_path / "history"
    path.write_text(saved.getvalue(), encoding="utf-8")
    with pytest.raises(FileError, match="a spreadsheet has saved as CSV"):
        History.read(path)


def test_faults_and_times_are_kept_for_pictures(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    path.write_text(LINES, encoding="utf-8")
    found = read_history(path)
    (fault,) = found.recording.faults
    assert (fault.name, fault.begin, fault.end) == ("start", 4, None)
    assert found.recording.clock[4] == pytest.approx(45e-9)
    assert found.recording.lines == [1, 6, 7]


def test_keys_stand_beside_values_or_in_a_field_of_their_own(tmp_path: Path) -> None:
    path = tmp_path / "history.edn"
    call = "{:process 0 :type :%s :f :%s %s}\n"
    path.write_text(
        call % ("invoke", "write", ":value [7 1]")
        + call % ("ok", "write", ":value [7 1]")
        + call % ("invoke", "read", ":value [7 nil]")
        + call % ("ok", "read", ":value [7 1]"),
        encoding="utf-8",
    )
    assert [each.operation for each in History.read(path).calls] == [Put(7, 1), Get(7)]
    assert History.read(path).calls[1].result == 1
    path.write_text(
        call % ("invoke", "append", ':key "k" :value "x"')
        + call % ("ok", "append", ':key "k" :value "x"')
        + call % ("invoke", "get", ':key "k" :value nil')
        + call % ("ok", "get", ':key "k" :value "x"'),
        encoding="utf-8",
    )
    assert [each.operation for each in History.read(path).calls] == [Append("k", "x"), Get("k")]


WRONG = {
    "two calls of one client at once": (
        [MAPS[0], MAPS[0]],
        "line 2: client '0' invokes 'write' while its 'write' of line 1 has no result",
    ),
    "a result without its call": ([MAPS[1]], "line 1: client '0' gets a result (ok), but has"),
    "a result of another call": (
        [MAPS[0], MAPS[1].replace("write", "read")],
        "line 2: client '0' gets a result of 'read', but has invoked 'write' on line 1",
    ),
    "an unknown type": (
        [MAPS[0].replace(":invoke", ":maybe")],
        "line 1: :maybe does not say how a call ended",
    ),
    "cut off": ([*MAPS[:2], MAPS[2][:30]], "line 3: '{' is never closed"),
    "a key twice": (["{:process 0 :process 1}"], "line 1: a map needs a value for each key"),
    "a bracket too many": ([MAPS[0], "]"], "line 2: ']' closes nothing"),
    "a transaction": (
        [MAPS[0].replace(":write", ":txn")],
        "line 1: unknown operation 'txn'",
    ),
}


@pytest.mark.parametrize("cause", WRONG)
def test_a_history_that_clients_cannot_produce_is_rejected(tmp_path: Path, cause: str) -> None:
    lines, message = WRONG[cause]
    with pytest.raises(FileError, match=re.escape(message)):
        verdict(tmp_path, "\n".join(lines))


def test_a_log_whose_operation_is_damaged_is_rejected(tmp_path: Path) -> None:
    damaged = FORMS["log"].replace(":ok\t:read\t2", ":ok")
    with pytest.raises(FileError, match="line 10: part of an operation"):
        verdict(tmp_path, damaged)


PREFIX = "INFO [2024-01-01 10:00:05,123] jepsen worker 1 - jepsen.util "


@pytest.mark.parametrize("prefix", ["", PREFIX])
def test_a_torn_completion_does_not_make_its_call_indeterminate(
    tmp_path: Path, prefix: str
) -> None:
    start = f"{prefix}2\t:invoke\t:write\t3\n{prefix}1\t:invoke\t:read\tnil\n"
    stale = f"{prefix}1\t:ok\t:read\t17"
    following = f"{prefix}2\t:ok\t:write\t3\n"
    cuts = range(1, stale.index("read") + 3)
    torn = [stale[:at] + end for at in cuts for end in ("\n", "")]
    torn += [stale[at:] + "\n" for at in range(len(prefix) + 1, len(stale))]
    for remains in torn:
        with pytest.raises(FileError, match=r"line [34]: "):
            verdict(tmp_path, start + remains + following)


@pytest.mark.parametrize(
    "rest",
    [
        "",
        "INFO [2024-01-01 10:00:06,000] main - jepsen.core Tearing down\n\n{:valid? true,\n 3}\n",
        "WARN jepsen.generator.interpreter - Process 1 crashed\nSTDOUT:\n17\n\tat a.b(c.clj:1)\n",
    ],
)
def test_a_log_may_leave_a_call_open(tmp_path: Path, rest: str) -> None:
    lines = ["1\t:invoke\t:write\t3", "2\t:invoke\t:read\tnil", "2\t:ok\t:read\t3"]
    log = "".join(f"{PREFIX}{line}\n" for line in lines)
    assert verdict(tmp_path, log + rest) == "linearizable"


@pytest.mark.parametrize("rest", ["", "\t"])
def test_a_log_that_is_cut_before_its_last_value_is_rejected(tmp_path: Path, rest: str) -> None:
    """The read would count as one of nil, which is a violation that never happened."""
    path = tmp_path / "jepsen.log"
    path.write_text(f"0 :invoke :write 1\n0 :ok :write 1\n0 :invoke :read nil\n0 :ok :read{rest}")
    with pytest.raises(HappysimError, match=r"line 4: .* may have been cut off"):
        History.read(path)


def test_lines_that_are_out_of_order_are_rejected(tmp_path: Path) -> None:
    """Accepting them would give the verdict on a different history."""
    rows = "1,invoke,write,1,1\n1,ok,write,1,2\n1,invoke,write,2,5\n1,ok,write,2,6\n"
    rows += "2,invoke,read,,3\n2,ok,read,1,4\n"
    with pytest.raises(FileError, match="line 6: its time 3 is before that of line 5"):
        verdict(tmp_path, f"client,type,op,value,time\n{rows}")
    numbered = [
        f"{row},{number}" for row, number in zip(rows.split(), (0, 1, 4, 5, 2, 3), strict=True)
    ]
    text = "\n".join(["client,type,op,value,time,index", *numbered])
    assert verdict(tmp_path, f"{text}\n") == "linearizable"


def test_times_of_several_zones_are_one_order() -> None:
    """Delhi is five and a half hours ahead."""
    texts = ["2024-03-04T10:00:00+05:30", "2024-03-04T04:20:00+00:00", "2024-03-04T04:45:00Z"]
    found = dated([*enumerate(texts, 1)], Limits())
    assert found is not None
    assert sorted(texts, key=found.__getitem__) == [texts[1], texts[0], texts[2]]
