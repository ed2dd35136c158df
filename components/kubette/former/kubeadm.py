"""Retired code of kubeadm."""

from collections.abc import Mapping
from typing import Any

from kubette.api import releases
from kubette.component_base import version as component_version
from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import ShapeError, Struct
from kubette.kernel import mount_entries
from kubette.kubeadm.configuration import schemas
from kubette.kubeadm.configuration.schemas import SHAPE_OF_KIND
from kubette.kubeadm.phases import preflight
from kubette.kubeadm.phases.context import Context

ENDPOINT_UNTIL_MINOR = 34


def problems(document: Mapping[str, object], version: str, kind: str) -> list[str]:
    """Return a message for the first value of a wrong type, or else for each unknown field."""
    try:
        _, unknown = versioned_config.unmarshal(document, Struct(kind, SHAPE_OF_KIND[kind](version)), version)
    except ShapeError as error:
        return [str(error)]
    return [f'unknown field "{path}"' for path in unknown]


def run_with_cluster(context: Context) -> None:
    """Raise PhaseError if this machine's kubelet does not suit the cluster's release."""
    kubelet = releases.parse(component_version.installed("kubelet"))
    kubeadm = releases.parse(component_version.git_version())
    findings = list(preflight.kubelet_version(kubelet, kubeadm, releases.parse(context.cluster.kubernetes_version)))
    preflight.judge(findings, context.local.ignore_preflight_errors)


def decode(document: Mapping[str, object], version: str, kind: str) -> dict[str, Any]:
    """Return the document without its nulls. Raises ShapeError with the words of upstream's strict decoding."""
    decoded, unknown = schemas.unmarshal(document, version, kind)
    if unknown:
        raise ShapeError(versioned_config.strict_decoding_error(unknown), *unknown)
    return decoded


def mounts_below(directory: str, mounts: str) -> list[str]:
    """Return the mount points of a `/proc/mounts` below the directory, the innermost first."""
    found = [mount_entries.unescaped(line.split(" ")[1]) for line in mounts.splitlines()]
    return [path for path in reversed(found) if path.startswith(f"{directory.rstrip('/')}/")]
