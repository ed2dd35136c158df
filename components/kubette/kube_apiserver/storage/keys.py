"""Pure: where objects lie in etcd. The keys are upstream's (`api.kinds` has the table), below --etcd-prefix."""

from kubette.api.kinds import Kind

DEFAULT_PREFIX = "/registry"


def resource_prefix(etcd_prefix: str, kind: Kind) -> str:
    """Return a resource's key prefix, such as `/registry/pods/`. The slash keeps `pods` apart from `podtemplates`."""
    return etcd_prefix.rstrip("/") + kind.storage_prefix.removeprefix(DEFAULT_PREFIX) + "/"


def relative_key(kind: Kind, namespace: str, name: str) -> str:
    """Return an object's key below its resource's prefix: `default/web`, or `web` for cluster-scoped kinds."""
    return f"{namespace}/{name}" if kind.namespaced else name


def namespace_range(namespace: str) -> tuple[str, str]:
    """Return the half-open range of a namespace's relative keys. `("", "")` means all keys."""
    return (f"{namespace}/", f"{namespace}0") if namespace else ("", "")
