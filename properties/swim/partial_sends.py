"""The invariants of SWIM, with a crash that may leave a broadcast partial."""

from __future__ import annotations

from properties.support.partial_sends import with_partial_sends
from properties.support.sizes import slow
from properties.swim import safety as swim

swim_prober = slow(with_partial_sends(swim.one_prober_and_a_crash, __name__, "swim_prober"))
swim_is_safe = swim.safety.over(swim_prober)
