"""Stories about claims and volumes."""

from unit.tools.doctor.breaks import being_deleted, both, listed, spec
from unit.tools.doctor.healthy import obj

STANDARD = obj("standard", provisioner="local", volumeBindingMode="WaitForFirstConsumer")
MOUNTED = spec("pods", "web-1", volumes=[{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}])


def claim(phase="Pending", **fields):
    made = obj("data", "default", spec=fields, status={"phase": phase})
    return both(listed("storageclasses", STANDARD), listed("persistentvolumes"), listed("persistentvolumeclaims", made))


def volume(phase="Available", **fields):
    return listed("persistentvolumes", obj("disk", spec=fields, status={"phase": phase}))


STORIES = [
    ("claim-pending", claim(storageClassName="gp2"), "gp2 does not exist, and this cluster has standard"),
    ("claim-pending", both(claim(), volume("Released")), "only without its spec.claimRef"),
    ("claim-pending", both(claim(storageClassName="standard", volumeName="disk"), volume()), 'disk has the class ""'),
    ("claim-pending", both(claim(accessModes=["ReadWriteMany"]), volume()), "incompatible accessMode"),
    ("claim-pending", both(claim(), volume("Bound", claimRef={"namespace": "a", "name": "b"})), "the claim a/b"),
    ("claim-pending", both(claim(storageClassName="standard"), MOUNTED), "nodeName bypasses"),
    ("object-stuck", both(being_deleted("persistentvolumeclaims", "data", "default"), MOUNTED), "used by pod/web-1"),
    ("claim-pending", claim("Lost", volumeName="disk"), "disk does not exist"),
]
HARMLESS = [claim(storageClassName="standard"), volume("Released")]
