"""A handler that depends on a setting of a published library has no proof. Plain uses keep it."""

import base64
import calendar
import contextlib
import contextvars
import copy
import csv
import io
import itertools
import json
import logging
import mimetypes
import re
import socket
import sys
import warnings
from logging.handlers import BufferingHandler
from mimetypes import add_type, guess_type
from operator import attrgetter
from socket import setdefaulttimeout as set_timeout
from types import SimpleNamespace
from unittest.mock import AsyncMock, MagicMock, Mock, create_autospec
from urllib.parse import urlparse
from warnings import simplefilter as set_filter

import numpy as np
import pydantic
import pytest
import structlog
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from google.protobuf import json_format, struct_pb2
from rich.console import Console

from happysim.errors import DeterminismError
from tests.sandbox.test_suspect_state import check_with, is_caught

BRIEF_STEP = 33
RECURSION_LIMIT = sys.getrecursionlimit()
LOG = logging.getLogger(__name__)
BARE_LOG = logging.Logger("bare")
FLAGS = Mock()
FLAGS.beta.is_set = False
FLAGS.leader.return_value = FLAGS.a


def raises_a_warning():
    try:
        warnings.warn("old", FutureWarning, stacklevel=1)
    except FutureWarning:
        return True
    return False


SETTINGS = {
    "numpy's precision": (
        lambda is_set: np.set_printoptions(precision=2 if is_set else 8),
        lambda: str(np.array([1 / 3])) == "[0.33]",
    ),
    "numpy's errors": (
        lambda is_set: np.seterr(divide="ignore" if is_set else "warn"),
        lambda: np.geterr()["divide"] == "ignore",
    ),
    "structlog's context": (
        lambda is_set: structlog.contextvars.bind_contextvars(is_set=is_set),
        lambda: structlog.contextvars.get_contextvars().get("is_set"),
    ),
    "structlog's configuration": (
        lambda is_set: structlog.configure(cache_logger_on_first_use=is_set),
        lambda: structlog.get_config()["cache_logger_on_first_use"],
    ),
    "a logger's level": (
        lambda is_set: LOG.setLevel(logging.DEBUG if is_set else logging.NOTSET),
        lambda: LOG.level == logging.DEBUG,
    ),
    "an inherited level": (
        lambda is_set: logging.getLogger("tests").setLevel(10 if is_set else 0),
        lambda: LOG.isEnabledFor(logging.DEBUG),
    ),
    "the level of a logger that no code holds": (
        lambda is_set: logging.getLogger("unheld").setLevel(10 if is_set else 0),
        lambda: logging.getLogger("unheld").level == 10,
    ),
    "the level of a logger outside the hierarchy": (
        lambda is_set: BARE_LOG.setLevel(10 if is_set else 0),
        lambda: BARE_LOG.level == 10,
    ),
    "a filter of warnings": (
        lambda is_set: warnings.simplefilter("error" if is_set else "ignore", FutureWarning),
        raises_a_warning,
    ),
    "a filter of warnings, under another name": (
        lambda is_set: set_filter("error" if is_set else "ignore", FutureWarning),
        raises_a_warning,
    ),
    "a disabled logger": (
        lambda is_set: setattr(logging.getLogger("unheld"), "disabled", is_set),
        lambda: logging.getLogger("unheld").disabled,
    ),
    "disabled logging": (
        lambda is_set: logging.disable(logging.ERROR if is_set else logging.NOTSET),
        lambda: not LOG.isEnabledFor(logging.ERROR),
    ),
    "a global of the standard library": (
        lambda is_set: calendar.setfirstweekday(calendar.SUNDAY if is_set else calendar.MONDAY),
        lambda: calendar.firstweekday() == calendar.SUNDAY,
    ),
    "a logger's propagation": (
        lambda is_set: setattr(LOG, "propagate", not is_set),
        lambda: not LOG.propagate,
    ),
    "the name of a level": (
        lambda is_set: logging.addLevelName(10, "TRACE" if is_set else "DEBUG"),
        lambda: logging.getLevelName(10) == "TRACE",
    ),
    "the timeout of sockets": (
        lambda is_set: socket.setdefaulttimeout(1 if is_set else None),
        lambda: socket.getdefaulttimeout() == 1,
    ),
    "the timeout of sockets, under another name": (
        lambda is_set: set_timeout(1 if is_set else None),
        lambda: socket.getdefaulttimeout() == 1,
    ),
    "the limit of a CSV field": (
        lambda is_set: csv.field_size_limit(1 if is_set else 131_072),
        lambda: csv.field_size_limit() == 1,
    ),
    "the limit of recursion": (
        lambda is_set: sys.setrecursionlimit(RECURSION_LIMIT + is_set),
        lambda: sys.getrecursionlimit() > RECURSION_LIMIT,
    ),
    "a dialect of CSV": (
        lambda is_set: csv.register_dialect("brief", delimiter=";" if is_set else ","),
        lambda: "brief" in csv.list_dialects() and csv.get_dialect("brief").delimiter == ";",
    ),
    "a mock's result": (
        lambda is_set: setattr(FLAGS.gamma, "return_value", is_set),
        lambda: FLAGS.gamma() is True,
    ),
    "a mock's choice of another": (
        lambda is_set: setattr(FLAGS.leader, "return_value", FLAGS.b if is_set else FLAGS.a),
        lambda: FLAGS.leader() is FLAGS.b,
    ),
    "a mock's private attribute": (
        lambda is_set: setattr(FLAGS, "_is_up", is_set),
        lambda: vars(FLAGS).get("_is_up"),
    ),
    "a mock's attribute": (
        lambda is_set: setattr(FLAGS.beta, "is_set", is_set),
        lambda: FLAGS.beta.is_set,
    ),
}


@pytest.mark.parametrize("name", SETTINGS)
def test_a_brief_setting_leaves_no_proof(name, monkeypatch):
    change, is_set = SETTINGS[name]
    monkeypatch.setattr(logging, "_nameToLevel", logging.getLevelNamesMapping())
    design = (lambda step: change(step == BRIEF_STEP)), (lambda: not is_set())
    context = contextvars.copy_context()
    try:
        assert context.run(is_caught, *design, steps=40)
    finally:
        context.run(change, False)


def test_a_lasting_level_of_a_logger_that_no_code_holds_is_an_error():
    name = f"{__name__}.lasting"
    with pytest.raises(DeterminismError, match="levels of loggers"):
        check_with(
            lambda step: step == BRIEF_STEP and logging.getLogger(name).setLevel(logging.DEBUG),
            lambda: not logging.getLogger(name).isEnabledFor(logging.DEBUG),
            steps=40,
        )


def test_a_level_on_which_nothing_depends_keeps_the_proof():
    log = logging.getLogger(f"{__name__}.verbose")

    def write(step):
        log.setLevel(logging.DEBUG)
        log.debug("step %s", step)

    assert check_with(write, lambda: log.info("read") is None, steps=20).holds


@pytest.mark.parametrize("value", [False, None])
def test_a_value_that_replaces_a_child_of_a_mock_is_watched(value):
    app = Mock()
    assert is_caught(
        lambda step: step == BRIEF_STEP and setattr(app.config, "flag", value),
        lambda: app.config.flag,
        steps=40,
    )


def test_what_a_mock_wraps_is_watched():
    names = Mock(wraps=set())
    assert is_caught(
        lambda step: step == BRIEF_STEP and names.add("a"), lambda: not names.copy(), steps=40
    )


def test_a_mocked_function_keeps_the_proof_unless_its_result_changes():
    send = create_autospec(lambda text: None, return_value=True)
    assert check_with(lambda step: send(str(step)), lambda: send("a"), steps=20).holds
    assert is_caught(
        lambda step: setattr(send, "return_value", step != BRIEF_STEP), lambda: send("a"), steps=40
    )


def test_a_mock_that_fails_a_later_call_leaves_no_proof():
    service = Mock()
    service.ping.side_effect = itertools.chain([True] * 50, itertools.repeat(False))
    assert is_caught(lambda step: None, lambda: service.ping("a"))


@pytest.mark.parametrize("limit", [50, 10**9])
def test_a_handler_that_reads_the_record_of_a_mock_has_no_proof(limit):
    service = Mock()
    send = create_autospec(lambda text: None)
    flaky = Mock(side_effect=lambda: flaky.call_count < limit)
    for write, read in [
        (service.ping, lambda: service.ping.call_count < limit),
        (service.ping, lambda: len(service.method_calls) < limit),
        (service.ping, lambda: attrgetter("ping.call_count")(service) < limit),
        (send, lambda: len(send.call_args_list) < limit),
        (abs, lambda: flaky()),  # noqa: PLW0108
    ]:
        assert is_caught(write, read, steps=20)


def test_a_handler_that_reads_back_a_console_or_a_log_has_no_proof(caplog):
    console = Console(file=io.StringIO(), record=True)
    handler = BufferingHandler(10**9)
    logger = logging.Logger("buffered")
    logger.addHandler(handler)
    for write, read in [
        (console.print, lambda: "error" not in console.export_text(clear=False)),
        (logger.error, lambda: len(handler.buffer) < 10**9),
        (logger.error, lambda: len(logger.handlers[0].buffer) < 10**9),
        (LOG.error, lambda: len(caplog.records) < 10**9),
    ]:
        assert is_caught(write, read, steps=20)


def test_a_field_with_the_name_of_a_setter_keeps_the_proof():
    config = SimpleNamespace(umask=0o22)
    assert check_with(lambda step: None, lambda: config.umask > 0).holds


def test_a_setting_that_cannot_be_read_may_be_allowed():
    design = (lambda step: csv.register_dialect("plain")), (lambda: True)
    verdict = check_with(*design)
    assert verdict.is_sampled
    assert "state:register_dialect" in verdict.reason
    assert check_with(*design, allows=["state:register_dialect"]).holds


@pytest.mark.filterwarnings("ignore::FutureWarning")
def test_filters_of_warnings_on_which_nothing_depends_keep_the_proof():
    def write(step):
        warnings.filterwarnings("ignore", category=BytesWarning)
        with warnings.catch_warnings():
            warnings.simplefilter("error")
            assert raises_a_warning()

    assert check_with(write, lambda: not raises_a_warning(), steps=20).holds


def test_a_mock_that_only_answers_and_records_keeps_the_proof():
    service = MagicMock(region="north", client=AsyncMock())
    service.ping.return_value = True
    service.square.side_effect = lambda number: number**2
    service.close.side_effect = ConnectionError("closed")

    def write(step):
        service.client.fetch().close()
        with contextlib.suppress(ConnectionError):
            service.close()
        with service, service.audit.open(service.region) as file:
            file.write(service.square(step))

    assert check_with(write, lambda: service.ping("a"), steps=20).holds


def test_repeated_calls_leave_no_variable_in_the_context():
    def bound_names():
        check_with(lambda step: structlog.contextvars.bind_contextvars(term=step), lambda: True)
        return [variable.name for variable in contextvars.copy_context()]

    assert contextvars.Context().run(bound_names).count("structlog_term") == 1


@pytest.mark.parametrize("is_imported", [False, True], ids=["module", "function"])
def test_a_registry_of_the_standard_library_leaves_no_proof(is_imported, monkeypatch):
    monkeypatch.setattr(mimetypes, "_db", mimetypes.MimeTypes())
    if is_imported:
        design = (lambda step: add_type("a/b", ".acme")), (lambda: guess_type("a.acme")[0])
    else:
        design = (
            lambda step: mimetypes.add_type("a/b", ".acme"),
            lambda: mimetypes.guess_type("a.acme")[0],
        )
    assert is_caught(*design)


class Vote(pydantic.BaseModel):
    term: int
    voters: list[str] = []


def validates(step):
    vote = Vote.model_validate_json(Vote(term=step).model_copy().model_dump_json())
    assert vote.model_dump() == {"term": step, "voters": []}


def computes(step):
    with np.errstate(divide="ignore"):
        clock = np.maximum(np.arange(3), np.full(3, step))
    assert np.median(clock) == max(step, 1)
    assert str(clock).startswith("[")


def signs(step):
    digest = hashes.Hash(hashes.SHA256())
    digest.update(bytes([step]))
    message = digest.finalize()
    key = Ed25519PrivateKey.from_private_bytes(bytes(32))
    key.public_key().verify(key.sign(message), message)


def encodes(step):
    message = struct_pb2.Struct()
    message.update({"term": step})
    decoded = struct_pb2.Struct.FromString(message.SerializeToString())
    assert json.loads(json_format.MessageToJson(decoded)) == {"term": step}


def logs(step):
    structlog.get_logger().bind(step=step).info("voted")


def parses(step):
    url = urlparse(f"http://node{step}/index.html")
    assert re.fullmatch(f"node{step}", url.netloc)
    assert mimetypes.guess_type(url.path)[0] == "text/html"
    assert base64.b85decode(base64.b85encode(copy.deepcopy([b"a"])[0])) == b"a"


@pytest.mark.parametrize("use", [validates, computes, signs, encodes, logs, parses])
def test_a_plain_use_keeps_the_proof(use):
    mimetypes.init()  # If a handler loads them, the tables are too large to be put back.
    assert check_with(use, lambda: True, steps=100).holds
