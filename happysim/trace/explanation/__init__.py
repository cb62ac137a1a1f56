"""What a counterexample needs: its faults, and the messages that had to come late or not at all.

This is counterfactual replay. The run gets one change, and its other steps are followed as closely
as they can be. If that gives a run which the scenario allows and which passes, the original needs
what was changed. So a need is a fact about one run, and not about every way to the failure.
"""
