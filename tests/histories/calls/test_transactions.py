"""Files of transactions, in the forms that Jepsen, Elle and a table have for them."""

from __future__ import annotations

from pathlib import Path

import pytest

from happysim import History, HistoryError, Transaction, isolation, read_transactions

EVENTS = """\
{:type :invoke, :f :txn, :process 0, :time 10, :value [[:r :x nil] [:append :y 1]]}
{:type :invoke, :f :txn, :process 1, :time 11, :value [[:append :x 1]]}
{:type :ok, :f :txn, :process 0, :time 12, :value [[:r :x [1]] [:append :y 1]]}
{:type :info, :f :txn, :process 1, :time 13, :value [[:append :x 1]]}
{:type :invoke, :f :txn, :process 0, :time 14, :value [[:r :x nil] [:append :y 2]]}
{:type :fail, :f :txn, :process 0, :time 15, :value [[:r :x nil] [:append :y 2]]}
"""


def read(folder: Path, name: str, text: str) -> list[Transaction]:
    file = folder / name
    file.write_text(text, encoding="utf-8")
    return read_transactions(file)


def test_events_say_how_each_transaction_ended(tmp_path: Path) -> None:
    assert read(tmp_path, "history.edn", EVENTS) == [
        ("0", [("r", "x", (1,)), ("append", "y", 1)], 0, 2, "committed"),
        ("1", [("append", "x", 1)], 1, None, "unknown"),
        ("0", [("r", "x", None), ("append", "y", 2)], 4, None, "aborted"),
    ]


def test_other_formats_say_the_same(tmp_path: Path) -> None:
    lines = [
        '{"type": "invoke", "process": 0, "f": "txn", "value": [["w", "x", 1], ["r", "y", null]]}',
        '{"type": "ok", "process": 0, "f": "txn", "value": [["w", "x", 1], ["r", "y", 2]]}',
    ]
    asked = [("w", "x", 1), ("r", "y", 2)]
    assert read(tmp_path, "lines.json", "\n".join(lines)) == [("0", asked, 0, 1, "committed")]
    assert read(tmp_path, "array.json", f"[{','.join(lines)}]") == [("0", asked, 0, 1, "committed")]
    table = 'client;value;start;end\n0;[[:w :x 1] [:r :y 2]];"0,5";"0,7"\n'
    assert read(tmp_path, "table.csv", table) == [("0", asked, 0, 1, "committed")]


def test_transactions_without_clients_have_no_times(tmp_path: Path) -> None:
    """Elle's own examples are written this way."""
    text = "".join(
        f"{{:type {kind}, :value {value}}}\n"
        for kind, value in [
            (":invoke", "[[:append :x 1] [:r :y nil]]"),
            (":ok", "[[:append :x 1] [:r :y [1]]]"),
            (":ok", "[[:append :x 2] [:append :y 1]]"),
            (":ok", "[[:r :x [1 2]]]"),
        ]
    )
    found = read(tmp_path, "example.edn", text)
    assert [each.client for each in found] == ["T1", "T2", "T3"]
    assert found[0] == ("T1", [("append", "x", 1), ("r", "y", (1,))], None, None, "committed")
    assert isolation(found).anomalies[0].name == "circular information flow (G1c)"


def test_an_invalid_transaction_is_rejected_with_its_line(tmp_path: Path) -> None:
    odd = EVENTS.replace("[:r :x [1]]", "[:add :x [1]]")
    with pytest.raises(HistoryError, match=r"odd\.edn, line 1: \('add', 'x', \(1,\)\) is not an"):
        read(tmp_path, "odd.edn", odd)
    table = "client,value,start,end\n0,[[:w :x 1]],1,2\n0,seven,3,4\n"
    with pytest.raises(HistoryError, match=r"line 3: 'seven' is not an operation of a transaction"):
        read(tmp_path, "table.csv", table)
    calls = "client,op,value,start,end,result\nann,write,1,0.1,0.2,\n"
    with pytest.raises(HistoryError, match=r"not transactions; check them with linearize\("):
        read(tmp_path, "calls.csv", calls)
    (tmp_path / "history.edn").write_text(EVENTS)
    with pytest.raises(HistoryError, match=r"are transactions; check them with isolation\("):
        History.read(tmp_path / "history.edn")
