"""Pure: holds the replicated state other than the keys (`mvcc`): leases, users, members and the v2 store. It also
applies log entries to the whole state.
"""
