"""The API for writing a protocol: nodes, messages, the host, client scripts and fault budgets.

It also has the models of networks, links and disks that searches and simulations share.
"""
