"""Where the API server is and who we are: kubeconfig files and the in-cluster configuration (client-go's clientcmd and
rest.Config).

Relative paths inside a file are relative to the file. What we cannot honour (exec plugins, auth providers, proxies) is
refused, not ignored.
"""

import os
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from kubette.apimachinery import field_errors, go_values
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.stdx import go_base64, ip_family
from kubette.stdx.errors import KubetteError

SERVICE_ACCOUNT_DIRECTORY = "/var/run/secrets/kubernetes.io/serviceaccount"
NO_CONFIGURATION = "no configuration has been provided, try setting KUBERNETES_MASTER environment variable"
_TEXTS = ("server", "tls-server-name", "token", "tokenFile", "as")
# The keys that name files, and what clientcmd's errors call them.
_FILE_NAMES = {
    "client-certificate": "client-cert",
    "client-key": "client-key",
    "certificate-authority": "certificate-authority",
}


class KubeconfigError(KubetteError):
    """The configuration cannot be used; the text says why."""


@dataclass(frozen=True, slots=True)
class ClientConfig:
    """All that a connection needs. `*_data` fields are PEM text and win over the files, as in clientcmd."""

    server: str
    ca_file: str = ""
    ca_data: str = ""
    insecure_skip_tls_verify: bool = False
    tls_server_name: str = ""
    cert_file: str = ""
    key_file: str = ""
    cert_data: str = ""
    key_data: str = ""
    token: str = ""
    token_file: str = ""
    namespace: str = "default"
    impersonate: str = ""
    impersonate_groups: tuple[str, ...] = ()
    # Components obey HTTPS_PROXY and its like. kubette's own tools do not, because a laptop's proxy has no way to a
    # cluster's machines.
    may_use_proxy: bool = False


def load(path: str = "", context: str = "", master: str = "") -> ClientConfig:
    """Apply `--kubeconfig` and `--master`. Without a file, use the pod's service account. Raises KubeconfigError.

    As in clientcmd, the files that the kubeconfig names must be readable.
    """
    if path:
        return from_document(read_document(path), context, master, Path(path).absolute().parent, checks_files=True)
    if master:
        return ClientConfig(server=_with_scheme(master))
    return in_cluster()


def from_file(path: str, context: str = "", master: str = "") -> ClientConfig:
    """Return the file's current (or named) context. Raises KubeconfigError."""
    return from_document(read_document(path), context, master, base=Path(path).absolute().parent)


def read_document(path: str) -> dict[str, Any]:
    """Return the parsed file. Raises KubeconfigError."""
    try:
        document = config_file.as_mapping(config_file.read_document(path), path)
        config_file.check_kind(document, path, "Config", "v1")
        if problem := next(_decoding_problems(document), ""):
            raise ConfigFileError(path, problem)
    except ConfigFileError as error:
        if isinstance(error.__cause__, FileNotFoundError):
            raise KubeconfigError(f"stat {path}: no such file or directory") from None
        raise KubeconfigError(f'error loading config file "{path}": {error.cause}') from error
    return document


def _decoding_problems(document: dict[str, Any]) -> Iterator[str]:
    for field, go_type in (("cluster", "Cluster"), ("context", "Context"), ("user", "AuthInfo")):
        items = document.get(f"{field}s") or []
        if not isinstance(items, list):
            yield go_values.mismatch(items, f"Config.{field}s", f"[]v1.Named{go_type}")
            continue
        for item in items:
            if not isinstance(item, dict):
                yield go_values.mismatch(item, f"Config.{field}s", f"v1.Named{go_type}")
            elif not isinstance(entry := item.get(field) or {}, dict):
                yield go_values.mismatch(entry, f"Named{go_type}.{field}s.{field}", f"v1.{go_type}")
            else:
                yield from _value_problems(entry, f"{go_type}.{field}s.{field}")


def _value_problems(entry: dict[str, Any], go_path: str) -> Iterator[str]:
    for key, value in entry.items():
        if key == "as-groups" and value is not None:
            yield from _list_problems(value, f"{go_path}.{key}")
        if value is None or str(key).removesuffix("-data") not in (*_TEXTS, *_FILE_NAMES):
            continue
        if not isinstance(value, str):
            yield go_values.mismatch(value, f"{go_path}.{key}", "string")
        elif key.endswith("-data"):
            try:
                go_base64.canonical(value)
            except ValueError as error:
                yield str(error)


def _list_problems(value: object, go_path: str) -> Iterator[str]:
    if not isinstance(value, list):
        yield go_values.mismatch(value, go_path, "[]string")
        return
    yield from (go_values.mismatch(item, go_path, "string") for item in value if not isinstance(item, str))


def _file_problems(name: str, entry: dict[str, Any], base: Path) -> Iterator[str]:
    """Yield what clientcmd finds wrong with the files of a user or a cluster."""
    given = {key for key in _FILE_NAMES if entry.get(key) or entry.get(f"{key}-data")}
    if "client-certificate" in given and "client-key" not in given:
        yield f"client-key-data or client-key must be specified for {name} to use the clientCert authentication method."
    for key, label in _FILE_NAMES.items():
        if entry.get(key) and entry.get(f"{key}-data"):
            both = f"{label}-data and {label} are both specified for {name}"
            yield (
                f"{both}; {label}-data will override" if key == "client-key" else f"{both}. {label}-data will override."
            )
        elif entry.get(key):
            try:
                config_file.read_bytes(base / entry[key])
            except ConfigFileError as error:
                yield f"unable to read {label} {base / entry[key]} for {name} due to {error}"


def from_document(
    document: dict[str, Any], context: str = "", master: str = "", base: Path | None = None, checks_files: bool = False
) -> ClientConfig:
    """Return one context of a parsed kubeconfig. As in clientcmd, a user that is not listed has no credentials."""
    name = context or document.get("current-context") or ""
    entry = _named(document, "contexts", "context", name)
    if entry is None and context:
        raise KubeconfigError(f'context "{name}" does not exist')
    problems = [f"context was not found for specified context: {name}"] if entry is None and name else []
    entry = entry or {}
    cluster = _named(document, "clusters", "cluster", entry.get("cluster") or "") or {}
    user = _named(document, "users", "user", entry.get("user") or "") or {}
    server = master or cluster.get("server") or ""
    if checks_files:
        problems += _file_problems(entry.get("user", ""), user, base or Path())
        problems += _file_problems(entry.get("cluster", ""), cluster, base or Path())
    if not server and cluster:
        problems.append(f'no server found for cluster "{entry.get("cluster", "")}"')
    elif not server:
        problems.append("cluster has no server defined" if problems else NO_CONFIGURATION)
    if problems:
        raise KubeconfigError(f"invalid configuration: {field_errors.joined(problems)}")
    for refused in ("exec", "auth-provider", "username"):
        if user.get(refused):
            raise KubeconfigError(f'invalid configuration: user "{entry.get("user")}": {refused} is not supported')
    if cluster.get("proxy-url"):
        raise KubeconfigError(f'invalid configuration: cluster "{entry.get("cluster")}": proxy-url is not supported')

    def resolve(value: str | None) -> str:
        return str(base / value) if value and base is not None else value or ""

    return ClientConfig(
        server=_with_scheme(server),
        ca_file=resolve(cluster.get("certificate-authority")),
        ca_data=_decode(cluster, "certificate-authority-data"),
        insecure_skip_tls_verify=bool(cluster.get("insecure-skip-tls-verify")),
        tls_server_name=cluster.get("tls-server-name") or "",
        cert_file=resolve(user.get("client-certificate")),
        key_file=resolve(user.get("client-key")),
        cert_data=_decode(user, "client-certificate-data"),
        key_data=_decode(user, "client-key-data"),
        token=user.get("token") or "",
        token_file=resolve(user.get("tokenFile")),
        namespace=entry.get("namespace") or "default",
        impersonate=user.get("as") or "",
        impersonate_groups=tuple(user.get("as-groups") or ()),
    )


def in_cluster(directory: str = SERVICE_ACCOUNT_DIRECTORY, environ: dict[str, str] | None = None) -> ClientConfig:
    """Return a pod's configuration, from its service account and its environment (rest.InClusterConfig)."""
    variables = os.environ if environ is None else environ
    host = variables.get("KUBERNETES_SERVICE_HOST")
    port = variables.get("KUBERNETES_SERVICE_PORT")
    if not host or not port:
        raise KubeconfigError(
            "unable to load in-cluster configuration, KUBERNETES_SERVICE_HOST and "
            "KUBERNETES_SERVICE_PORT must be defined"
        )
    folder = Path(directory)
    token_file = folder / "token"
    namespace_file = folder / "namespace"
    if not token_file.exists():
        raise KubeconfigError(f"open {token_file}: no such file or directory")
    return ClientConfig(
        server=f"https://{ip_family.host_port(host, port)}",
        ca_file=str(folder / "ca.crt"),
        token_file=str(token_file),
        namespace=namespace_file.read_text().strip() if namespace_file.exists() else "default",
    )


def _named(document: dict[str, Any], section: str, field: str, name: str) -> dict[str, Any] | None:
    for item in document.get(section) or []:
        if item.get("name") == name:
            return dict(item.get(field) or {})
    return None


def _decode(entry: dict[str, Any], field: str) -> str:
    value = entry.get(field)
    if not value:
        return ""
    try:
        return go_base64.decode(value).decode("ascii", errors="ignore")
    except ValueError as error:
        raise KubeconfigError(f"invalid configuration: {field}: {error}") from error


def _with_scheme(server: str) -> str:
    return server.rstrip("/") if "://" in server else f"http://{server}".rstrip("/")
