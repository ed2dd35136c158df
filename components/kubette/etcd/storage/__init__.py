"""The files of a member: the log, snapshots and the database, as etcd lays them out."""
