"""The only module that imports z3, which it loads on first use."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from functools import partial
from types import SimpleNamespace
from typing import Any

from happysim.errors import HappysimError
from happysim.sandbox.signals import note_ctrl_c

_OLDEST = (4, 12)
# Values for z3's integer parameters.
_LARGEST, _NO_LIMIT = 2**31 - 1, 0
LATE, SPENT = "the time ran out", "the effort limit was reached"


class SolverMissingError(HappysimError):
    """z3 is not installed, or is too old. The message says what to install."""


def load_z3() -> Any:
    """Import and return z3. Raises `SolverMissingError`."""
    try:
        import z3  # noqa: PLC0415 - optional, and slow to load
    except Exception as error:  # a broken native library raises more than ImportError
        raise SolverMissingError(
            f"z3 cannot be loaded ({error}); install the package z3-solver"
        ) from None
    version = tuple(z3.get_version()[:2])
    if version < _OLDEST:
        has, wants = ".".join(map(str, version)), ".".join(map(str, _OLDEST))
        raise SolverMissingError(f"z3 {has} is too old; install z3-solver {wants} or newer")
    return z3


# Constructors of terms and solvers, which take a context argument.
_VALUES = ("BoolVal", "IntVal", "RealVal", "BitVecVal")
_VARIABLES = ("Bool", "FreshBool", "Int", "Real", "BitVec")
_SOLVERS = ("Solver", "SimpleSolver", "Optimize")
# Functions that get the context from their arguments, of which they have at least one.
_OF_TERMS = ("Not", "If", "Sum", "AtMost", "PbLe", "PbGe", "ULT", "ULE", "ToReal")
_OF_ANSWERS = ("is_true", "is_false", "sat", "unsat")


def fresh_z3() -> Any:
    """Return z3's API bound to a new context, for one query. Raises `SolverMissingError`.

    z3 orders terms by their number within the context. In a shared context, the model that it finds
    would depend on earlier queries.
    """
    z3 = load_z3()
    context = z3.Context()
    made = {
        name: partial(getattr(z3, name), ctx=context) for name in (*_VALUES, *_VARIABLES, *_SOLVERS)
    }
    shared = {name: getattr(z3, name) for name in (*_OF_TERMS, *_OF_ANSWERS)}
    return SimpleNamespace(
        And=_connective(z3, context, z3.Z3_mk_and),
        Or=_connective(z3, context, z3.Z3_mk_or),
        Implies=lambda one, other: z3.BoolRef(
            z3.Z3_mk_implies(context.ref(), one.as_ast(), other.as_ast()), context
        ),
        **made,
        **shared,
    )


def _connective(z3: Any, context: Any, make: Callable[..., Any]) -> Callable[..., Any]:
    """Return a fast `And` or `Or`, which takes terms as separate arguments or as a list.

    z3's own versions look up the sort of each term, which dominates the time to build a formula.
    """

    def joined(*terms: Any) -> Any:
        given = terms[0] if len(terms) == 1 and isinstance(terms[0], list) else terms
        asts = (z3.Ast * len(given))(*(term.as_ast() for term in given))
        return z3.BoolRef(make(context.ref(), len(given), asts), context)

    return joined


def z3_error() -> type[Exception]:
    """Return z3's exception class, or `SolverMissingError` if z3 is missing."""
    try:
        error: type[Exception] = load_z3().Z3Exception
    except SolverMissingError:
        return SolverMissingError
    return error


class Effort:
    """A budget of solver work in z3's resource units (`rlimit`). None means no limit.

    Unlike a time limit, it does not depend on the machine's load.
    """

    def __init__(self, most: int | None = None) -> None:
        self.left = most
        self._whole: Effort | None = None

    def portion(self, most: int) -> Effort:
        """Return a budget of at most `most` whose spending is also charged to this one."""
        made = Effort(most if self.left is None else min(most, self.left))
        made._whole = self
        return made

    @property
    def is_spent(self) -> bool:
        """Whether the budget is used up."""
        return self.left is not None and self.left <= 0

    def spend(self, work: int) -> None:
        """Charge `work` to this budget and to the one that it is a portion of."""
        if self.left is not None:
            self.left -= work
        if self._whole is not None:
            self._whole.spend(work)

    def check(self, solver: Any, seconds: float, *assumed: Any) -> bool | str:
        """Run `solver` within this budget and `seconds`; return whether it is satisfiable.

        `assumed` are additional assumptions. If z3 cannot decide, the result is the reason, as a
        string. z3 catches Ctrl-C while it solves, so this raises `KeyboardInterrupt` on its behalf.
        """
        if seconds <= 0:
            return LATE
        if self.is_spent:
            return SPENT
        # A solver keeps the limits of its last query, so always set both.
        # Rounded up, because a query that ended early would be taken for Ctrl-C.
        solver.set("timeout", math.ceil(min(seconds * 1000, _LARGEST)))
        began = time.perf_counter()
        found = self._run(solver, *assumed)
        if str(found) != "unknown":
            return str(found) == "sat"
        if self.is_spent:
            return SPENT
        return why_unknown(solver.reason_unknown(), time.perf_counter() - began >= 0.95 * seconds)

    def _run(self, solver: Any, *assumed: Any) -> Any:
        if self.left is None:
            solver.set("rlimit", _NO_LIMIT)
            return solver.check(*assumed)
        before = _work_of(solver)
        solver.set("rlimit", min(self.left, _LARGEST))
        found = solver.check(*assumed)
        self.spend(_work_of(solver) - before)
        return found


def _work_of(solver: Any) -> int:
    """Return the resource units that z3 has used so far."""
    return int(solver.statistics().get_key_value("rlimit count"))


def why_unknown(reason: str, is_late: bool = False) -> str:
    """Translate z3's `reason` for `unknown`. `is_late` means that its timeout has passed.

    z3 reports "canceled" both for Ctrl-C and for some limits. Raises `KeyboardInterrupt` for
    Ctrl-C.
    """
    if is_late or "timeout" in reason:
        return LATE
    if "cancel" in reason or "interrupt" in reason:
        note_ctrl_c()
        raise KeyboardInterrupt
    return f"the solver gave up: {reason}"
