"""Pure: the mount points that other volumes need inside a read-only volume (volume/util's MakeNestedMountpoints).

The runtime cannot make them, because it has mounted the outer volume read-only by then.
"""

import posixpath

from kubette.apimachinery import k8s
from kubette.kubelet.pods import pod_spec


def mount_points(pod: k8s.Pod, volume: str) -> set[str]:
    """Return the mount points in a volume, relative to its root, except those inside a third volume in between."""
    found = set()
    for container in pod_spec.all_containers(pod):
        volume_at = {_clean(mount["mountPath"]): mount["name"] for mount in container.get("volumeMounts") or ()}
        for path in volume_at:
            outer = max((other for other in volume_at if path.startswith(f"{other}/")), key=len, default=None)
            if outer is not None and volume_at[outer] == volume:
                found.add(path.removeprefix(f"{outer}/"))
    # Names that begin with two dots belong to the atomic writer.
    return {path for path in found if not path.startswith("..")}


def _clean(path: str) -> str:
    return posixpath.normpath("/" + path.lstrip("/"))
