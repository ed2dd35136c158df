"""Pure: merges a component's flags, environment and configuration file into one table, keyed by flag."""

from collections.abc import Mapping

from kubette.apimachinery.objects import Object
from kubette.program_options.definitions import command_lines
from kubette.stdx.mappings import get_dotted
from kubette.tools.audit.facts import ETCD, KUBELET, PROXY, SCHEDULER

CONFIG_FLAGS = {ETCD: "config-file", KUBELET: "config", PROXY: "config", SCHEDULER: "config"}
_ETCD_TLS = ("cert-file", "key-file", "client-cert-auth", "trusted-ca-file", "auto-tls")
# Component → flag → the equivalent field of its configuration file.
FIELDS: dict[str, dict[str, str]] = {
    ETCD: {
        "data-dir": "data-dir",
        "wal-dir": "wal-dir",
        **{flag: f"client-transport-security.{flag}" for flag in _ETCD_TLS},
        **{f"peer-{flag}": f"peer-transport-security.{flag}" for flag in _ETCD_TLS},
    },
    KUBELET: {
        "anonymous-auth": "authentication.anonymous.enabled",
        "authorization-mode": "authorization.mode",
        "client-ca-file": "authentication.x509.clientCAFile",
        "event-qps": "eventRecordQPS",
        "feature-gates": "featureGates",
        "make-iptables-util-chains": "makeIPTablesUtilChains",
        "pod-max-pids": "podPidsLimit",
        "read-only-port": "readOnlyPort",
        "rotate-certificates": "rotateCertificates",
        "rotate-server-certificates": "serverTLSBootstrap",
        "seccomp-default": "seccompDefault",
        "streaming-connection-idle-timeout": "streamingConnectionIdleTimeout",
        "tls-cert-file": "tlsCertFile",
        "tls-cipher-suites": "tlsCipherSuites",
        "tls-private-key-file": "tlsPrivateKeyFile",
    },
    PROXY: {"kubeconfig": "clientConnection.kubeconfig", "metrics-bind-address": "metricsBindAddress"},
    SCHEDULER: {"kubeconfig": "clientConnection.kubeconfig", "profiling": "enableProfiling"},
}
# A kubelet without a configuration file has the defaults of its oldest releases.
_KUBELET_WITHOUT_FILE = {"anonymous-auth": "true", "authorization-mode": "AlwaysAllow", "read-only-port": "10255"}


def effective(
    component: str, flags: Mapping[str, str], environment: Mapping[str, str], document: Mapping[str, object] | None
) -> dict[str, str]:
    """Merge the settings. A kubelet's flags override its file, and any other component's file overrides its flags."""
    fields = FIELDS.get(component, {})
    said = {flag: text for flag, path in fields.items() if (text := _text(get_dotted(document, path)))}
    if component == KUBELET:
        if said.get("streaming-connection-idle-timeout") == "0s":  # In a file, this value means the default.
            del said["streaming-connection-idle-timeout"]
        return {**(_KUBELET_WITHOUT_FILE if document is None else said), **flags}
    if document is not None:
        return {flag: value for flag, value in flags.items() if flag not in fields} | said
    return {**(command_lines.of_etcd_variables(environment) if component == ETCD else {}), **flags}


def of_auth_files(authentication: Object, authorization: Object) -> dict[str, str]:
    """Return what the API server's --authentication-config and --authorization-config say in place of its flags."""
    said = {}
    if isinstance(authentication.get("anonymous"), dict):
        said["anonymous-auth"] = _text(bool(authentication["anonymous"].get("enabled")))
    if isinstance(authorization.get("authorizers"), list):
        said["authorization-mode"] = _text([get_dotted(one, "type") for one in authorization["authorizers"]])
    return said


def _text(value: object) -> str:
    """Format a value as it would be written in a flag."""
    match value:
        case None:
            return ""
        case bool():
            return str(value).lower()
        case list():
            return ",".join(map(_text, value))
        case dict():
            return ",".join(f"{name}={_text(one)}" for name, one in value.items())
    return str(value)
