"""A copy of etcd's keys in memory, for rollbacks and for the faults that show a client the past."""
