"""A log may have prefixes, banners, tracebacks and torn lines, and no skipped event is hidden."""

import io
import json
import logging

import pytest

from happysim import Faults, Node, World, action, durable, unlimited
from happysim.conformance.containers import Line
from happysim.conformance.lines import parts_of
from happysim.logs import Event, LogError, check_log, log_mapping
from properties.support.sizes import sized
from tests.support.tables import combinations


class Till(Node):
    sold: int = durable(0)

    @action(when=lambda self: self.sold < 20)
    def sell(self, host):
        self.sold += 1


def shop():
    return World.of(Till("till"), faults=Faults(crashes=unlimited))


@log_mapping(shop, unlogged="crash")
def shop_log(line):
    if line["event"] == "sold":
        return Event("till", "sell", state={"sold": line["total"]})
    if line["event"] == "back":
        return [Event("till", ("sell", "crash")), Event("till", "restart")]
    return None


def sold(total):
    return json.dumps({"event": "sold", "total": total}) + "\n"


@pytest.fixture
def check(tmp_path):
    def checked(*texts, mapping=shop_log):
        paths = [tmp_path / f"{number}.log" for number in range(len(texts))]
        for path, text in zip(paths, texts, strict=True):
            path.write_text(text, encoding="utf-8")
        return check_log(mapping, *paths)

    return checked


def standard_logger(stream, formatter):
    logger = logging.Logger("shop.till")
    logger.addHandler(handler := logging.StreamHandler(stream))
    handler.setFormatter(formatter)
    return logger


def through_logging(form):
    def writer(stream):
        logger = standard_logger(stream, logging.Formatter(form))
        return lambda level, **values: getattr(logger, level)(json.dumps(values))

    return writer


def through_structlog(stream):
    structlog = pytest.importorskip("structlog", reason="needs structlog, of the extra dev")
    steps = structlog.processors
    chain = [steps.TimeStamper(), steps.ExceptionPrettyPrinter(stream), steps.JSONRenderer()]
    logger = structlog.wrap_logger(structlog.PrintLogger(stream), chain)
    return lambda level, **values: getattr(logger, level)(**values)


def through_json_logger(stream):
    module = pytest.importorskip("pythonjsonlogger.json", reason="needs python-json-logger")
    logger = standard_logger(stream, module.JsonFormatter())
    return lambda level, **values: getattr(logger, level)("till", extra=values)


WRITERS = {
    "message": through_logging("%(message)s"),
    "basicConfig": through_logging(logging.BASIC_FORMAT),
    "padded": through_logging("%(asctime)s [%(levelname)-8s] %(name)s: %(message)s"),
    "suffix": through_logging("%(levelname)s %(message)s (%(filename)s:%(lineno)d)"),
    "braces": through_logging("[%(asctime)s] {%(filename)s:%(lineno)d} %(message)s"),
    "structlog": through_structlog,
    "python-json-logger": through_json_logger,
}
PREFIXES = {
    "plain": "",
    "Compose": "\x1b[36mtill-1      | \x1b[0m",
    "kubectl": "[pod/till-7d9f/till] 2026-03-01T10:00:00.123456789Z ",
    "CRI": "2026-03-01T10:00:00.123456789+01:00 stderr F ",
}


def output_of(writer, totals):
    stream = io.StringIO()
    write = writer(stream)
    print(' * Serving {shop} on port 80\nLoaded {"workers": 2}\n42', file=stream)
    for total in totals:
        write("info", event="sold", total=total)
        try:
            int(json.dumps({"event": "sold", "total": 7}))
        except ValueError:
            write("exception", event="bad request")
    return stream.getvalue().splitlines(keepends=True)


@pytest.mark.parametrize(("prefix", "writer"), combinations(PREFIXES, WRITERS))
def test_a_service_s_output_has_the_verdict_of_its_events(writer, prefix, check):
    for totals, kind in ((1, 2, 3), "holds"), ((1, 2, 4), "broken"):
        lines = [PREFIXES[prefix] + each for each in output_of(WRITERS[writer], totals)]
        verdict = check("".join(lines))
        assert (verdict.kind, verdict.events, verdict.warnings) == (kind, 3, [])
        assert verdict.unmapped == len([each for each in lines if each.strip()]) - 3
    assert '"total": 4' in lines[verdict.line - 1]
    assert '"total": 4' in str(verdict).splitlines()[1]


@pytest.mark.parametrize(
    ("prefix", "banner"), combinations(["", "till-1 | ", "INFO:shop:"], ["", "Serving\n"])
)
def test_a_line_that_a_kill_tore_anywhere_is_a_lost_line(prefix, banner, check):
    line = prefix + json.dumps({"event": "sold", "by": {"id": 1}, "total": 2})
    for length in range(1, len(line), sized(11, 1)):
        start = f'{prefix}{sold(1)}{line[:length]}{banner}{prefix}{{"event": "back"}}\n{prefix}'
        fitting = check(start + sold(3))
        assert fitting.kind == ("unknown" if "{" in line[:length] else "holds")
        assert check(start + sold(4)).broken


@pytest.mark.parametrize(
    "damaged",
    [
        sold(2)[:-5] + "\n",
        sold(2)[4:],
        sold(2).replace('"', "'"),
        'got {"event": "sold"}\n',
        '  File "till.py", line 3, in sell\n    sel' + sold(2),
    ],
)
def test_a_mismatch_after_a_damaged_event_is_unknown(damaged, check):
    after = check(sold(1) + damaged + sold(3))
    assert after.unknown
    assert "looks like a damaged event" in str(after).partition("warning: ")[2]
    assert check(sold(1) + sold(3) + damaged).broken
    assert check(sold(1) + sold(3), damaged + '{"event": "idle"}\n').unknown
    fitting = check(sold(1) + damaged + sold(2))
    assert (fitting.kind, len(fitting.warnings)) == ("unknown", 1)


@pytest.mark.parametrize("prefix", ["", "INFO:shop:", "till-1 | "])
def test_a_last_line_that_is_cut_anywhere_keeps_a_log_from_passing(prefix, check):
    start = f"{prefix}{sold(1)}{prefix}{sold(2)}"
    violation = prefix + sold(9).strip()
    assert check(start).holds
    assert check(start + violation).broken
    for length in range(1, len(violation)):
        verdict = check(start + violation[:length])
        assert verdict.unknown
        assert "line 3 is cut off" in verdict.warnings[0]


@pytest.mark.parametrize(
    "damaged",
    [
        bytes(40),
        bytes(40) + b'{"event": "idle"}',
        b'{"event": "idle"}' + bytes(40),
        b'{"event": "so\0d", "total": 9}',
        b'{"event": "so\xecd", "total": 9}',
        b"9}",
        b"\xff" * 40,
        b"{9}",
        b"{event: sold, total: 9}",
        b"{ event: 'sold', total: 9 }",
        b"{\n  event: 'sold',\n  total: 9\n}",
        b"{event=sold, total=9}",
        b"DEBUG {'event': 'sold', 'total': 9}",
        b"{KeyError: {'id': 1}",
        b"Jan 05 10:00:00 shop till[1]: [48B blob data]",
        b"[1.2K blob data]",
        b"Binary file till.log matches",
        b"grep: till.log: binary file matches",
        b'{"event": "sold", "total": 9, "event": "idle"}',
        b'{"event": "sold", "total": 9, "total": 3}',
        '{"event": "idle", "t\ufffdtal": 9}'.encode(),
        b'"{""event"": ""sold"", ""total"": 9}"',
        '{"event": "so\ufffdd", "total": 9}'.encode(),
    ],
)
def test_a_line_with_lost_or_changed_bytes_keeps_a_log_from_passing(damaged, tmp_path):
    path = tmp_path / "till.log"
    path.write_bytes((sold(1) + sold(2)).encode() + damaged + b"\n")
    verdict = check_log(shop_log, path)
    assert verdict.unknown
    assert verdict.reason.startswith(f"line 3 of {path} is damaged")


@pytest.mark.parametrize("prefix", ["", "INFO:shop:"])
@pytest.mark.parametrize(
    "settings",
    [
        "{'workers': 2, 'host': 'a'}",
        "{Workers:2 Host:a}",
        "{ workers: 2, host: 'a' }",
        "{\n  workers: 2,\n  db: { host: 'a' }\n}",
        "{workers=2, host=a}",
        str({"workers": 2, "name": "Ann's"}),
        json.dumps({"workers": 2, "hosts": ["a"]}, indent=2),
    ],
)
def test_printed_settings_are_not_a_damaged_event(prefix, settings, check):
    assert check(f"{prefix}{settings}\n{prefix}{sold(1)}{prefix}{sold(2)}").holds


@pytest.mark.parametrize(
    "line",
    [
        "KeyError: {'total': 'x'}",
        "  Input should be valid [type=int, input_value={'total': 'x'}, input_type=dict]",
        "ValueError: invalid 'total': too high",
        '{"event": "bad request", "path": "/\ufffd"}',
        '{"event": "idle", "caller": "a.go", "caller": "b.go"}',
        '{"event": "sold", "total": 3, "total": 3}',
    ],
)
def test_a_line_that_can_hide_no_event_is_not_damaged(line, check):
    assert check(f"{sold(1)}{sold(2)}{line}\n").holds


@pytest.mark.parametrize(
    "read", [dict, lambda line: line.copy(), json.dumps, str, lambda line: [*line.values()]]
)
def test_a_lost_character_counts_however_the_mapping_reads_the_line(read, check):
    @log_mapping(shop)
    def searching(line):
        return Event("till", "sell") if "sold" in str(read(line)) else None

    assert check(sold(1) + '{"event": "s\ufffdld"}\n', mapping=searching).unknown


def test_lost_characters_may_have_been_the_key_that_the_mapping_looks_for(check):
    @log_mapping(shop)
    def by_key(line):
        return Event("till", "sell") if "total" in line else None

    assert check(sold(1) + '{"event": "sold", "by": "a\ufffd\ufffd"}\n', mapping=by_key).unknown


def test_an_indented_event_keeps_a_log_from_passing(check):
    violation = json.dumps({"event": "sold", "total": 9}, indent=2)
    assert check("".join(map(sold, range(1, 6))) + violation + "\n").unknown


def test_a_banner_in_a_code_page_is_only_unmapped(tmp_path):
    path = tmp_path / "till.log"
    path.write_bytes(f"Café opens\n{sold(1)}".encode("cp1252"))
    assert check_log(shop_log, path).holds


def test_each_object_of_a_line_is_searched_for_stray_bytes_alone():
    text = '{"a": 1} {"b": "\udce9"} {"c": 3}'
    assert [part.has_damaged_bytes for part in parts_of([Line(1, text)])] == [False, True, False]


def test_an_event_behind_an_unusual_prefix_is_checked_but_accuses_nobody(check):
    verdict = check(f"{sold(1)}INFO:shop:{sold(2)}{sold(3)}")
    assert (verdict.kind, verdict.events, verdict.warnings) == ("holds", 3, [])
    assert check("".join(f"{sold(e)}forwarded {sold(e)}" for e in (1, 2))).unknown


def test_the_default_name_of_a_thread_is_one_word_of_a_prefix(check):
    names = "MainThread", "Thread-1 (serve)", "Thread-2 (<lambda>)"
    verdict = check("".join(f"{e} {sold(n)}" for e, n in zip(names, (1, 2, 4), strict=True)))
    assert (verdict.kind, verdict.warnings) == ("broken", [])


def test_a_request_that_an_exception_quotes_is_not_a_damaged_event(check):
    failure = '  File "till.py", line 3, in sell\nValueError: bad request {"total": "two"}\n'
    verdict = check(sold(1) + '{"event": "idle"}\n' + failure + sold(3))
    assert (verdict.kind, verdict.warnings) == ("broken", [])


def test_an_error_shows_what_the_mapping_got(check):
    with pytest.raises(LogError, match=r"raised KeyError.* for \{\"log\": "):
        check(json.dumps({"log": sold(1), "stream": "stdout"}))
    indented = json.dumps({"event": "sold", "total": 1}, indent=2)
    with pytest.raises(LogError, match=r"the mapping returned none.*on one line"):
        check(f'Loaded {{"workers": 2}}\n{indented}')


def test_two_events_on_one_line_are_both_checked(check):
    assert check(sold(1).strip() + sold(2)).events == 2
    assert check(sold(1).strip() + sold(3)).broken


def test_a_log_does_not_pass_because_its_events_were_skipped(check):
    with pytest.raises(LogError, match="line 2 looks like a damaged event"):
        check(sold(1) + (sold(5) + sold(6)).replace('"', "'"))
    with pytest.raises(LogError, match="no line has a JSON object"):
        check("event=sold total=5\n")
    with pytest.raises(LogError, match="line 2: the mapping raised KeyError"):
        check(f'INFO {sold(1)}INFO {{"event": "sold"}}\n')
    assert check(sold(1), "event=sold total=5\n").unknown


def test_a_mapping_may_ask_for_prefixes_and_other_text(check):
    @log_mapping(shop, unlogged="crash", text_key="text")
    def with_text(line):
        node, _, rest = line["text"].partition(" | ")
        if rest == "Serving":
            return Event(node, "restart")
        return Event(node, "sell", state={"sold": line["total"]})

    verdict = check(f"till | {sold(1)}till | Serving\ntill | {sold(2)}", mapping=with_text)
    assert [each.kind for each in verdict.run.steps] == ["act", "crash", "restart", "act"]


def test_a_rejection_says_if_a_guard_is_false_or_the_start_may_be_missing(check):
    late = str(check("".join(map(sold, range(1, 22)))))
    assert "`sell`: its guard is false" in late
    assert "mid-run" not in late
    early = str(check(sold(8) + sold(9)))
    assert "mid-run" in early
    assert "guard" not in early
