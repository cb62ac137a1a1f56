"""The suite of SWIM: its invariants, and the cases that check them."""
