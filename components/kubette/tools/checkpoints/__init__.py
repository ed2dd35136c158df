"""Checkpoints of a running cluster, and rollbacks to them.

A checkpoint is a copy of the machines' disks and a *baseline*: etcd's keys, and facts about the running machines. It
holds the values themselves, so compaction does not matter. A rollback first works in place. It undoes the changes in
etcd as ordinary writes, lets the controllers and kubelets follow, and compares the machines with the baseline. If that
cannot succeed, it boots the copy of the disks.

A rollback writes to etcd directly, because the API would run webhooks and wait for finalizers. Each key gets a revision
of its own, so the API server's cache and all watchers follow as they do after any write. Controllers react with writes
of their own. The rollback undoes those too, until no process is runnable and neither the keys nor the facts differ. It
kills the containers of deleted pods, and leaves all other cleaning up to the kubelet.

The programs keep running, so the rollback tells them to forget what they have derived (`stdx/derived.py`). It opens and
closes the named pipe `/run/kubette-clock/forget` before its first write and after its last. A test finds state that is
not registered. A `metadata.generation` is reused after a rollback, so do not key a cache by it.

If a difference remains, the rollback boots the disks. So a change that it cannot undo only makes it slower, provided
that the facts cover that change. That is why the survey reads whole sources, and lists only what may differ. The boot
restarts every container, so it records a new baseline. The pytest plugin keeps only a baseline for a fresh cluster,
because the prepared state is its copy of the disks.

The rollback of an exercise is less strict. It spares the learner's logins and files (`desk.py`), and replaces lost pods
(`new_pods.py`). A copy of another cluster has no containers, so its rollback is simpler (`of_copy.py`).
"""
