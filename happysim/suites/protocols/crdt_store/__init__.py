"""The suite of `CRDTStore`: its invariants, and the cases that check them."""
