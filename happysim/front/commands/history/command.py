"""The options and main flow of `happysim history check`, and its linearizability check."""

from __future__ import annotations

import argparse
import importlib
import re
import sys
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from typing import Any

from rich.console import Console

from happysim.errors import HappysimError
from happysim.front.commands.history.consistency import Judged, judge_contract
from happysim.front.commands.history.transactions import TRANSACTIONS, check_transactions, counted
from happysim.front.discovery.property_files import import_file
from happysim.front.options import BAD_INPUT, UsageError, count, positive
from happysim.front.reporting.errors_as_text import error_as_text, short_path
from happysim.front.reporting.results import ResultStatus
from happysim.front.reporting.terminal import diagram_options, print_picture
from happysim.front.web.history_page import save_history_page
from happysim.histories.calls.transactions import FileTransactions
from happysim.histories.check.models import MODELS, model_of
from happysim.histories.check.registers import Registers, calls_of_registers
from happysim.histories.check.verdict import judge, wrong_part
from happysim.histories.fields.values import Values
from happysim.histories.files import FileHistory, read_file, read_history
from happysim.histories.recording import FileError
from happysim.histories.render.lanes import lanes
from happysim.spec.objects import SequentialObject, as_object

_WIDTH = 100
_REGISTERS = "registers"
_NAMES = (*MODELS, *TRANSACTIONS, _REGISTERS)


def add_history(commands: Any) -> None:
    """The command `history`, with its commands."""
    history = commands.add_parser("history", help="judge recorded calls of clients")
    own = history.add_subparsers(metavar="COMMAND", required=True)
    check = own.add_parser("check", help="is there an order in which one copy answers the same?")
    check.add_argument("files", nargs="+", type=Path, metavar="FILE")
    check.add_argument(
        "--model",
        metavar="|".join([*_NAMES, "module:Object"]),
        help="what the calls were made on; default: the first that takes them all",
    )
    check.add_argument(
        "--contract",
        metavar="NAME",
        help="of calls: linearizable (default), sequential, session, or some of read-your-writes, "
        "monotonic-reads, monotonic-writes, writes-follow-reads; of transactions: serializable "
        "(default), strict, snapshot, or another level",
    )
    check.add_argument("--initial", metavar="VALUE", help="what a register holds at first")
    check.add_argument(
        "--budget", type=count, metavar="N", help="configurations to try before giving up"
    )
    check.add_argument("--seconds", type=positive, metavar="S", help="for each file")
    check.add_argument("--memory-mib", type=positive, metavar="M", help="of this process")
    check.add_argument("--html", type=Path, metavar="FILE", help="draw all calls, as a page")
    check.set_defaults(run=_check)


def _check(options: argparse.Namespace, console: Console) -> int:
    if options.html is not None and len(options.files) > 1:
        raise UsageError("--html draws one history; name one file")
    read = _reader(options)
    codes = set()
    for path in options.files:
        try:
            codes.add(_check_file(path, read, options, console))
        except HappysimError as error:
            # The others are judged all the same.
            print(f"happysim: {error_as_text(error)}", file=sys.stderr)
            codes.add(BAD_INPUT)
    return next((code for code in (1, BAD_INPUT, 3) if code in codes), 0)


Reader = Callable[[Path], tuple[FileHistory, SequentialObject] | FileTransactions]


def _check_file(path: Path, read: Reader, options: argparse.Namespace, console: Console) -> int:
    given = read(path)
    if isinstance(given, FileTransactions):
        return check_transactions(path, given, options, console)
    found, object = given
    if options.contract is None or options.contract.lower() in ("linearizable", "linearizability"):
        judged = _judge_linearizable(found, object, options)
    else:
        judged = judge_contract(path, found, object, options)
    clients = len({call.client for call in found.recording.calls})
    size = f"{counted(len(found.calls), 'call')} of {counted(clients, 'client')}"
    console.out(f"{path}: {judged.text} ({size})", highlight=False)
    if judged.part is not None:
        drawing = diagram_options(console)
        drawing["width"] = drawing["width"] or _WIDTH
        print_picture(console, lanes(found, judged.part, **drawing))
        console.out(f"\n{judged.why}", highlight=False)
    if options.html is not None:
        verdict = "unknown" if judged.holds is None else judged.text
        save_history_page(found, verdict, judged.part, options.html, title=str(path))
        console.out(f"written: {short_path(options.html)}; open it in a browser", highlight=False)
    return int(ResultStatus.UNDECIDED.value if judged.holds is None else not judged.holds)


def _judge_linearizable(
    found: FileHistory, object: SequentialObject, options: argparse.Namespace
) -> Judged:
    verdict = judge(found, object, options.budget, options.seconds, options.memory_mib)
    if not verdict.broken:
        return Judged(verdict.holds or None, verdict.explanation)
    part = wrong_part(found, object, verdict)
    count = len(part.calls)
    if part.is_smallest:
        these = "This call is" if count == 1 else f"These {count} calls are"
        text = f"{these} wrong whenever the others took effect, if they did"
    else:
        text = f"The first {count:,} calls are wrong; the last of them are shown"
    return Judged(False, "not linearizable", part, f"{text}.")


# -- the object -----------------------------------------------------------------------------------


def _reader(options: argparse.Namespace) -> Reader:
    """What reads a file and finds the object for it."""
    name = options.model
    if name is None or name in _NAMES:
        initial = None if options.initial is None else Values(None).read(options.initial, 1)

        def by_name(path: Path) -> tuple[FileHistory, SequentialObject] | FileTransactions:
            found = read_file(path)
            if isinstance(found, FileTransactions):
                if name != _REGISTERS:
                    return found
                return calls_of_registers(found), Registers(initial)
            if name in (_REGISTERS, *TRANSACTIONS):
                raise FileError(f"{path}: its calls are no transactions; leave --model {name} out")
            return found, model_of(name, found.calls, initial)

        return by_name
    if options.initial is not None:
        raise UsageError("--initial is for registers; an object of your own has `initial`")
    object, module = _own_object(name)
    operations = _operations_of(object, module)
    return lambda path: (read_history(path, operations), object)


def _own_object(text: str) -> tuple[SequentialObject, ModuleType]:
    """The object `module:Object`, or `file.py:Object`, and the module that has it."""
    home, colon, name = text.rpartition(":")
    if not colon or not home or not name:
        raise UsageError(
            f"--model {text}: there is no such model; take {', '.join(_NAMES)}, "
            "or your own object as module:Object"
        )
    path = Path(home if home.endswith(".py") else f"{home.replace('.', '/')}.py")
    try:
        module = import_file(path, Path.cwd()) if path.exists() else importlib.import_module(home)
    except ImportError as error:
        raise UsageError(f"--model {text}: {home} cannot be imported: {error}") from error
    if not hasattr(module, name):
        raise UsageError(f"--model {text}: {home} has no {name}")
    made = getattr(module, name)
    return as_object(made() if isinstance(made, type) else made), module


def _operations_of(object: SequentialObject, module: ModuleType) -> dict[str, type]:
    """The classes beside an object, by the names that a file may have for them."""
    homes = [module, sys.modules.get(type(object).__module__, module)]
    return {
        re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower(): each
        for home in homes
        for name, each in vars(home).items()
        if isinstance(each, type) and not each.__module__.startswith("happysim.")
    }
