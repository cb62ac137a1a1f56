"""The protocols that ship with happysim: consensus, replication, membership, locks and CRDTs.

They use only what a user's protocol can use. `properties/` in the repository checks them.
"""
