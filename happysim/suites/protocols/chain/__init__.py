"""The suite of chain replication and CRAQ: its invariants, and the cases that check them."""
