"""Checks the static pods' manifests as the kubelet does, and collects the components' command lines."""

import dataclasses
from collections.abc import Mapping
from typing import cast

from kubette.apimachinery import k8s, schema, validation
from kubette.machines.disk.outside_view import Disk
from kubette.program_options.definitions.static_pods import MANIFESTS, StaticPod
from kubette.tools.doctor.facts import CONTROL_PLANE, Manifest

UNIT_FOLDERS = ("/etc/systemd/system", "/usr/lib/systemd/system")
COMPONENTS = (*CONTROL_PLANE, "kubelet", "kube-proxy")


def read(path: str, text: str) -> Manifest:
    """Read a static pod's manifest, and note its unknown fields."""
    pod = StaticPod([path], text)
    found = Manifest(path, cast(k8s.Pod, pod.document) or None, pod.error)
    if found.error:
        return found
    pod_schema = schema.Schemas.load().for_gvk("", "v1", "Pod")
    assert pod_schema is not None
    try:
        return dataclasses.replace(found, unknown=tuple(validation.unknown_fields(pod.document, pod_schema)))
    except validation.DecodeError as error:
        return dataclasses.replace(found, error=str(error))


def commands(disk: Disk, running: Mapping[str, tuple[str, ...]]) -> dict[str, tuple[str, ...]]:
    """Return each component's command line. That of a `running` unit wins, because the host may not see its files."""
    found = dict(running)
    for component in COMPONENTS:
        definition = disk.definition(component)
        # A package's unit says nothing about how the user has set the machine up.
        if any(path.startswith((MANIFESTS, UNIT_FOLDERS[0])) for path in definition.files):
            found.setdefault(component, definition.command)
    return found
