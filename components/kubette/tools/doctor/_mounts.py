"""Pure: finds which of a machine's files a static pod sees, and where."""

import posixpath

from kubette.stdx.mappings import get_in
from kubette.tools.doctor.facts import Manifest


def sources(manifest: Manifest) -> dict[str, str | None]:
    """Return the machine's path for each mount point, or None if its volume is no hostPath."""
    volumes = get_in(manifest.document or {}, "spec", "volumes") or []
    paths = {volume.get("name"): get_in(volume, "hostPath", "path") for volume in volumes}
    found = {}
    for mount in manifest.container.get("volumeMounts") or []:
        path = paths.get(mount.get("name"))
        point = posixpath.normpath(mount.get("mountPath") or "/")
        found[point] = posixpath.normpath(f"{path}/{mount.get('subPath', '')}") if path else None
    return found


def point_of(manifest: Manifest, path: str) -> str | None:
    """Return the mount point under which a path of the container lies. A mount hides those above it."""
    above = [point for point in sources(manifest) if f"{path}/".startswith(f"{point.rstrip('/')}/")]
    return max(above, key=len, default=None)


def on_machine(manifest: Manifest, path: str) -> str | None:
    """Return the machine's path for a path of the container, or None if it is only in the pod."""
    point = point_of(manifest, path)
    if point is None or (source := sources(manifest)[point]) is None:
        return None
    return posixpath.normpath(f"{source}/{path.removeprefix(point)}")
