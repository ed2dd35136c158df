"""Every configuration file of every program: a document that is right, and the shape that lists its fields."""

import copy
import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import yaml

from harness.awkward import commands, values
from kubette.api import hollow_nodes
from kubette.api.releases import NEWEST_MINOR
from kubette.apimachinery.schema import Schema
from kubette.cluster import config_file
from kubette.component_base import version
from kubette.component_base.configuration import config_shape
from kubette.component_base.configuration.containerd import known
from kubette.kube_apiserver.admission import event_rate_limit, resource_quota
from kubette.kube_apiserver.admission.pod_security import configuration as pod_security
from kubette.kube_apiserver.audit import policy
from kubette.kube_apiserver.auth import authorization_config
from kubette.kube_apiserver.auth.oidc import configuration as authentication
from kubette.kube_apiserver.encryption import configuration as encryption
from kubette.kube_apiserver.extensions.webhooks import image_policy
from kubette.kube_scheduler import config_fields as scheduler
from kubette.kubeadm.configuration import schemas
from kubette.program_options.kube_proxy import field_types
from kubette.program_options.kubelet import config_fields as kubelet
from kubette.runtime.crictl import settings as crictl

Path = tuple[str | int, ...]

FILE = "tried.yaml"
AUDIT_POLICY = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}
KUBECONFIG = {
    "apiVersion": "v1",
    "kind": "Config",
    "current-context": "here",
    "contexts": [{"name": "here", "context": {"cluster": "one", "user": "me"}}],
    "clusters": [
        {"name": "one", "cluster": {"server": "https://127.0.0.1:6443", "certificate-authority": "/case/ca.crt"}}
    ],
    "users": [{"name": "me", "user": {"client-certificate": "/case/good.crt", "client-key": "/case/good.key"}}],
}
_CLUSTER = ("server", "tls-server-name", "proxy-url", "certificate-authority", "certificate-authority-data")
_USER = ("client-certificate", "client-certificate-data", "client-key", "client-key-data", "token", "tokenFile", "as")
_KUBECONFIG_SHAPE = {
    "current-context": str,
    "contexts": [{"name": str, "context": dict.fromkeys(("cluster", "user", "namespace"), str)}],
    "clusters": [{"name": str, "cluster": {**dict.fromkeys(_CLUSTER, str), "insecure-skip-tls-verify": bool}}],
    "users": [{"name": str, "user": {**dict.fromkeys(_USER, str), "as-groups": [str], "exec": {"command": str}}}],
}
_JSON_SCHEMA_TYPES = {"string": str, "integer": int, "number": float, "boolean": bool}
_TYPES_OF_FLAGS = {"bool": bool, "int": int, "uint": int, "duration": int, "float": float}


def as_yaml(document: object) -> str:
    return yaml.safe_dump(document)


@dataclass(frozen=True)
class Document:
    """A file that a program reads when it is started with `words`. `show` returns the text of a changed `base`."""

    program: str
    name: str
    words: str
    base: Mapping[str, Any]
    shape: object
    show: Callable[[Any], str] = as_yaml
    environment: Mapping[str, str] = field(default_factory=dict)

    def changed(self, path: Path, value: object) -> str:
        return self.show(_with(copy.deepcopy(self.base), path, value))


def _with(container: Any, path: Path, value: object) -> object:
    if not path:
        return value
    step = path[0]
    if isinstance(step, int):
        return [_with(container[0] if container else None, path[1:], value)]
    mapping = container or {}
    return {**mapping, step: _with(mapping.get(step), path[1:], value)}


def fields(shape: Any, path: Path = ()) -> Iterator[tuple[Path, object]]:
    """Yield the path of each field with each value to try. A shape may also be a Schema of the API."""
    match shape:
        case config_shape.Required() | config_shape.Adapted():
            yield from fields(shape.shape, path)
        case config_shape.Struct():
            yield from fields(dict(shape.fields), path)
        case Schema():
            yield from fields(_shape_of_schema(shape), path)
        case list():
            yield path, {"a": 1}
            yield from fields(shape[0], (*path, 0))
        case dict():
            yield path, [1]
            for name, below in shape.items():
                if isinstance(name, str):
                    yield from fields(below, (*path, name))
                else:
                    yield from fields(below, (*path, "a"))
                    yield from (((*path, key), "1" if below is str else 1) for key in values.texts_for("file"))
        case _:
            yield from ((path, value) for value in _values(shape, path))


def _values(shape: object, path: Path) -> Sequence[object]:
    if isinstance(shape, config_shape.Between):
        return (shape.least, shape.most, "a")
    if shape is bool:
        return (True, False, "a")
    if shape is int:
        return (*values.INTEGERS, 10**400, "a")
    if shape is float:
        return (*values.NUMBERS, 10**400, "a")
    if isinstance(shape, tuple):
        return ("", [[]])
    name = next(step for step in reversed(path) if isinstance(step, str))
    return (*values.texts_for(name), *(values.MISTYPED if shape in (object, dict) else ([[]],)))


def _shape_of_schema(schema: Schema) -> object:
    if schema.type == "object":
        return dict(schema.properties)
    if schema.type == "array":
        return [schema.items]
    return _JSON_SCHEMA_TYPES.get(schema.type, object)


def _shape_of_json_schema(schema: Mapping[str, Any]) -> object:
    if "properties" in schema:
        return {name: _shape_of_json_schema(below) for name, below in schema["properties"].items()}
    if isinstance(schema.get("additionalProperties"), dict):
        return {str: _shape_of_json_schema(schema["additionalProperties"])}
    if "items" in schema:
        return [_shape_of_json_schema(schema["items"])]
    return tuple(schema["enum"]) if "enum" in schema else _JSON_SCHEMA_TYPES.get(str(schema.get("type")), object)


def _shape_of_sample(sample: object) -> object:
    if isinstance(sample, dict):
        return {name: _shape_of_sample(below) for name, below in sample.items() if name not in ("apiVersion", "kind")}
    if isinstance(sample, list):
        return [_shape_of_sample(sample[0]) if sample else str]
    return type(sample)


def _typed(api_version: str, kind: str, text: str = "{}") -> dict[str, Any]:
    return {"apiVersion": api_version, "kind": kind, **yaml.safe_load(text)}


def _of_server(program: str, flag: str, base: Mapping[str, Any], shape: object, **more: Any) -> Document:
    name = str(base.get("kind", flag))
    return Document(program, name, f"{commands.SERVERS[program]} {flag}={FILE}", base, shape, **more)


def _admission_plugin(name: str, base: Mapping[str, Any], shape: object) -> Document:
    def show(configuration: object) -> str:
        outer = _typed("apiserver.config.k8s.io/v1", "AdmissionConfiguration")
        return as_yaml({**outer, "plugins": [{"name": name, "configuration": configuration}]})

    words = f"{commands.API_SERVER} --enable-admission-plugins={name} --admission-control-config-file={FILE}"
    return Document("kube-apiserver", name, words, base, shape, show)


def _of_api_server() -> Iterator[Document]:
    minor = version.major_minor()[1]
    group = "apiserver.config.k8s.io/v1"
    issuer = "{url: 'https://127.0.0.1:1', audiences: [a]}"
    jwt = f"jwt: [{{issuer: {issuer}, claimMappings: {{username: {{claim: sub, prefix: ''}}}}}}]"
    webhook = (
        "authorizers: [{type: Webhook, name: a, webhook: {timeout: 3s, subjectAccessReviewVersion: v1, "
        "matchConditionSubjectAccessReviewVersion: v1, failurePolicy: Deny, "
        "connectionInfo: {type: KubeConfigFile, kubeConfigFile: /case/good.conf}}}]"
    )
    kms = "resources: [{resources: [secrets], providers: [{kms: {apiVersion: v2, name: a, endpoint: 'unix:///none'}}]}]"
    keys = (
        f"resources: [{{resources: [secrets], providers: [{{aesgcm: {{keys: [{{name: a, secret: {'A' * 32}}}]}}}}]}}]"
    )
    with_kms = _typed(group, "EncryptionConfiguration", kms)
    with_keys = _typed(group, "EncryptionConfiguration", keys)
    plugins = _typed(group, "AdmissionConfiguration", "plugins: [{name: ResourceQuota, path: ''}]")
    for flag, base, shape in (
        ("--authentication-config", _typed(group, "AuthenticationConfiguration", jwt), authentication._shape(minor)),
        (
            "--authorization-config",
            _typed(group, "AuthorizationConfiguration", webhook),
            authorization_config._shape(minor),
        ),
        ("--encryption-provider-config", with_kms, {"resources": [{"providers": [{"kms": encryption._KMS}]}]}),
        ("--encryption-provider-config", with_keys, _shape_of_sample(with_keys)),
        ("--audit-policy-file", AUDIT_POLICY, policy._POLICY),
        ("--admission-control-config-file", plugins, _shape_of_sample(plugins)),
        ("--authentication-token-webhook-config-file", KUBECONFIG, _KUBECONFIG_SHAPE),
    ):
        yield _of_server("kube-apiserver", flag, base, shape)
    limits = _typed(
        "eventratelimit.admission.k8s.io/v1alpha1", "Configuration", "limits: [{type: User, qps: 1, burst: 1}]"
    )
    standards = _typed("pod-security.admission.config.k8s.io/v1", "PodSecurityConfiguration")
    yield _admission_plugin("EventRateLimit", limits, event_rate_limit._DOCUMENT)
    yield _admission_plugin("ResourceQuota", _typed(group, "ResourceQuotaConfiguration"), resource_quota._DOCUMENT)
    yield _admission_plugin("PodSecurity", standards, dict(pod_security.FIELDS))
    yield _admission_plugin(
        "ImagePolicyWebhook", {"imagePolicy": {"kubeConfigFile": "good.conf"}}, image_policy._DOCUMENT
    )


def _of_scheduler() -> Iterator[Document]:
    base = _typed(
        "kubescheduler.config.k8s.io/v1", "KubeSchedulerConfiguration", "clientConnection: {kubeconfig: good.conf}"
    )
    extender = {"urlPrefix": "https://127.0.0.1:1", "enableHTTPS": True}
    shape = copy.deepcopy(scheduler.configuration(NEWEST_MINOR))
    (profile,) = shape["profiles"]  # type: ignore[misc]
    profile["plugins"] = {"multiPoint": profile["plugins"]["multiPoint"]}  # All points are read alike.
    yield _of_server("kube-scheduler", "--config", {**base, "extenders": [extender]}, shape)
    for name, arguments in scheduler.ARGUMENTS.items():
        with_plugin = {**base, "profiles": [{"pluginConfig": [{"name": name}]}]}
        yield _of_server(
            "kube-scheduler", "--config", with_plugin, {"profiles": [{"pluginConfig": [{"args": arguments}]}]}
        )
    yield _of_server("kube-scheduler", "--kubeconfig", KUBECONFIG, _KUBECONFIG_SHAPE)


def _of_nodes() -> Iterator[Document]:
    base = _typed("kubelet.config.k8s.io/v1beta1", "KubeletConfiguration")
    yield _of_server("kubelet", "--config", base, kubelet._shapes(kubelet.FIELDS, version.major_minor()[1]))
    yield _of_server("kubelet", "--kubeconfig", KUBECONFIG, _KUBECONFIG_SHAPE)
    providers = _typed(
        "kubelet.config.k8s.io/v1",
        "CredentialProviderConfig",
        "providers: [{name: 'true', matchImages: [a.test], defaultCacheDuration: 1s, args: [a], "
        "apiVersion: credentialprovider.kubelet.k8s.io/v1, env: [{name: a, value: b}]}]",
    )
    flag = "--image-credential-provider-bin-dir=/usr/bin --image-credential-provider-config"
    yield _of_server("kubelet", flag, providers, _shape_of_sample(providers))
    proxy = "{clientConnection: {kubeconfig: good.conf}, conntrack: {maxPerCore: 0}}"
    base = _typed("kubeproxy.config.k8s.io/v1alpha1", "KubeProxyConfiguration", proxy)
    yield _of_server("kube-proxy", "--config", base, field_types._SHAPE)
    yield _of_server("hollow-nodes", "--config", {"pools": [{"name": "a", "count": 1}]}, hollow_nodes._FILE)


def _of_kubeadm() -> Iterator[Document]:
    group = "kubeadm.k8s.io/v1beta4"
    init = _typed(
        group,
        "InitConfiguration",
        f"{{localAPIEndpoint: {{advertiseAddress: 192.0.2.1}}, bootstrapTokens: [{{token: {commands.TOKEN}}}]}}",
    )
    cluster = _typed(group, "ClusterConfiguration", "encryptionAlgorithm: ECDSA-P256")  # RSA's keys take long to make.
    token = f"{{token: {commands.TOKEN}, apiServerEndpoint: '127.0.0.1:6443', unsafeSkipCAVerification: true}}"
    join = _typed(group, "JoinConfiguration", f"discovery: {{bootstrapToken: {token}}}")
    for command, base, others in (
        ("init --dry-run --ignore-preflight-errors=all", init, [cluster]),
        ("init --dry-run --ignore-preflight-errors=all", cluster, [init]),
        ("join --ignore-preflight-errors=all", join, []),
        ("reset --force", _typed(group, "ResetConfiguration"), []),
        ("upgrade plan", _typed(group, "UpgradeConfiguration"), []),
    ):

        def show(document: object, others: Sequence[object] = others) -> str:
            return yaml.safe_dump_all([document, *others])

        shape = schemas.SHAPE_OF_KIND[base["kind"]]("v1beta4")
        yield Document("kubeadm", base["kind"], f"{command} --config={FILE}", base, shape, show)
    yield Document("kubeadm", "Config", f"token list --kubeconfig={FILE}", KUBECONFIG, _KUBECONFIG_SHAPE)
    yield Document(
        "kubeadm",
        "discovery",
        f"join --ignore-preflight-errors=all --discovery-file={FILE}",
        KUBECONFIG,
        _KUBECONFIG_SHAPE,
    )


def _as_toml(document: object) -> str:
    def inline(value: object) -> str:
        if isinstance(value, dict):
            return "{" + ", ".join(f"{json.dumps(key)} = {inline(each)}" for key, each in value.items()) + "}"
        if isinstance(value, list):
            return f"[{', '.join(map(inline, value))}]"
        return str(value) if isinstance(value, float) else json.dumps(value)

    lines = [f"{key} = {inline(value)}" for key, value in document.items()] if isinstance(document, dict) else ["["]
    return "\n".join(lines)


def _containerd() -> Document:
    sample: Any = {}
    for keys, value in known.DEFAULTS.items():
        sample = _with(sample, keys, value)
    registry = {
        "mirrors": {"a.test": {"endpoint": ["https://127.0.0.1:1"]}},
        "configs": {"a.test": {"auth": {"auth": ""}}},
    }
    for name, value in registry.items():
        sample = _with(sample, (*known.REGISTRY, name), value)
    return _of_server("containerd", "--config", {"version": 3}, _shape_of_sample(sample), show=_as_toml)


def _corefile() -> Document:
    """Return a Corefile in which each argument is a field."""
    template = (
        "{zone}:{port} {{\n bind {bind}\n health {health}\n ready {ready}\n prometheus {prometheus}\n cache {cache}\n"
        " reload {reload}\n rewrite name {rewrite} b.test\n"
        " hosts {hosts_file} {{\n  {host} a.test\n  fallthrough\n }}\n"
        " kubernetes {domain} {{\n  kubeconfig {kubeconfig}\n  ttl {ttl}\n }}\n"
        " forward . {forward} {{\n  max_concurrent {max_concurrent}\n  except {except}\n }}\n}}\n"
    )
    base = yaml.safe_load(
        "{zone: ., port: '53', bind: 127.0.0.1, health: ':8080', ready: ':8181', prometheus: ':9153', cache: '30', "
        "reload: 30s, rewrite: c.test, hosts_file: /etc/hosts, host: 192.0.2.1, domain: cluster.local, ttl: '30', "
        "kubeconfig: good.conf, forward: '127.0.0.1:1', max_concurrent: '9', except: d.test}"
    )
    assert set(base) == set(re.findall(r"{(\w+)}", template))

    def show(document: object) -> str:
        return template.format_map(document) if isinstance(document, dict) else str(document)

    return _of_server("coredns", "-conf", base, _shape_of_sample(base), show=show)


def _all() -> Iterator[Document]:
    yield from _of_api_server()
    yield from _of_scheduler()
    yield from _of_nodes()
    yield from _of_kubeadm()
    yield _containerd()
    yield _corefile()
    (etcd,) = commands.of("etcd")
    of_flags = {flag.name: _TYPES_OF_FLAGS.get(flag.kind, str) for flag in etcd.flags if flag.is_read}
    security = {name: of_flags[name] for name in ("cert-file", "key-file", "trusted-ca-file", "auto-tls")}
    shape = {**of_flags, "client-transport-security": security, "peer-transport-security": security}
    yield _of_server("etcd", "--config-file", {"data-dir": "data"}, shape)
    endpoint = {"runtime-endpoint": "unix:///servers/containerd.sock"}
    yield Document("crictl", "--config", f"--config={FILE} images", endpoint, _shape_of_sample(crictl._DEFAULTS))
    cluster = _typed("kubette.io/v1alpha1", "Cluster")
    yield Document(
        "kubette", "Cluster", f"config check {FILE}", cluster, _shape_of_json_schema(config_file.json_schema())
    )


def of(program: str) -> list[Document]:
    return [document for document in _all() if document.program == program]
