"""Certificates that were requested or renewed, but are not in use."""

from kubette.tools.doctor.facts import Need
from kubette.tools.doctor.probes import progress
from unit.tools.doctor.breaks import both, container, probed
from unit.tools.doctor.healthy import stamp

REFUSED = f'E0101 {stamp(2)[11:19]}.0 1 a.py] "Error retrieving lease lock" err="Unauthorized"'
RENEWED = probed(Need.CLIENT, "/etc/kubernetes/scheduler.conf", machine="controlplane")


UNSIGNED = probed(Need.CONTROLLERS, progress.SIGNER, "csr/jane is approved, but has no certificate")
STORIES = [
    ("csr-signer-off", UNSIGNED, "--cluster-signing-key-file"),
    ("certificate-not-loaded", both(RENEWED, container("kube-scheduler", "CONTAINER_RUNNING", 1, REFUSED)), "stop"),
]
HARMLESS = [
    both(RENEWED, container("kube-scheduler", "CONTAINER_RUNNING", 2, REFUSED, "Successfully acquired lease")),
]
