"""Pure: whether upstream's API server accepts the version of its etcd.

Older releases of etcd report a watch's progress wrongly, so the API server turns off what depends on that
(upstream's `storage/feature/feature_support_checker.go`). It judges every etcd by its version alone, including ours.
"""

from kubette.api import releases
from kubette.component_base.installation import foreign_program
from kubette.machines import spec

CONSEQUENCE = (
    "upstream's API server needs etcd 3.5.13 or later, or 3.4.31 or later in the 3.4 series; otherwise it reads every "
    'consistent list from etcd, and watches can fail with "RequestWatchProgress is disabled"'
)
# The API server asks for the version only once.
REMEDY = (
    "run a newer etcd with kubette swap etcd PROGRAM, and then restart the API server with kubette down and kubette up"
)
_FIRST_MINOR_THAT_CHECKS = 31


def is_too_old(etcd_version: str) -> bool:
    """Return whether the API server distrusts this version. An unknown version is not reported."""
    release = foreign_program.release_of(etcd_version)
    return () < release < (3, 4, 31) or (3, 5, 0) <= release < (3, 5, 13)


def is_checked(cluster: spec.Cluster) -> bool:
    """Return whether the cluster's API server looks at etcd's version. Ours does not."""
    api_server = cluster.foreign_programs.get("kube-apiserver")
    if api_server is None:
        return False
    version = api_server.version if api_server.release > (1,) else cluster.kubernetes_version
    return foreign_program.release_of(version) >= (1, _FIRST_MINOR_THAT_CHECKS)


def warnings(cluster: spec.Cluster) -> list[str]:
    """Return a warning if the cluster's etcd is too old for its API server."""
    if not is_checked(cluster) or not is_too_old(version := _etcd_version(cluster)):
        return []
    return [f"etcd {version} is too old: {CONSEQUENCE}; {REMEDY}"]


def _etcd_version(cluster: spec.Cluster) -> str:
    """Return etcd's version. Ours is the one that comes with the cluster's release."""
    if etcd := cluster.foreign_programs.get("etcd"):
        return etcd.version
    release = releases.parse(cluster.kubernetes_version)
    image_tag = releases.companions(release.minor, release.patch).etcd
    return image_tag.partition("-")[0]
