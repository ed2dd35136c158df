"""What CRI requests say about user namespaces: which ones are valid, and what the launcher is told."""

import os
from pathlib import Path

from kubette.cri import api_pb2
from kubette.runtime.errors import CriError
from kubette.runtime.launch import launch_spec, specs
from kubette.runtime.user_namespaces.membership import UserNamespace
from kubette.stdx import id_maps

_IDS_PER_POD_MIN = 65536


def refusal() -> str:
    """Return why no pod on this machine can have a user namespace, with the remedy, or an empty string."""
    if not os.path.exists("/proc/self/ns/user"):
        return "the kernel was built without CONFIG_USER_NS"
    if not id_maps.has_range(_IDS_PER_POD_MIN, _IDS_PER_POD_MIN):
        return id_maps.describe_shortage(_IDS_PER_POD_MIN)
    return ""


def check(options: api_pb2.NamespaceOption) -> None:
    """Raise CriError unless the mappings are well formed and the machine has their IDs."""
    launch_spec.check_user_namespace(options)
    request = launch_spec.user_namespace(options)
    if request is None:
        return
    for kind, mappings in (("uid", request.uids), ("gid", request.gids)):
        first = mappings[0].host_id
        length = mappings[0].length
        if not id_maps.has_range(first, length, (f"{kind}_map",)):
            raise _invalid(f"this machine does not have the {kind}s {first} to {first + length - 1}")


def describe(request: api_pb2.UserNamespace, path: Path) -> dict[str, object]:
    """Return the `user_namespace` of a process in a launch specification."""
    uids = request.uids[0]
    gids = request.gids[0]
    return UserNamespace(str(path), uids.host_id, gids.host_id, min(uids.length, gids.length))._asdict()


def check_container(config: api_pb2.ContainerConfig, of_sandbox: api_pb2.UserNamespace | None) -> None:
    """Raise CriError unless the container and its mounts ask for the same mappings as the sandbox."""
    if launch_spec.user_namespace(config.linux.security_context.namespace_options) != of_sandbox:
        raise _invalid("the container's configuration differs from the sandbox's")
    if of_sandbox is None:
        return
    for mount in config.mounts:
        of_mount = api_pb2.UserNamespace(mode=api_pb2.POD, uids=mount.uidMappings, gids=mount.gidMappings)
        if (of_mount.uids or of_mount.gids) and of_mount != of_sandbox:
            raise _invalid(f'the mappings of the mount at "{mount.container_path}" differ from the sandbox\'s')


def apply(spec: specs.Spec, config: api_pb2.ContainerConfig, request: api_pb2.UserNamespace, path: Path) -> None:
    """Put a container's launch specification into the user namespace at `path`. Raises CriError."""
    process = spec["process"]
    _check_id("user", int(process["user"]), request.uids[0])
    for group in process["groups"]:
        _check_id("group", group, request.gids[0])
    process["user_namespace"] = describe(request, path)
    # The launcher builds image volumes with the pod's owners already.
    as_they_are = {mount.container_path for mount in config.mounts if not mount.uidMappings}
    for mount in spec["mounts"]:
        mount["idmapped"] = "content" not in mount and mount["target"] not in as_they_are


def _check_id(kind: str, number: int, mapping: api_pb2.IDMapping) -> None:
    if number >= mapping.length:
        raise _invalid(
            f"the {kind} {number} is outside the pod's IDs, 0 to {mapping.length - 1}: "
            "choose a lower ID, or raise userNamespaces.idsPerPod in the kubelet's configuration"
        )


def _invalid(cause: str) -> CriError:
    return CriError("INVALID_ARGUMENT", f"invalid user namespace: {cause}")
