"""Each fault that is planted in the search over sets of local states fails the comparison."""

from __future__ import annotations

import inspect
import sys
import textwrap
from typing import Any, NamedTuple

import pytest

from happysim.kernel.state_sets import cover, process
from happysim.kernel.state_sets.boxes import Boxes
from happysim.kernel.state_sets.combinations import Combinations
from happysim.kernel.state_sets.cover import Cover
from happysim.kernel.state_sets.process import Process
from happysim.kernel.switch import VARIABLE
from happysim.search.exhaustive.message_liveness import MessageLiveness
from happysim.search.state_sets import chosen_bound
from happysim.search.state_sets.attempt import Attempt
from happysim.search.state_sets.bound_evidence import BoundEvidence
from happysim.search.state_sets.checks import Check, ConstraintCheck, RaiseCheck
from happysim.search.state_sets.convergence import AgreementCheck
from happysim.search.state_sets.dead_fields import DeadFields
from happysim.search.state_sets.free_messages import FreeMode
from happysim.search.state_sets.model import Model
from happysim.search.state_sets.prover import Prover
from happysim.search.state_sets.repeated_steps import RepeatedSteps
from happysim.search.state_sets.run_sizes import RunSizes
from happysim.search.state_sets.shared_state import SharedStates
from happysim.search.state_sets.weaker_network import OrderedSteps, TcpSteps
from properties.support.sizes import sized
from tests.oracles.state_sets_comparison import Case, Disagreement
from tests.support.kernels import one_kernel

pytestmark = one_kernel


class Fault(NamedTuple):
    """Replaces the text `right` by `wrong` in the `function` of a class or a module, its `owner`.

    `seed` is that of a protocol of `family` that shows it. Others are tried if it does not.
    """

    owner: Any
    function: str
    right: str
    wrong: str
    seed: int
    family: str = "phased"

    def plant(self, patch: pytest.MonkeyPatch) -> None:
        function = getattr(self.owner, self.function)
        source = textwrap.dedent(inspect.getsource(function))
        assert source.count(self.right) == 1, f"{self.function} has changed; update the fault"
        defined: dict[str, Any] = {}
        names = vars(sys.modules[function.__module__])
        exec(source.replace(self.right, self.wrong), names, defined)
        patch.setattr(self.owner, self.function, defined[self.function])


FAULTS = {
    "subsumption ignores inboxes": Fault(cover, "_has_as_much", "not b & ~a", "True", seed=31),
    "subsumption ignores the budget of crashes": Fault(
        cover, "_has_as_much", "large.crashes_left >= small.crashes_left", "True", seed=1
    ),
    "subsumption ignores the crashes of members": Fault(
        Cover, "_is_superset", "costs[each] <= crashes", "True", seed=486
    ),
    "eager sends lose members": Fault(
        process, "_leads_to_all", "len(costs)", "len(reached)", seed=2
    ),
    "dead messages are never relearned": Fault(
        MessageLiveness, "learn", "return not any(", "return True or any(", seed=4
    ),
    "closures outlive their dead messages": Fault(
        Process, "begin_pass", "self._closures.clear()", "pass", seed=229
    ),
    "pending messages are not consumed": Fault(
        Process, "_new_arcs", "step.consumes", "False", seed=4
    ),
    "two copies in one step are one": Fault(
        Boxes, "after", "in sends", "in sorted({*sends})", seed=23
    ),
    "a loop repeats although its message is pending": Fault(
        Model, "_computed_steps", "crashes or is_pending", "crashes", seed=36
    ),
    "messages are never duplicated": Fault(
        Model, "_computed_steps", "graph.tables.faults.duplicates", "False", seed=56
    ),
    "the constraint is not checked on exits": Fault(
        ConstraintCheck, "evaluate", "result.local and", "leaving or result.local and", seed=66
    ),
    "the constraint is checked only on exits": Fault(
        ConstraintCheck, "evaluate", "result.local and", "not leaving or result.local and", seed=15
    ),
    "a proof hides that the constraint has cut": Fault(
        ConstraintCheck, "evaluate", "|= leaving is not None", "= False", seed=4
    ),
    "classes are never refined": Fault(
        Check, "_refine", "self._known_reads.issuperset(reads)", "True", seed=0
    ),
    "a handler that raises is ignored": Fault(RaiseCheck, "evaluate", "FAILED", "PASSED", seed=85),
    "the crashes of a combination are not summed": Fault(
        Combinations, "_combine", "crashes_left - crashes", "crashes_left", seed=6
    ),
    "a move gives its crashes back": Fault(Boxes, "after", " - move.crashes", "", seed=22),
    "restarts are never tracked": Fault(
        SharedStates, "__init__", "left >= needed", "True", seed=269
    ),
    "down_max is ignored": Fault(SharedStates, "changed", "if is_too_many or", "if", seed=8),
    "changes of the history are silent": Fault(
        SharedStates, "change_of", "effect.record if self.keeps_history else 0", "0", seed=0
    ),
    "a proof within its own bound counts as whole": Fault(
        Prover, "_conclude", "growth is None or not cuts", "True", seed=8
    ),
    "the condition of a bounded proof is too wide": Fault(
        chosen_bound, "_as_code", "growth.limit(quantity)", "growth.limit(quantity) + 1", seed=426
    ),
    "ordered links skip a delivery that only sends": Fault(
        OrderedSteps, "delivery_effects", "not effect.idle", "effect.state != state", 0, "ordered"
    ),
    "a connection ends without a notice": Fault(
        TcpSteps, "messages", "message == HALF_OPEN_NOTICE", "is_notice(message)", 0, "tcp"
    ),
    "a close gives no notice": Fault(
        TcpSteps, "messages", "forms.append(RESET_NOTICE)", "continue", 13, "tcp"
    ),
    "replies are lost with their connection": Fault(
        TcpSteps, "messages", "else FIRST", "else _ENDED", 3, "tcp"
    ),
    "a notice fails no call": Fault(
        TcpSteps, "_variants", "[*for_closes, _ENDED]", "for_closes", 7, "calling"
    ),
    "a close fails no call": Fault(
        TcpSteps, "_variants", "[FIRST, _OTHER]", "[_OTHER]", 63, "calling"
    ),
    "any write repairs a difference": Fault(
        AgreementCheck, "_agrees", "return False", "return replicas.has_written", 188, "gossip"
    ),
    "the reply to a dropped request is not free": Fault(
        FreeMode, "transitions", "self.free.update(real.sends)", "pass", 7, "voting"
    ),
    "a pass counts although it has seen a new free message": Fault(
        Attempt, "_advance_to", " and self.starts == self._current_starts()", "", 0, "voting"
    ),
    "only free messages are in flight": Fault(
        FreeMode, "sent", "return others", "return ()", 0, "voting"
    ),
    "dead fields are not tested again": Fault(
        FreeMode, "check_fields", "resets != self.resets", "False", 1, "ticking"
    ),
    "a field is dead although a later role reads it": Fault(
        DeadFields, "dead_in", "self._spread_backwards()", "pass", 11, "ticking"
    ),
    "a field is dead although a guard reads it": Fault(
        DeadFields, "note_steps", "access.of_guards(number)", "0", 14, "voting"
    ),
    "a field is dead although a property reads it": Fault(
        Check, "fields_read", "return mask", "return 0", 1, "ticking"
    ),
    "a memoized delivery forgets a write of the same value": Fault(
        RepeatedSteps, "effects", " or not access.reads >> index & 1", "", 14, "voting"
    ),
    "a bound names only one of the fields that it has cut": Fault(
        Prover,
        "_conclude",
        "scenario, growth, cuts)",
        "scenario, growth, [*cuts][:1])",
        13,
        "ticking",
    ),
    "evidence outside a bound counts as inside": Fault(
        BoundEvidence, "is_inside", "return not all(", "return True or all(", 0, "ticking"
    ),
    "a run is inside a bound if its first state is": Fault(
        RunSizes, "largest", "for world in run}", "for world in run[:1]}", 0, "ticking"
    ),
}
# Their protocols reach code that the other tests of `make test` do not.
SAMPLE = [
    "a proof within its own bound counts as whole",
    "replies are lost with their connection",
    "a field is dead although a later role reads it",
    "a field is dead although a guard reads it",
]


def test_each_fault_still_fits_the_code(monkeypatch: pytest.MonkeyPatch) -> None:
    for fault in FAULTS.values():
        with monkeypatch.context() as patch:
            right = getattr(fault.owner, fault.function)
            fault.plant(patch)
            assert getattr(fault.owner, fault.function) is not right


@pytest.mark.parametrize("name", sized(SAMPLE, FAULTS))
def test_a_planted_fault_is_caught(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    fault = FAULTS[name]
    fault.plant(monkeypatch)

    def compare_all() -> None:
        for seed in (fault.seed, *range(2000)):
            case = Case(seed, fault.family)
            with monkeypatch.context() as patch:
                patch.setenv(VARIABLE, "reference")
                case.compare()

    with pytest.raises(Disagreement):
        compare_all()
