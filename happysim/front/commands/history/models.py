"""`--model`: finds the model for a history, and checks the history against it."""

from __future__ import annotations

import argparse
import importlib
import re
import sys
from pathlib import Path
from types import ModuleType
from typing import NamedTuple

from happysim.front.commands.history.consistency import check_calls
from happysim.front.commands.history.result import HistoryResult
from happysim.front.commands.history.transactions import TRANSACTIONS, check_transactions
from happysim.front.commands.history.workloads import check_as_workload
from happysim.front.discovery.property_files import import_file
from happysim.front.options import UsageError
from happysim.histories.check.deletes import with_removals
from happysim.histories.check.locks import (
    OWNED_LOCK,
    with_owners,
    without_releases_by_others,
)
from happysim.histories.check.models import MODELS, model_name, model_of, without_nil_reads
from happysim.histories.check.register_transactions import Registers, calls_of_registers
from happysim.histories.check.workloads import WORKLOADS, workload_of
from happysim.histories.files import Contents, FileHistory
from happysim.histories.recording import FileError, Operations
from happysim.spec.linearizability.limits import Limits
from happysim.spec.objects import KeyValue, SequentialObject, as_object
from happysim.spec.queue_and_lock import Lock

_REGISTERS = "registers"
NAMES = (*MODELS, OWNED_LOCK, *WORKLOADS, *TRANSACTIONS, _REGISTERS)
# The names that Knossos, Elle and Maelstrom use.
ALIASES = {
    "cas-register": "cas", "lin-kv": "cas", "mutex": "lock", "fifo-queue": "queue",
    "multi-register": _REGISTERS, "g-set": "set-full", "g-counter": "pn-counter",
    "list-append": "append", "txn-list-append": "append",
    "rw-register": "rw", "txn-rw-register": "rw",
}  # fmt: skip


class OwnModel(NamedTuple):
    """A user's sequential specification, and the classes of its operations by name."""

    object: SequentialObject
    operations: Operations


def check_contents(
    contents: Contents, own: OwnModel | None, options: argparse.Namespace, limits: Limits
) -> HistoryResult:
    """Check the `contents` of a history file against the model of `--model`.

    `own` is the user's model, if any. Without `--model`, the model is detected from the operations.
    """
    recording, name = contents.recording, options.model
    if contents.are_transactions and name != _REGISTERS:
        return check_transactions(recording, options, limits)
    if not contents.are_transactions and name in (_REGISTERS, *TRANSACTIONS):
        raise FileError(f"its calls are not transactions; remove --model {name}")
    name = name or workload_of(recording)
    if name != "bank" and (options.total is not None or options.overdrafts):
        raise UsageError("--total and --negative-balances are for the bank workload")
    if name in WORKLOADS:
        return check_as_workload(name, recording, options, limits)
    if options.nil_reads == "any":
        recording = without_nil_reads(recording)
    if own is not None:
        found, object = FileHistory.of(recording, own.operations), own.object
    elif name == _REGISTERS:
        found, object = calls_of_registers(recording, limits), Registers(options.initial)
    elif name == OWNED_LOCK:
        found = FileHistory.of(recording)
        model_name("lock", found)
        found, object = with_owners(found), Lock()
    else:
        found = FileHistory.of(recording)
        name = model_name(name, found)
        object = model_of(name, found, options.initial)
        if name == "lock":
            found = without_releases_by_others(found)
        elif options.delete_results == "existed" and isinstance(object, KeyValue):
            found, object = with_removals(found, object)
    limits.check()
    made = check_calls(found, object, options, limits)
    made.model = name
    if own is None and name not in ("queue", "lock", OWNED_LOCK):
        made.initial = repr(getattr(object, "default", object.initial))
    return made


def own_model(text: str) -> OwnModel:
    """Import the user's model that `text` names, as `module:Object` or `file.py:Object`."""
    home, colon, name = text.rpartition(":")
    if not colon or not home or not name:
        raise UsageError(
            f"--model {text}: there is no such model; use {', '.join(NAMES)}, "
            "or your own as module:Object"
        )
    path = Path(home if home.endswith(".py") else f"{home.replace('.', '/')}.py")
    try:
        module = import_file(path, Path.cwd()) if path.exists() else importlib.import_module(home)
    except ImportError as error:
        raise UsageError(f"--model {text}: {home} cannot be imported: {error}") from error
    if not hasattr(module, name):
        raise UsageError(f"--model {text}: {home} has no {name}")
    made = getattr(module, name)
    object = as_object(made() if isinstance(made, type) else made)
    return OwnModel(object, _operations_of(object, module))


def _operations_of(object: SequentialObject, module: ModuleType) -> dict[str, type]:
    """Return the classes in the model's modules, by the names that a history may use for them."""
    homes = [module, sys.modules.get(type(object).__module__, module)]
    return {
        re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "_", name).lower(): each
        for home in homes
        for name, each in vars(home).items()
        if isinstance(each, type) and not each.__module__.startswith("happysim.")
    }
