"""Pure: what is known of the cluster that is exported."""

import posixpath
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import cast

from kubette.api import releases
from kubette.apimachinery import k8s
from kubette.apimachinery.objects import Kind, Object
from kubette.client.resources import Resource
from kubette.machines import spec

API_SERVER = "kube-apiserver"
CONTROLLER_MANAGER = "kube-controller-manager"
SCHEDULER = "kube-scheduler"

Flags = Mapping[str, Sequence[str]]
"""The values of each flag, in the order of the command line."""

Reader = Callable[[str], bytes | None]
"""Returns the contents of a regular file on the control plane, or None if there is no such file."""


@dataclass(frozen=True, slots=True)
class Volume:
    """A `hostPath` volume of a static pod."""

    name: str
    host_path: str
    mount_path: str
    path_type: str
    is_read_only: bool

    def covers(self, path: str) -> bool:
        return f"{path}/".startswith(self.mount_path.rstrip("/") + "/")


@dataclass(frozen=True, slots=True)
class Program:
    """A component of the control plane, as its manifest or its unit starts it."""

    name: str
    flags: Flags
    volumes: Sequence[Volume] = ()
    environment: Sequence[k8s.EnvVar] = ()

    def value(self, flag: str) -> str:
        """Return the value that counts, which is the last one."""
        values = self.flags.get(flag)
        return values[-1] if values else ""

    def host_path(self, path: str) -> str:
        """Translate a path of the program into a path of its machine."""
        covering = [volume for volume in self.volumes if volume.covers(path)]
        if not covering:
            return path
        innermost = max(covering, key=lambda volume: len(volume.mount_path))
        rest = path.removeprefix(innermost.mount_path.rstrip("/"))
        return posixpath.normpath(innermost.host_path + rest)


@dataclass(frozen=True, slots=True)
class Facts:
    """All that an export is made from.

    `objects` has the lists of the API by resource. `stored` has kubeadm's documents by kind, if it made any.
    `has_data` says whether the export carries volumes and images. `carried_volumes` has each such volume's holders.
    """

    cluster: spec.Cluster
    release: releases.Release
    programs: Mapping[str, Program]
    objects: Mapping[str, Sequence[Object]] = field(default_factory=dict)
    stored: Mapping[str, Object] = field(default_factory=dict)
    loaded_images: Sequence[str] = ()
    clock_lead_s: float = 0.0
    has_data: bool = False
    carried_volumes: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def all(self, resource: Resource[Kind]) -> Sequence[Kind]:
        return cast(Sequence[Kind], self.objects[resource.resource])
