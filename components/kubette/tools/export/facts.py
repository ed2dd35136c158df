"""Pure: what is known of the cluster that is exported."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import cast

from kubette.api import releases
from kubette.apimachinery.objects import Kind, Object
from kubette.client.resources import Resource
from kubette.machines import spec
from kubette.program_options.definitions.definition import Definition

API_SERVER = "kube-apiserver"
CONTROLLER_MANAGER = "kube-controller-manager"
SCHEDULER = "kube-scheduler"

Reader = Callable[[str], bytes | None]
"""Returns the contents of a regular file on the control plane, or None if there is no such file."""


@dataclass(frozen=True, slots=True)
class Facts:
    """All that an export is made from.

    `objects` has the lists of the API by resource. `stored` has kubeadm's documents by kind, if it made any.
    `has_data` says whether the export carries volumes and images. `carried_volumes` has each such volume's holders.
    """

    cluster: spec.Cluster
    release: releases.Release
    programs: Mapping[str, Definition]
    objects: Mapping[str, Sequence[Object]] = field(default_factory=dict)
    stored: Mapping[str, Object] = field(default_factory=dict)
    loaded_images: Sequence[str] = ()
    clock_lead_s: float = 0.0
    has_data: bool = False
    carried_volumes: Mapping[str, Sequence[str]] = field(default_factory=dict)

    def all(self, resource: Resource[Kind]) -> Sequence[Kind]:
        return cast(Sequence[Kind], self.objects[resource.resource])
