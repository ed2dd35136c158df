"""The cluster's storage: directories on its machines as PersistentVolumes, for every class whose provisioner is
`rancher.io/local-path`.

Counterpart: rancher/local-path-provisioner, as kind installs it. There it is a pod, which starts a helper pod on the
node for each directory that is made or removed. Here the gateway does it, as it does what else a cloud owes to a
cluster: it costs no process, and reaches the disk of a machine that has no power.
"""
