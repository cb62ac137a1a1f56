"""The suite of primary-backup replication: its invariants, and the cases that check them."""
