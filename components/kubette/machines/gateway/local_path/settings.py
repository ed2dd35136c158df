"""Pure: where volumes are made, as `config.json` in the ConfigMap `local-path-config` says."""

import json
import posixpath
from collections.abc import Mapping
from dataclasses import dataclass, field

from kubette.apimachinery import k8s
from kubette.component_base.configuration import config_shape
from kubette.machines import spec
from kubette.stdx.mappings import get_in

NAMESPACE = "local-path-storage"
CONFIG_MAP = "local-path-config"
BASE = "/var/local-path-provisioner"  # the same path as in kind
OTHER_NODES = "DEFAULT_PATH_FOR_NON_LISTED_NODES"

_OF_A_CLASS = {"nodePathMap": [{"node": str, "paths": [str]}], "sharedFileSystemPath": str}
_SHAPE = {**_OF_A_CLASS, "storageClassConfigs": {str: _OF_A_CLASS}}


class Refused(Exception):
    """No volume can be made for the claim as it is; the text goes into its event `ProvisioningFailed`."""


@dataclass(frozen=True, slots=True)
class Settings:
    """Either `shared_path` is set, which is the same on all nodes, or `node_paths` lists the directories by node."""

    shared_path: str = ""
    node_paths: Mapping[str, list[str]] = field(default_factory=dict)

    def base(self, node: str, wanted: str) -> str:
        """Return the directory for a node's volumes. `wanted` is the class's `nodePath`. Raises Refused."""
        if self.shared_path:
            return self.shared_path
        paths = self.node_paths.get(node, self.node_paths.get(OTHER_NODES))
        if paths is None:
            raise Refused(f"config doesn't contain node {node}, and no {OTHER_NODES} available")
        if not paths:
            raise Refused(f"no local path available on node {node}")
        if wanted and wanted.rstrip("/") not in paths:
            raise Refused(f"config doesn't contain path {wanted} on node {node}")
        return wanted.rstrip("/") or paths[0]

    def bases(self) -> set[str]:
        """Return every directory that these settings name."""
        return {self.shared_path}.union(*self.node_paths.values()) - {""}


DEFAULT = Settings(node_paths={OTHER_NODES: [BASE]})
SHARED = Settings(shared_path=spec.SHARED_VOLUMES)


def of_class(config_map: k8s.ConfigMap | None, class_name: str) -> Settings:
    """Return the settings for a StorageClass. A cluster without the ConfigMap has kind's. Raises Refused."""
    text = get_in(config_map, "data", "config.json")
    if text is None:
        return DEFAULT
    try:
        document, problems = config_shape.check(json.loads(text), _SHAPE)
    except (ValueError, RecursionError) as error:
        raise Refused(f"cannot read config.json of {NAMESPACE}/{CONFIG_MAP}: {error}") from None
    if problems:
        raise Refused(f"config.json of {NAMESPACE}/{CONFIG_MAP} has a wrong or unsupported {problems[0].place.path}")
    if by_class := document.get("storageClassConfigs"):
        if class_name not in by_class:
            raise Refused(f"config.json of {NAMESPACE}/{CONFIG_MAP} has no entry for the storage class {class_name}")
        document = by_class[class_name]
    shared_path = document.get("sharedFileSystemPath")
    entries = document.get("nodePathMap") or ()
    if shared_path and entries:
        raise Refused("both nodePathMap and sharedFileSystemPath are defined. Please make sure only one is in use")
    if shared_path:
        return Settings(shared_path=_checked(shared_path))
    if not entries:
        raise Refused("both nodePathMap and sharedFileSystemPath are unconfigured")
    return Settings(node_paths={one.get("node", ""): list(map(_checked, one.get("paths") or ())) for one in entries})


def _checked(path: str) -> str:
    if not path.startswith("/") or "\0" in path:
        raise Refused(f"path must start with / for path {path}")
    plain = "/" + posixpath.normpath(path).lstrip("/")
    if plain == "/":
        raise Refused("cannot use root ('/') as path")
    return plain
