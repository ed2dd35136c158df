"""Turns the files of another cluster into the disk of its copy (`kubette up --from`). It runs as a process of its own.

`reading/` decodes the inputs into objects. The other modules study those objects. They decide what the hollow nodes
and the API server must know about the original (`api/copies/`), which flags the control plane gets, and what the user
is told. The objects go straight into etcd's files, because the API would give them new uids and drop their statuses.
"""
