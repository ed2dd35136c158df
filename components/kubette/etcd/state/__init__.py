"""Pure: what is replicated beside the keys (`mvcc`): leases, users, members, the v2 store; and what an entry of the log
does to it all.
"""
