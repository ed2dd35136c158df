"""etcd and Raft: members, clients and faults."""
