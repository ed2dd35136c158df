"""Pure: the files of configMap, secret, downwardAPI and projected volumes, from the objects they name."""

import base64
from collections.abc import Mapping
from typing import cast

from kubette.api import pod_certificates
from kubette.apimachinery import k8s
from kubette.kubelet.decisions import environment
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.volumes.file import File
from kubette.stdx.mappings import get_in

Objects = Mapping[tuple[str, str], k8s.ConfigMap | k8s.Secret | None]
DEFAULT_MODE = 0o644
_CREDENTIALS = ("serviceAccountToken", "clusterTrustBundle", "podCertificate")


class VolumeError(Exception):
    """The volume cannot be set up now; the text goes into FailedMount, after the name of the stage that failed."""

    def __init__(self, message: str, stage: str = "MountVolume.SetUp failed") -> None:
        super().__init__(message)
        # `volume` names the PersistentVolume, if that is what has failed.
        self.stage = stage
        self.volume = ""

    def described(self, name: str) -> str:
        """Return the text of the FailedMount event. `name` is the volume's name in the pod."""
        return f'{self.stage} for volume "{self.volume or name}" : {self}'


class UnprocessedError(VolumeError):
    """The volume's claim cannot be resolved yet."""

    def described(self, name: str) -> str:
        return (
            f"Unable to attach or mount volumes: unmounted volumes=[{name}], unattached volumes=[], failed to process "
            f"volumes=[{name}]: {self}"
        )


def references(volume: k8s.Volume) -> set[tuple[str, str]]:
    """Return the resource and name of each ConfigMap and Secret that the volume shows."""
    found = set()
    parts: list[k8s.Volume | k8s.VolumeProjection] = [volume, *(get_in(volume, "projected", "sources") or [])]
    for source in parts:
        if "configMap" in source:
            found.add(("configmaps", str(source["configMap"].get("name", ""))))
        if "secret" in source:
            found.add(("secrets", _secret_name(source["secret"])))
    return found


def _secret_name(source: Mapping[str, object]) -> str:
    # A secret volume says secretName, a projected source says name.
    return str(source.get("secretName") or source.get("name", ""))


def tokens(volume: k8s.Volume) -> list[k8s.ServiceAccountTokenProjection]:
    """Return the service account token sources of a projected volume."""
    return [
        s["serviceAccountToken"] for s in get_in(volume, "projected", "sources") or [] if "serviceAccountToken" in s
    ]


def files(
    pod: k8s.Pod, volume: k8s.Volume, objects: Objects, token_of: Mapping[str, str], allocatable: Mapping[str, str]
) -> dict[str, File]:
    """Return the volume's files. `token_of` has the tokens, keys and certificates by path. Raises VolumeError."""
    payload: dict[str, File] = {}
    for kind in ("configMap", "secret", "downwardAPI", "projected"):
        if kind not in volume:
            continue
        source = volume[kind] or {}
        default = _inheriting(File(b"", DEFAULT_MODE), b"", source.get("defaultMode"), source.get("defaultUser"))
        if kind == "projected":
            for part in get_in(volume, "projected", "sources") or []:
                payload.update(_part(pod, part, default, objects, token_of, allocatable))
        else:
            part = cast(k8s.VolumeProjection, {kind: source})
            payload.update(_part(pod, part, default, objects, token_of, allocatable))
    return payload


def _part(
    pod: k8s.Pod,
    part: k8s.VolumeProjection,
    default: File,
    objects: Objects,
    token_of: Mapping[str, str],
    allocatable: Mapping[str, str],
) -> dict[str, File]:
    if "configMap" in part:
        source = part["configMap"]
        name = source.get("name", "")
        return _keys("configmaps", name, source, objects.get(("configmaps", name)), default)
    if "secret" in part:
        source = part["secret"]
        name = _secret_name(source)
        return _keys("secrets", name, source, objects.get(("secrets", name)), default)
    if "downwardAPI" in part:
        return _downward(pod, part["downwardAPI"] or {}, default, allocatable)
    paths = _credential_paths(part)
    if not all(path in token_of for path in paths):
        raise VolumeError(f"unsupported projected volume source: {', '.join(sorted(part))}")
    users = [*(get_in(part, kind, "user") for kind in _CREDENTIALS), default.owner, _common_user(pod)]
    owner = next((user for user in users if user is not None), None)
    mode = default.mode
    # A credential is readable by everybody only if there is no other way to let the containers read it.
    if owner is not None or get_in(pod["spec"], "securityContext", "fsGroup") is not None:
        mode = 0o600
    return {path: File(token_of[path].encode(), mode, owner) for path in paths}


def _credential_paths(part: k8s.VolumeProjection) -> list[str]:
    """Return the source's paths. It has none if the API server has dropped its field, because the feature is off."""
    paths = [get_in(part, kind, "path") for kind in ("serviceAccountToken", "clusterTrustBundle")]
    paths += [get_in(part, "podCertificate", field) for field in pod_certificates.PATH_FIELDS]
    return [path for path in paths if path]


def _inheriting(default: File, content: bytes, mode: int | None = None, user: int | None = None) -> File:
    """Return a file that has the default's mode and owner, unless it is given its own."""
    return File(content, default.mode if mode is None else mode, default.owner if user is None else user)


def _common_user(pod: k8s.Pod) -> int | None:
    """Return the `runAsUser` of all the pod's containers, or None if they differ or one has none."""
    of_pod = get_in(pod["spec"], "securityContext", "runAsUser")
    users = set()
    for container in pod_spec.all_containers(pod):
        own = get_in(container, "securityContext", "runAsUser")
        users.add(of_pod if own is None else own)
    return users.pop() if len(users) == 1 else None


def _keys(
    kind: str, name: str, source: k8s.SecretProjection, found: k8s.ConfigMap | k8s.Secret | None, default: File
) -> dict[str, File]:
    title = kind[:-1]
    if found is None:
        if source.get("optional"):
            return {}
        raise VolumeError(f'{title} "{name}" not found')
    data: dict[str, bytes] = {}
    if kind == "configmaps":
        data = {k: v.encode() for k, v in (found.get("data") or {}).items()}
        data |= {k: base64.b64decode(v) for k, v in (cast(k8s.ConfigMap, found).get("binaryData") or {}).items()}
    else:
        data = {k: base64.b64decode(v) for k, v in (found.get("data") or {}).items()}
    items = source.get("items")
    if not items:
        return {key: _inheriting(default, value) for key, value in data.items()}
    payload = {}
    for item in items:
        if item["key"] not in data:
            if source.get("optional"):
                continue
            noun = "config" if kind == "configmaps" else "secret"
            prefix = "configmap " if kind == "configmaps" else ""
            raise VolumeError(f"{prefix}references non-existent {noun} key: {item['key']}")
        payload[item["path"]] = _inheriting(default, data[item["key"]], item.get("mode"), item.get("user"))
    return payload


def _downward(
    pod: k8s.Pod, source: k8s.DownwardAPIProjection, default: File, allocatable: Mapping[str, str]
) -> dict[str, File]:
    payload = {}
    for item in source.get("items") or []:
        try:
            if "fieldRef" in item:
                text = environment.field_value(pod, item["fieldRef"]["fieldPath"])
            else:
                container = pod_spec.containers(pod)[0]
                text = environment.resource_value(pod, container, item["resourceFieldRef"], allocatable)
        except environment.InvalidEnvironment as error:
            raise VolumeError(str(error)) from error
        payload[item["path"]] = _inheriting(default, text.encode(), item.get("mode"), item.get("user"))
    return payload
