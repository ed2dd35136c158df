"""Pure: reads the file of `--config`, converts it to v1beta4, and has the defaults for `config print`.

No field is silently ignored. A value that this kubeadm cannot apply is refused with the field's name.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from kubette.api import releases
from kubette.api.releases import Release
from kubette.kubeadm import release_words
from kubette.kubeadm.configuration import config, decoding, schemas, timeouts, validation
from kubette.kubeadm.configuration.config import API_PORT, Cluster, ConfigError
from kubette.kubeadm.configuration.parts import BootstrapToken
from kubette.stdx import go_yaml, nesting, unusable_text
from kubette.stdx.mappings import get_dotted, get_in

_COMPONENT_API_VERSIONS = {
    "KubeletConfiguration": "kubelet.config.k8s.io/v1beta1",
    "KubeProxyConfiguration": "kubeproxy.config.k8s.io/v1alpha1",
}
_IGNORED = "[config] WARNING: Ignored configuration document with GroupVersionKind"
_TELLS_OF_OTHER_KINDS_SINCE_MINOR = 33
PULL_POLICIES = ("Always", "IfNotPresent", "Never")
DEFAULT_VERSION = "stable-1"
PLACEHOLDER_TOKEN = "abcdef.0123456789abcdef"


@dataclass(frozen=True, slots=True)
class Documents:
    """The documents of a file by kind, kubeadm's own in v1beta4."""

    by_kind: dict[str, dict[str, Any]]
    warnings: list[str] = field(default_factory=list)
    unknown: list[str] = field(default_factory=list)  # the kinds of the unknown documents, as Go prints them

    def cluster(self, own: Release | None = None) -> Cluster:
        """Return the validated cluster, as a kubeadm of release `own` reads it. Raises ConfigError."""
        document = dict(self.by_kind.get("ClusterConfiguration") or {})
        document["kubernetesVersion"] = resolve_version(document.get("kubernetesVersion") or DEFAULT_VERSION, own)
        endpoint = get_in(self.by_kind, "InitConfiguration", "localAPIEndpoint") or {}
        cluster = replace(Cluster.from_dict(document), kubeadm_version=str(own or ""))
        return cluster.settled(endpoint.get("bindPort") or API_PORT)


def resolve_version(text: str, own: Release | None = None) -> str:
    """Return the release for a number or a label such as `stable-1.37`. `stable` stops at the minor of `own`."""
    label, _, line = text.partition("-")
    if label not in ("stable", "latest"):
        return text if text.startswith("v") else f"v{text}"
    try:
        found = releases.latest(None if line in ("", "1") else f"v{line}")
        return str(releases.latest(own.line) if own and label == "stable" and found.minor > own.minor else found)
    except ValueError:
        raise ConfigError(
            f'could not fetch a Kubernetes version from the list of releases: no release for label "{text}"'
        ) from None


def load(
    text: str,
    newest: str = schemas.LATEST,
    path: str = "",
    warn: decoding.Warn | None = None,
    minor: int = 0,
    *,
    allows_experimental: bool = False,
    allows_deprecated: bool = False,
    only_kind: str = "",
) -> Documents:
    """Decode a configuration, or raise ConfigError. `newest` is the version that this kubeadm writes.

    `warn` and `minor` are those of `decoding.decode`. `minor` also decides which versions are too old or too new.
    With `only_kind`, the other documents are skipped, whatever their versions are.
    """
    try:
        parsed = list(go_yaml.documents(text))
    except go_yaml.YamlError as error:
        cause = f"error converting YAML to JSON: {error}{path and f' ({path})'}"
        raise ConfigError(f"could not interpret GroupVersionKind; unmarshal error: {cause}") from error
    if any(nesting.is_too_deep(each.value) for each in parsed):
        raise ConfigError(f"{path or 'the configuration'} is {nesting.TOO_DEEP}")
    for each in parsed:
        if problem := unusable_text.nul_problem(each.value):
            raise ConfigError(problem)
    found: dict[str, dict[str, Any]] = {}
    warnings: list[str] = []
    unknown: list[str] = []
    wait = ""
    for each in parsed:
        part = each.value
        kind, group, version = _identify(part)
        ignored = f"{_IGNORED} {group}/{version}, Kind={kind}"
        if only_kind and kind != only_kind:
            warnings += [ignored] if minor >= _TELLS_OF_OTHER_KINDS_SINCE_MINOR else []
            continue
        if group == schemas.GROUP and (reader := schemas.last_reader(version, minor)):
            raise ConfigError(release_words.old_api(minor, part["apiVersion"], kind, reader))
        if kind in found:
            raise ConfigError(f'invalid configuration: kind "{kind}" is specified twice in YAML file')
        if group == schemas.GROUP and kind in schemas.KINDS:
            if version == schemas.experimental_in(minor):
                if not allows_experimental:
                    raise ConfigError(release_words.experimental_api(minor, part["apiVersion"], kind))
                if version == "v1":
                    config.refuse(_drop_merge_methods(part))
                version = schemas.LATEST
                part = part | {"apiVersion": f"{group}/{version}"}
            if version not in schemas.versions_of(kind):
                if warn is None:
                    raise ConfigError(unknown_apis([decoding.identity(part)]))
                raise ConfigError(f'no kind "{kind}" is registered for version "{group}/{version}"')
            if version < newest and not allows_deprecated:
                warnings.append(release_words.deprecated_api(minor, part["apiVersion"], kind))
            part = decoding.decode(part, warn, each.repeated, minor)
            wait = wait or get_in(part, "apiServer", "timeoutForControlPlane", default="")
            found[kind] = _converted(part, version)
            warnings += _validity_warnings(part)
        elif (supported := _COMPONENT_API_VERSIONS.get(kind, "")).startswith(f"{group}/"):
            if part["apiVersion"] != supported:
                raise ConfigError(
                    f'unsupported apiVersion "{part["apiVersion"]}", '
                    f'you may have to do manual conversion to "{supported}" and run kubeadm again'
                )
            found[kind] = decoding.decode(part, warn, each.repeated, minor)
        else:
            warnings.append(ignored)
            unknown.append(decoding.identity(part))
    if not found and not only_kind:
        raise ConfigError(
            "no InitConfiguration, ClusterConfiguration or JoinConfiguration kind was found in the YAML file"
        )
    if wait:  # v1beta4 has it among the timeouts of the InitConfiguration
        init = found.setdefault(
            "InitConfiguration", {"apiVersion": f"{schemas.GROUP}/{schemas.LATEST}", "kind": "InitConfiguration"}
        )
        init["timeouts"] = {"controlPlaneComponentHealthCheck": wait} | (init.get("timeouts") or {})
    return Documents(found, warnings, unknown)


def unknown_apis(identities: list[str]) -> str:
    """Return the error of `config validate` and `config migrate` for documents of unknown kinds or versions."""
    return f"unknown configuration APIs: []schema.GroupVersionKind{{{', '.join(identities)}}}"


def _identify(part: object) -> tuple[str, str, str]:
    fields = part if isinstance(part, dict) else {}
    kind = str(fields.get("kind") or "")
    group, _, version = str(fields.get("apiVersion") or "").rpartition("/")
    if not kind or not version or not isinstance(fields["apiVersion"], str):
        raise ConfigError(
            f"invalid configuration for GroupVersionKind {group}/{version}, Kind={kind}: kind and apiVersion is "
            "mandatory information that must be specified"
        )
    return kind, group, version


def _converted(part: dict[str, Any], version: str) -> dict[str, Any]:
    if get_in(part, "etcd", "local") is not None and part["etcd"].get("external") is not None:
        raise ConfigError('etcd: Invalid value: "": .Etcd.Local and .Etcd.External are mutually exclusive')
    config.refuse(_problems(part))
    return schemas.to_latest(part, version)


_ARGUMENT_PATHS = (
    "apiServer.extraArgs",
    "controllerManager.extraArgs",
    "scheduler.extraArgs",
    "etcd.local.extraArgs",
    "nodeRegistration.kubeletExtraArgs",
)


def _drop_merge_methods(part: dict[str, Any]) -> Iterator[str]:
    """Remove the only field that v1 has beyond v1beta4, as upstream's migration does. Yield its invalid values."""
    for path in _ARGUMENT_PATHS:
        arguments = get_dotted(part, path)
        for index, argument in enumerate(arguments if isinstance(arguments, list) else ()):
            if isinstance(argument, dict) and (argument.pop("mergeMethod", "") or "") not in ("", "append", "prepend"):
                yield validation.invalid(path, f"index {index}", "argument has an invalid merge method")


def _validity_warnings(part: dict[str, Any]) -> Iterator[str]:
    leaf = part.get("certificateValidityPeriod") or ""
    authority = part.get("caCertificateValidityPeriod") or ""
    for warning in validation.validity_warnings(leaf, authority):
        yield f"WARNING: {warning}"


def _problems(part: dict[str, Any]) -> Iterator[str]:
    for owner in ("nodeRegistration", "apply", "node"):
        policy = get_in(part, owner, "imagePullPolicy")
        if policy and policy not in PULL_POLICIES:
            yield validation.invalid(f"{owner}.imagePullPolicy", policy, "invalid pull policy")
    for path in _ARGUMENT_PATHS:
        yield from validation.extra_args(path, get_in(part, *path.split(".")))
    for path in ("dns.imageRepository", "etcd.local.imageRepository"):
        if repository := get_in(part, *path.split(".")):
            yield from validation.repository(path, repository)
    for index, token in enumerate(part.get("bootstrapTokens") or ()):
        yield from validation.token_settings(f"bootstrapTokens[{index}]", token or BootstrapToken())
    authority = part.get("caCertPath")
    if authority and not (authority.startswith("/") and authority.endswith(".crt")):
        yield validation.invalid("caCertPath", authority, "the ca certificate path must be an absolute path")
    for index, flag in enumerate(part.get("unmountFlags") or ()):
        if flag not in schemas.UNMOUNT_FLAGS:
            yield validation.invalid("unmountFlags", f"index {index}", f"unknown unmount flag {flag}")


def registration(name: str) -> dict[str, object]:
    return {
        "criSocket": config.CRI_SOCKET,
        "imagePullPolicy": "IfNotPresent",
        "imagePullSerial": True,
        "name": name,
        "taints": None,
    }


def init_defaults(kubernetes_version: str) -> list[dict[str, Any]]:
    """Return the documents of `kubeadm config print init-defaults`."""
    token = {
        "groups": ["system:bootstrappers:kubeadm:default-node-token"],
        "token": PLACEHOLDER_TOKEN,
        "ttl": "24h0m0s",
    }
    init = {
        "apiVersion": f"{schemas.GROUP}/{schemas.LATEST}",
        "bootstrapTokens": [token | {"usages": ["signing", "authentication"]}],
        "kind": "InitConfiguration",
        "localAPIEndpoint": {"advertiseAddress": "1.2.3.4", "bindPort": config.API_PORT},
        "nodeRegistration": registration("node"),
        "timeouts": timeouts.DEFAULTS,
    }
    cluster = Cluster(
        f"v{releases.parse(kubernetes_version).major}.{releases.parse(kubernetes_version).minor}.0"
    ).to_dict()
    return [init, cluster | {"kubernetesVersion": cluster["kubernetesVersion"].removeprefix("v")}]


def join_defaults(node_name: str) -> list[dict[str, object]]:
    """Return the document of `kubeadm config print join-defaults`."""
    token = {"apiServerEndpoint": "kube-apiserver:6443", "token": PLACEHOLDER_TOKEN, "unsafeSkipCAVerification": True}
    return [
        {
            "apiVersion": f"{schemas.GROUP}/{schemas.LATEST}",
            "caCertPath": f"{config.PKI_DIR}/ca.crt",
            "discovery": {"bootstrapToken": token, "tlsBootstrapToken": PLACEHOLDER_TOKEN},
            "kind": "JoinConfiguration",
            "nodeRegistration": registration(node_name),
            "timeouts": timeouts.DEFAULTS,
        }
    ]


def reset_defaults() -> list[dict[str, object]]:
    """Return the document of `kubeadm config print reset-defaults`."""
    head = {"apiVersion": f"{schemas.GROUP}/{schemas.LATEST}", "kind": "ResetConfiguration"}
    return [head | {"certificatesDir": config.PKI_DIR, "criSocket": config.CRI_SOCKET, "timeouts": timeouts.DEFAULTS}]


def upgrade_defaults(minor: int) -> list[dict[str, object]]:
    """Return the document of `kubeadm config print upgrade-defaults`."""
    work = {"certificateRenewal": True, "etcdUpgrade": True, "imagePullPolicy": "IfNotPresent", "imagePullSerial": True}
    head = {"apiVersion": f"{schemas.GROUP}/{schemas.LATEST}", "kind": "UpgradeConfiguration"}
    plan = {"etcdUpgrade": True} if minor >= schemas.LATER_FIELDS["plan.etcdUpgrade"] else {}
    return [head | {"apply": work, "diff": {}, "node": dict(work), "plan": plan, "timeouts": timeouts.DEFAULTS}]


def dump(documents: list[dict[str, Any]], version: str = schemas.LATEST) -> str:
    """Return the documents as a YAML stream, converted to `version`."""
    waits = dict(timeouts.DEFAULTS)
    texts = []
    for document in documents:
        # InitConfiguration's timeouts apply to the ClusterConfiguration after it.
        waits |= document.get("timeouts") or {}
        texts.append(go_yaml.dump(schemas.to_version(document, version, waits)))
    return "---\n".join(texts)
