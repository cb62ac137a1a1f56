"""For tests of samples and bounds, on models that are small because only a counter grows."""

from happysim.search.state_sets.provers import Provers


def without_proof_for_all_values(patch):
    """Leave a counter to the other searches, as long as the `MonkeyPatch` is in force."""
    patch.setattr(Provers, "may_prove_counters", False)
