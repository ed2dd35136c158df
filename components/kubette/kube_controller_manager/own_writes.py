"""Pure: whether a cache shows a controller's own last write of an object yet (upstream's consistency store)."""

from kubette.apimachinery import k8s, meta


class OwnWrites:
    """Remembers the resourceVersion of the last write of each object until the cache has reached it."""

    def __init__(self) -> None:
        self._versions: dict[str, int] = {}

    def note(self, written: k8s.KubeObject) -> None:
        """Record the resourceVersion in the API server's response to a write."""
        self._versions[meta.key(written)] = int(meta.resource_version(written))

    def is_stale(self, cached: k8s.KubeObject) -> bool:
        key = meta.key(cached)
        if int(meta.resource_version(cached)) < self._versions.get(key, 0):
            return True
        self.forget(key)
        return False

    def forget(self, key: str) -> None:
        self._versions.pop(key, None)
