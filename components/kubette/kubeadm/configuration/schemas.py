"""Pure: the fields of kubeadm.k8s.io/v1beta3 and v1beta4, and their conversion (upstream: app/apis/kubeadm)."""

from collections.abc import Mapping
from typing import Any, Final

from kubette.api import changes
from kubette.component_base.configuration import versioned_config
from kubette.component_base.configuration.config_shape import Adapted, Struct
from kubette.component_base.configuration.versioned_config import INT32
from kubette.stdx.mappings import get_in

GROUP: Final = "kubeadm.k8s.io"
LATEST: Final = "v1beta4"
VERSIONS: Final = ("v1beta3", "v1beta4")
_IN_BOTH = ("ClusterConfiguration", "InitConfiguration", "JoinConfiguration")
# The older API versions, each with the last kubeadm that can migrate it.
LAST_READ_BY: Final = {
    "v1alpha1": "v1.11",
    "v1alpha2": "v1.12",
    "v1alpha3": "v1.14",
    "v1beta1": "v1.15",
    "v1beta2": "v1.22",
}
V1BETA3_MINOR_MAX: Final = 36
_HAS_EXPERIMENTAL_V1 = changes.Change(37)
# The fields that v1beta4 has gained up to 1.38, each with its first minor.
LATER_FIELDS: Final = {"plan.etcdUpgrade": 33, "etcd.external.httpEndpoints": 35}

# ResetConfiguration's unmountFlags, by their numbers in umount2(2).
UNMOUNT_FLAGS: Final = {"MNT_FORCE": 1, "MNT_DETACH": 2, "MNT_EXPIRE": 4, "UMOUNT_NOFOLLOW": 8}


def _entry(go_name: str, *texts: str, **others: type) -> Adapted:
    """Return the shape of a list's entry. As in Go, each of `texts` is an empty string unless it is given."""
    shape = Struct(go_name, dict.fromkeys(texts, str) | others)
    return Adapted(shape, convert=lambda given: dict.fromkeys(texts, "") | given)


_EXTRA_ARGS = {"v1beta3": {str: str}, "v1beta4": [_entry("Arg", "name", "value")]}
_VARIABLE = _entry("EnvVar", "name", value=str)
_VOLUME = _entry("HostPathMount", "name", "hostPath", "mountPath", readOnly=bool, pathType=str)
_TIMEOUTS = dict.fromkeys(
    (
        "controlPlaneComponentHealthCheck",
        "kubeletHealthCheck",
        "kubernetesAPICall",
        "etcdAPICall",
        "tlsBootstrap",
        "discovery",
        "upgradeManifests",
    ),
    str,
)
_ENDPOINT = {"advertiseAddress": str, "bindPort": INT32}


def _component(version: str) -> dict[str, object]:
    environment = {"extraEnvs": [_VARIABLE]} if version == "v1beta4" else {}
    return {"extraArgs": _EXTRA_ARGS[version], "extraVolumes": [_VOLUME], **environment}


def _registration(version: str) -> dict[str, object]:
    fields: dict[str, object] = {
        "name": str,
        "criSocket": str,
        "taints": [_entry("Taint", "key", "effect", value=str)],
        "kubeletExtraArgs": _EXTRA_ARGS[version],
        "ignorePreflightErrors": [str],
        "imagePullPolicy": str,
    }
    return fields | ({"imagePullSerial": bool} if version == "v1beta4" else {})


def _cluster(version: str) -> dict[str, object]:
    new = version == "v1beta4"
    image = {"imageRepository": str, "imageTag": str}
    fields: dict[str, object] = {
        "etcd": {
            "local": {
                **image,
                "dataDir": str,
                "extraArgs": _EXTRA_ARGS[version],
                "serverCertSANs": [str],
                "peerCertSANs": [str],
                **({"extraEnvs": [_VARIABLE]} if new else {}),
            },
            "external": {
                "endpoints": [str],
                "caFile": str,
                "certFile": str,
                "keyFile": str,
                **({"httpEndpoints": [str]} if new else {}),
            },
        },
        "networking": {"serviceSubnet": str, "podSubnet": str, "dnsDomain": str},
        "kubernetesVersion": str,
        "controlPlaneEndpoint": str,
        "apiServer": {**_component(version), "certSANs": [str], **({} if new else {"timeoutForControlPlane": str})},
        "controllerManager": _component(version),
        "scheduler": _component(version),
        "dns": {**image, **({"disabled": bool} if new else {})},
        "certificatesDir": str,
        "imageRepository": str,
        "featureGates": {str: bool},
        "clusterName": str,
    }
    if new:
        fields |= {
            "proxy": {"disabled": bool},
            "encryptionAlgorithm": str,
            "certificateValidityPeriod": str,
            "caCertificateValidityPeriod": str,
        }
    return fields


def _init(version: str) -> dict[str, object]:
    fields: dict[str, object] = {
        "bootstrapTokens": [
            {"token": str, "description": str, "ttl": str, "expires": str, "usages": [str], "groups": [str]}
        ],
        "nodeRegistration": _registration(version),
        "localAPIEndpoint": _ENDPOINT,
        "certificateKey": str,
        "skipPhases": [str],
        "patches": {"directory": str},
    }
    return fields | ({"dryRun": bool, "timeouts": _TIMEOUTS} if version == "v1beta4" else {})


def _join(version: str) -> dict[str, object]:
    new = version == "v1beta4"
    fields: dict[str, object] = {
        "nodeRegistration": _registration(version),
        "caCertPath": str,
        "discovery": {
            "bootstrapToken": {
                "token": str,
                "apiServerEndpoint": str,
                "caCertHashes": [str],
                "unsafeSkipCAVerification": bool,
            },
            "file": {"kubeConfigPath": str},
            "tlsBootstrapToken": str,
            **({} if new else {"timeout": str}),
        },
        "controlPlane": {"localAPIEndpoint": _ENDPOINT, "certificateKey": str},
        "skipPhases": [str],
        "patches": {"directory": str},
    }
    return fields | ({"dryRun": bool, "timeouts": _TIMEOUTS} if new else {})


_UPGRADE_NODE = {
    "certificateRenewal": bool,
    "dryRun": bool,
    "etcdUpgrade": bool,
    "ignorePreflightErrors": [str],
    "skipPhases": [str],
    "patches": {"directory": str},
    "imagePullPolicy": str,
    "imagePullSerial": bool,
}
_UPGRADE_CHOICE = {
    "kubernetesVersion": str,
    "allowExperimentalUpgrades": bool,
    "allowRCUpgrades": bool,
    "printConfig": bool,
}


def _upgrade(_: str) -> dict[str, object]:
    plan = _UPGRADE_CHOICE | {name: _UPGRADE_NODE[name] for name in ("dryRun", "etcdUpgrade", "ignorePreflightErrors")}
    return {
        "apply": {**_UPGRADE_CHOICE, **_UPGRADE_NODE, "forceUpgrade": bool},
        "diff": {"kubernetesVersion": str, "contextLines": INT32},
        "node": _UPGRADE_NODE,
        "plan": plan,
        "timeouts": _TIMEOUTS,
    }


def _reset(_: str) -> dict[str, object]:
    return {
        "certificatesDir": str,
        "cleanupTmpDir": bool,
        "criSocket": str,
        "dryRun": bool,
        "force": bool,
        "ignorePreflightErrors": [str],
        "skipPhases": [str],
        "unmountFlags": [str],
        "timeouts": _TIMEOUTS,
    }


SHAPE_OF_KIND = {
    "ClusterConfiguration": _cluster,
    "InitConfiguration": _init,
    "JoinConfiguration": _join,
    "ResetConfiguration": _reset,
    "UpgradeConfiguration": _upgrade,
}
KINDS: Final = tuple(SHAPE_OF_KIND)
_GO_NAMES = {
    "apiServer": "APIServer",
    "apply": "UpgradeApplyConfiguration",
    "bootstrapToken": "BootstrapTokenDiscovery",
    "controlPlane": "JoinControlPlane",
    "controllerManager": "ControlPlaneComponent",
    "diff": "UpgradeDiffConfiguration",
    "discovery": "Discovery",
    "dns": "DNS",
    "etcd": "Etcd",
    "external": "ExternalEtcd",
    "file": "FileDiscovery",
    "local": "LocalEtcd",
    "localAPIEndpoint": "APIEndpoint",
    "networking": "Networking",
    "node": "UpgradeNodeConfiguration",
    "nodeRegistration": "NodeRegistrationOptions",
    "patches": "Patches",
    "plan": "UpgradePlanConfiguration",
    "proxy": "Proxy",
    "scheduler": "ControlPlaneComponent",
    "timeouts": "Timeouts",
}


def versions_of(kind: str) -> tuple[str, ...]:
    """Return the versions of a kind. ResetConfiguration and UpgradeConfiguration exist only in v1beta4."""
    return VERSIONS if kind in _IN_BOTH else (LATEST,)


def written_by(minor: int) -> str:
    """Return the version that the kubeadm of a minor writes."""
    return LATEST if changes.WRITES_V1BETA4.is_in(minor) else "v1beta3"


def last_reader(version: str, minor: int) -> str:
    """Return the last kubeadm that can migrate a version, or nothing if the kubeadm of `minor` still reads it."""
    if version == "v1beta3" and minor > V1BETA3_MINOR_MAX:
        return f"v1.{V1BETA3_MINOR_MAX}"
    return LAST_READ_BY.get(version, "")


def experimental_in(minor: int) -> str:
    """Return the version that needs --allow-experimental-api, if any. v1 is still nearly a copy of v1beta4."""
    if _HAS_EXPERIMENTAL_V1.is_in(minor):
        return "v1"
    return LATEST if minor and not changes.WRITES_V1BETA4.is_in(minor) else ""


def _named(go_name: str, fields: Mapping[str, object]) -> Struct:
    """Return a shape in which each nested mapping has the name that Go's errors give it."""
    shapes = dict(fields)
    for name, shape in fields.items():
        if name in _GO_NAMES and isinstance(shape, dict):
            shapes[name] = _named(_GO_NAMES[name], shape)
    return Struct(go_name, shapes)


def unmarshal(document: Mapping[str, object], version: str, kind: str) -> tuple[dict[str, Any], list[str]]:
    """Return the document without its nulls and unknown fields, and the paths of the latter. Raises ShapeError."""
    return versioned_config.unmarshal(document, _named(kind, SHAPE_OF_KIND[kind](version)), version)


def to_latest(document: dict[str, Any], version: str) -> dict[str, Any]:
    """Convert a checked document to v1beta4 (upstream: apis/kubeadm/v1beta3/conversion.go)."""
    document = {**document, "apiVersion": f"{GROUP}/{LATEST}"}
    if version == LATEST:
        return document
    timeouts = dict(document.get("timeouts") or {})
    if document["kind"] == "ClusterConfiguration":
        for name in ("apiServer", "controllerManager", "scheduler"):
            if document.get(name):
                document[name] = _listed(document[name], "extraArgs")
        # v1beta4 has this one among InitConfiguration's timeouts (documents.load).
        if document.get("apiServer"):
            document["apiServer"].pop("timeoutForControlPlane", None)
        local = get_in(document, "etcd", "local")
        if local:
            document["etcd"] = {**document["etcd"], "local": _listed(local, "extraArgs")}
    else:
        if document.get("nodeRegistration"):
            document["nodeRegistration"] = _listed(document["nodeRegistration"], "kubeletExtraArgs")
        discovery = dict(document.get("discovery") or {})
        if "timeout" in discovery:
            timeouts["discovery"] = discovery.pop("timeout")
            document["discovery"] = discovery
    return document | ({"timeouts": timeouts} if timeouts else {})


def to_version(document: dict[str, Any], version: str, timeouts: Mapping[str, str]) -> dict[str, Any]:
    """Convert a document from v1beta4, and drop what `version` lacks. v1beta3 keeps two of the `timeouts`."""
    kind = document["kind"]
    if version == LATEST or version not in versions_of(kind):
        return document
    found = _fitted(document, SHAPE_OF_KIND[kind](version)) | {"apiVersion": f"{GROUP}/{version}", "kind": kind}
    if kind == "ClusterConfiguration":
        found["apiServer"]["timeoutForControlPlane"] = timeouts["controlPlaneComponentHealthCheck"]
    elif kind == "JoinConfiguration":
        found["discovery"]["timeout"] = timeouts["discovery"]
    return dict(found)


def _fitted(value: Any, schema: Any) -> Any:
    if schema == _EXTRA_ARGS["v1beta3"] and isinstance(value, list):
        return {argument["name"]: argument["value"] for argument in value}
    if isinstance(schema, dict) and str not in schema and isinstance(value, dict):
        return {name: _fitted(inner, schema[name]) for name, inner in value.items() if name in schema}
    return value


def _listed(fields: dict[str, Any], name: str) -> dict[str, Any]:
    """Turn a mapping of flags into the list that v1beta4 has."""
    if not fields.get(name):
        return dict(fields)
    return {**fields, name: [{"name": key, "value": value} for key, value in sorted(fields[name].items())]}
