"""The suite of multi-leader replication: its invariants, and the cases that check them."""
