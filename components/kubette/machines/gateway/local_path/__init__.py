"""The cluster's storage: directories on its machines as PersistentVolumes, for every class whose provisioner is
`rancher.io/local-path`.

Counterpart: rancher/local-path-provisioner, as kind installs it. There it is a pod, which starts a helper pod on the
node for each directory that is made or removed. Here the gateway does it, along with a cloud's other services. That
needs no extra process, and works for a machine that is off.
"""
