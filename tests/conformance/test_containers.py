"""Logs of Docker and Kubernetes: split lines are joined, and containers are not one sequence."""

import json

import pytest

from happysim import Node, World, action, always, message, on
from happysim.logs import Event, LogError, check_log, log_mapping

PIECE = 16 * 1024


@message
class Order:
    pass


class Waiter(Node):
    @action
    def order(self, host):
        host.send("cook", Order())


class Cook(Node):
    @on(Order)
    def cook(self, host, sender, order):
        pass


def kitchen():
    return World.of(Waiter("waiter"), Cook("cook"))


class Train(Node):
    is_on_bridge: bool = False

    @action(when=lambda self: not self.is_on_bridge)
    def enter(self, host):
        self.is_on_bridge = True

    @action(when=lambda self: self.is_on_bridge)
    def leave(self, host):
        self.is_on_bridge = False


def bridge():
    return World.of(Train("east"), Train("west"))


@always(bridge)
def one_train(world):
    return not (world["east"].is_on_bridge and world["west"].is_on_bridge)


class Diary(Node):
    log: str = ""

    @action(over=["é", "x"])
    def write(self, host, letter):
        self.log = letter


def diary():
    return World.of(Diary("diary"))


@log_mapping(diary)
def diary_log(line):
    return Event("diary", "write", state={"log": line["log"]}, arguments={"letter": line["letter"]})


def stamp(second):
    return f"2026-03-01T10:00:{second:02}.000000000Z"


def docker_record(text, second=0, stream="stdout"):
    return json.dumps({"log": text, "stream": stream, "time": stamp(second)}) + "\n"


NAMED = {
    "Compose": lambda node, second, text: f"{node + '-1':9}| {stamp(second)} {text}\n",
    "Swarm": lambda node, second, text: f"{stamp(second)} {node}.1.x7@host    | {text}\n",
    "kubectl": lambda node, second, text: f"[pod/{node}-0/app] {stamp(second)} {text}\n",
    "stern": lambda node, second, text: f"{node}-0 app {stamp(second)} {text}\n",
    "grep": lambda node, second, text: f"pods/{node}/0.log:{stamp(second)} stdout F {text}\n",
    "grep -n": lambda node, second, text: f"{node}/0.log:7:{stamp(second)} stdout F {text}\n",
    "grep, any file": lambda node, second, text: f"{node}.txt:{stamp(second)} {text}\n",
    "grep, json-file": lambda node, second, text: f"{node}:" + docker_record(text + "\n", second),
    "grep, kubectl": lambda node, second, text: f"all:7:[pod/{node}/app] {stamp(second)} {text}\n",
}
UNNAMED = {
    "any prefix": lambda node, second, text: f"[{node}] {stamp(second)} {text}\n",
    "any prefix, CRI": lambda node, second, text: f"pod-{node}: {stamp(second)} stdout F {text}\n",
    "any prefix, json-file": lambda node, second, text: "> " + docker_record(text + "\n", second),
    "grep -n, one file": lambda node, second, text: f"{second}:{stamp(second)} {text}\n",
    "kubectl without prefix": lambda node, second, text: f"{stamp(second)} {text}\n",
    "CRI": lambda node, second, text: f"{stamp(second)} stdout F {text}\n",
    "json-file": lambda node, second, text: docker_record(text + "\n", second),
}
TIMED = NAMED | UNNAMED


def untimed(node, second, text):
    return f"{node}-1  | {text}\n"


def written(form, events):
    """Return the lines of `events`, such as "east enter 1, east leave 2", in the format `form`."""
    lines = []
    for node, name, second in map(str.split, events.split(",")):
        lines.append(form(node, int(second), json.dumps({"node": node, "name": name})))
    return "".join(lines)


@pytest.fixture
def check(tmp_path):
    def checked(model, *texts):
        paths = [tmp_path / f"{number}.log" for number in range(len(texts))]
        for path, text in zip(paths, texts, strict=True):
            path.write_bytes(text if isinstance(text, bytes) else text.encode())
        return check_log(model, *paths)

    return checked


OVERLAP = "east enter 1, east leave 3, west enter 2, west leave 4"


@pytest.mark.parametrize("form", [*TIMED.values(), untimed], ids=[*TIMED, "untimed"])
def test_a_container_that_is_printed_first_need_not_have_acted_first(form, check):
    events = "cook Order 2, cook Order 4, waiter order 1, waiter order 3"
    assert check(kitchen, written(form, events)).holds
    assert check(kitchen, written(form, f"cook Order 1, {events}")).broken


@pytest.mark.parametrize("form", TIMED.values(), ids=TIMED)
def test_timestamps_that_show_a_violation_are_not_a_pass(form, check):
    verdict = check(bridge, written(form, OVERLAP))
    assert (verdict.kind, verdict.violated, verdict.line) == ("unknown", one_train, 3)
    assert check(log_mapping(bridge, order="timestamps"), written(form, OVERLAP)).broken
    assert check(log_mapping(bridge, order="containers"), written(form, OVERLAP)).holds
    assert check(bridge, written(form, "east enter 1, west enter 2")).broken


def test_timestamps_order_several_files_whatever_their_zones_and_digits(check):
    east = written(UNNAMED["CRI"], "east enter 1, east leave 3")
    west = written(UNNAMED["CRI"], "west enter 3, west leave 4").replace("T10", "T09")
    assert check(bridge, east, west.replace(".000000000Z", ".1-01:00")).holds
    assert check(bridge, east, west.replace("03.000000000Z", "02.9-01:00")).unknown


def test_a_delivery_may_be_logged_before_its_sending(check):
    text = written(NAMED["Compose"], "cook Order 1, waiter order 2")
    verdict = check(kitchen, text)
    assert verdict.holds
    assert "not in the order of the timestamps" in str(verdict)
    assert check(log_mapping(kitchen, order="timestamps"), text).broken


def test_without_timestamps_only_containers_that_take_turns_suggest_an_order(check):
    grouped = check(bridge, written(untimed, "east enter 0, west enter 0, west leave 0"))
    assert grouped.holds
    assert "--timestamps" in str(grouped)
    live = written(untimed, "east enter 0, west enter 0, east leave 0, west leave 0")
    assert check(bridge, live).unknown
    assert check(log_mapping(bridge, order="file"), live).broken


def test_a_level_before_a_bar_is_not_a_container(check):
    levels = iter(["INFO ", "DEBUG", "INFO "])
    text = written(lambda *line: f"{next(levels)} | {line[2]}\n", OVERLAP.partition(",")[2])
    assert check(bridge, text).broken
    levels = iter(["INFO ", "DEBUG"])
    text = written(lambda *line: f"{next(levels)} | {line[2]}\n", "cook Order 0, waiter order 0")
    assert check(kitchen, text).broken


def test_the_order_between_the_streams_of_one_node_is_in_doubt(check):
    text = written(UNNAMED["CRI"], "east leave 1, east enter 2")
    assert check(bridge, text).broken
    assert check(bridge, text.replace("stdout", "stderr", 1)).unknown


def test_a_clock_that_is_set_back_does_not_reorder_a_container(check):
    for form in NAMED.values():
        assert check(bridge, written(form, "east enter 5, east leave 1")).holds


@pytest.mark.parametrize("form", UNNAMED.values(), ids=UNNAMED)
def test_without_names_only_the_user_can_say_that_a_clock_was_set_back(form, check):
    text = written(form, "east enter 5, east leave 1")
    verdict = check(bridge, text)
    assert verdict.unknown
    assert 'pass order="file" to log_mapping' in verdict.reason
    assert check(log_mapping(bridge, order="file"), text).holds


@pytest.mark.parametrize("form", UNNAMED.values(), ids=UNNAMED)
def test_the_pods_of_one_node_may_follow_each_other_without_names(form, check):
    events = "east enter 1, east enter 3, east leave 2, east leave 4"
    assert check(bridge, written(form, events)).holds
    assert check(log_mapping(bridge, order="timestamps"), written(form, events)).holds
    assert check(bridge, written(form, f"{events}, east leave 5")).broken
    with_slow_clock = "east enter 3, east enter 5, east leave 2, east leave 4"
    assert check(bridge, written(form, with_slow_clock)).unknown


@pytest.mark.slow
@pytest.mark.parametrize("form", TIMED.values(), ids=TIMED)
def test_pods_may_be_printed_in_chunks(form, check):
    events = "waiter order 1, cook Order 2, cook Order 4, waiter order 3"
    assert check(kitchen, written(form, events)).holds
    overlap = "west enter 0, west leave 0, " + OVERLAP
    assert check(bridge, written(form, overlap)).unknown


@pytest.mark.parametrize("form", UNNAMED.values(), ids=UNNAMED)
def test_pods_whose_lines_were_sorted_by_different_clocks_are_not_accused(form, check):
    text = written(form, "cook Order 1, waiter order 2")
    assert check(kitchen, text).unknown
    assert check(log_mapping(kitchen, order="file"), text).broken


@pytest.mark.parametrize(
    "heading", ["==> {}.log <==", "==== START logs for container app of pod default/{} ===="]
)
def test_a_heading_names_the_container_of_the_lines_below(heading, check):
    def form(node, second, text):
        return f"{heading.format(node)}\n{text}\n\n"

    assert check(kitchen, written(form, "cook Order 0, waiter order 0")).holds


@pytest.mark.slow
@pytest.mark.parametrize("prefix", ["{}/0.log:", "{}-1:12:", "{}.log:12:3456:", "12:"])
@pytest.mark.parametrize("record", ["CRI", "json-file", "kubectl", "kubectl without prefix"])
def test_the_context_that_grep_prints_belongs_to_the_file_of_its_match(prefix, record, check):
    def form(node, second, text):
        line = TIMED[record](node, second, text)
        if "leave" in text:
            return f"{prefix.format(node)}{line}--\n"
        return prefix.format(node).replace(":", "-") + line

    events = "east enter 1, east leave 2, east enter 5, west enter 3, west leave 4"
    verdict = check(bridge, written(form, events))
    assert (verdict.kind, verdict.events, verdict.warnings) == ("holds", 5, [])
    assert check(bridge, written(form, "east leave 1, east enter 2")).broken


def test_a_bad_order_is_an_error(check):
    with pytest.raises(LogError, match="pass a function of a line, or one of 'timestamps'"):
        log_mapping(bridge, order="time")
    with pytest.raises(LogError, match="line 1 has no timestamp"):
        check(log_mapping(bridge, order="timestamps"), written(untimed, OVERLAP))


def pieces_of(data):
    return [data[at : at + PIECE] for at in range(0, len(data), PIECE)]


def split_by_cri(data):
    *partial, last = pieces_of(data)
    start = stamp(0).encode()
    records = [b"%s stdout P %s\n%s stderr F busy\n" % (start, piece, start) for piece in partial]
    return b"".join(records) + b"%s stdout F %s\n" % (start, last)


def split_by_docker(data):
    pieces = [piece.decode(errors="replace") for piece in pieces_of(data + b"\n")]
    return docker_record("busy\n", stream="stderr").join(map(docker_record, pieces))


def split_by_docker_logs(data):
    return b"".join(b"%s %s" % (stamp(0).encode(), piece) for piece in pieces_of(data + b"\n"))


def long_event(letter, logged, at):
    """Return an event in which the value `logged` starts at the byte `at`."""
    start, end = '{"padding": "', '", "log": "'
    padding = " " * (at - len(start) - len(end))
    return f'{start}{padding}{end}{logged}", "letter": {json.dumps(letter)}}}'.encode()


@pytest.mark.parametrize("split", [split_by_cri, split_by_docker, split_by_docker_logs])
@pytest.mark.parametrize("at", [100, PIECE, 2 * PIECE + 5])
def test_a_line_that_a_runtime_has_split_is_one_event(split, at, check):
    verdict = check(diary_log, split(long_event("x", "x", at)))
    assert (verdict.kind, verdict.events, verdict.warnings) == ("holds", 1, [])
    verdict = check(diary_log, split(long_event("x", "y", at)))
    assert (verdict.kind, verdict.line) == ("broken", 1)


@pytest.mark.parametrize("banner", ["", "Küche\n"])
def test_a_split_inside_a_character_accuses_nobody(banner, check):
    event = long_event("é", "é", PIECE - 1)
    assert check(diary_log, banner.encode() + split_by_cri(event)).holds
    assert check(diary_log, banner + split_by_docker(event)).unknown


def test_a_split_line_without_its_end_keeps_a_log_from_passing(check):
    whole = split_by_cri(long_event("x", "x", 100))
    torn = split_by_cri(long_event("x", "y", PIECE)).splitlines(keepends=True)[0]
    verdict = check(diary_log, whole + torn)
    assert (verdict.kind, len(verdict.warnings)) == ("unknown", 1)


def test_a_mapping_may_unwrap_docker_s_records_itself(check):
    @log_mapping(diary)
    def unwrapping(record):
        if record["stream"] == "stdout":
            return diary_log.function(json.loads(record["log"]))
        return None

    banner = docker_record("busy\n", stream="stderr")
    assert check(unwrapping, banner + split_by_docker(long_event("x", "x", 100))).holds
    assert check(unwrapping, banner + split_by_docker(long_event("x", "y", 100))).broken
