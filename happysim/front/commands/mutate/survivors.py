"""The likely reason why a mutant has survived, from what its searches did differently."""

from __future__ import annotations

import ast
import enum
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from happysim.front.commands.mutate.mutants import Mutant
from happysim.front.commands.mutate.protocol_bugs import BUGS_OF_DISKS, Bug, ProtocolBug, bug_of
from happysim.front.commands.mutate.remedies import Remedy
from happysim.front.commands.mutate.searches import Behaviour
from happysim.front.commands.mutate.syntax import Function, last_name, lines_of, written_fields
from happysim.front.commands.mutate.trial import MutantStatus, Search
from happysim.front.commands.mutate.variations import Crashes

# A sample can miss a line by chance, unless the original's sample ran it this often.
_OFTEN = 20
_PURE_SYNCS = "sync", "fsync", "fdatasync"


class Reason(enum.Enum):
    """Why no property has killed a mutant."""

    NEVER_RAN = "it never ran"
    SAME_RUNS = "it changed no run"
    LESS_PROGRESS = "it only stopped progress"
    UNNOTICED = "no property noticed"


@dataclass(frozen=True)
class Finding:
    """All that is known about one mutant.

    Attributes:
        mutant: The mutant.
        status: Its outcome.
        detail: What has killed it, left it undecided, or suggests its `reason`.
        reason: Why it is alive, if it is.
        fields: The fields that its code writes or forgets, if it is `UNNOTICED`.
        lacks_fault: Whether no scenario has the kind of crash that could show it.
        remedy: The change of a scenario that would kill it, if one was found.
    """

    mutant: Mutant
    status: MutantStatus
    detail: str = ""
    reason: Reason | None = None
    fields: tuple[str, ...] = ()
    lacks_fault: bool = False
    remedy: Remedy | None = None


def explained(
    mutant: Mutant, source: str, searches: Sequence[Search], behaviours: Mapping[int, Behaviour]
) -> Finding:
    """Explain a survivor. `behaviours` are by number what `searches` saw with it."""
    pairs = [(one.behaviour, behaviours[one.number]) for one in searches]
    is_same = all(mutated.is_same_as(original) for original, mutated in pairs)
    if missing := _missing_fault(mutant, max(one.crashes for one in searches), is_same):
        return Finding(mutant, MutantStatus.SURVIVED, missing, Reason.SAME_RUNS, lacks_fault=True)
    if is_same:
        is_sample = not all(original.is_complete for original, _ in pairs)
        detail = "none of those that were sampled" if is_sample else ""
        return Finding(mutant, MutantStatus.SURVIVED, detail, Reason.SAME_RUNS)
    tree = ast.parse(source)
    # The other bugs of protocols allow new behaviour, even if some lines then no longer run.
    may_stall = bug_of(mutant) in (None, Bug.OVERWRITE)
    if may_stall and (lost := _lost_progress(mutant, tree, pairs)):
        return Finding(mutant, MutantStatus.SURVIVED, lost, Reason.LESS_PROGRESS)
    fields = _fields_of(mutant, tree)
    return Finding(mutant, MutantStatus.SURVIVED, reason=Reason.UNNOTICED, fields=fields)


def _missing_fault(mutant: Mutant, crashes: Crashes, is_same: bool) -> str:
    """Say which fault is missing, if no step can depend on what `mutant` keeps on its disk."""
    if bug_of(mutant) in BUGS_OF_DISKS and crashes is Crashes.NONE:
        return "no node crashes"
    if bug_of(mutant) is Bug.DROPPED_SYNC and crashes is Crashes.KEEPING_WRITES:
        # A call such as `self.save()` may also make the write.
        (statement,) = ast.parse(mutant.before).body
        only_syncs = isinstance(statement, ast.Expr) and last_name(statement.value) in _PURE_SYNCS
        if is_same or only_syncs:
            return "no crash loses unsynced writes"
    return ""


def _lost_progress(
    mutant: Mutant, tree: ast.Module, pairs: Sequence[tuple[Behaviour, Behaviour]]
) -> str:
    """Say what no longer happens with `mutant`, or return "" if it may do all that it did."""
    usual: set[int] = set()
    for original, mutated in pairs:
        least = 1 if mutated.is_complete else _OFTEN
        usual.update(line for line, count in original.path.counts.items() if count >= least)
    lost = usual.difference(*(mutated.path.counts for _, mutated in pairs))
    # A condition that is always true skips its other branch, and still lets more happen.
    if (function := _function_at(tree, mutant.line)) is not None and mutant.after != "False":
        lost.difference_update(lines_of(function))
    lost -= _rejections(tree)
    if lost:
        function = _function_at(tree, min(lost))
        return f"line {min(lost)}{f', in {function.name},' if function else ''} no longer runs"
    changed = [
        (original, mutated) for original, mutated in pairs if not mutated.is_same_as(original)
    ]
    if all(_does_less(mutated, original) for original, mutated in changed):
        return "it reaches fewer states, and no new one"
    return ""


def _does_less(mutated: Behaviour, original: Behaviour) -> bool:
    is_smaller = mutated.is_complete and mutated.states < original.states
    return (
        is_smaller and bool(mutated.local_states) and mutated.local_states <= original.local_states
    )


def _rejections(tree: ast.Module) -> set[int]:
    """Return the lines that only leave a function or a loop's turn, which is no progress."""
    leaving = ast.Return, ast.Continue, ast.Raise, ast.Pass
    return {node.lineno for node in ast.walk(tree) if isinstance(node, leaving)}


def _function_at(tree: ast.Module, line: int) -> Function | None:
    functions = (node for node in ast.walk(tree) if isinstance(node, Function))
    around = [function for function in functions if line in lines_of(function)]
    return around[-1] if around else None


def place_of(mutant: Mutant, source: str) -> str:
    """Return the name of the function of `mutant`, or of the one whose decorator it changes."""
    function = _function_at(ast.parse(source), mutant.line) if mutant.on_import else None
    parts = mutant.function, function.name if function else ""
    return ".".join(filter(None, parts)) or "the module"


def _fields_of(mutant: Mutant, tree: ast.Module) -> tuple[str, ...]:
    """Return the fields that the mutated statement writes, or else its function from there on."""
    if isinstance(mutant, ProtocolBug) and mutant.bug is Bug.FORGOTTEN_FIELD:
        return mutant.fields
    function = _function_at(tree, mutant.line)
    if function is None:
        return ()
    statements = [node for node in ast.walk(function) if isinstance(node, ast.stmt)]
    innermost = [node for node in statements if mutant.line in lines_of(node)][-1]
    if fields := written_fields(innermost):
        return tuple(fields)
    is_sync = bug_of(mutant) is Bug.DROPPED_SYNC
    if isinstance(innermost, ast.Expr) and not is_sync:
        return ()
    # A sync is for the writes before it, and a condition decides on those after it.
    nearby = [node for node in function.body if (node.lineno < mutant.line) == is_sync]
    return tuple(dict.fromkeys(name for node in nearby for name in written_fields(node)))
