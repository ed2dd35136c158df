"""Pure: reads the discovery settings of a JoinConfiguration (upstream: apis/kubeadm/validation)."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from kubette.kubeadm.configuration import config, validation
from kubette.kubeadm.configuration.parts import BootstrapTokenDiscovery


@dataclass(frozen=True, slots=True)
class Discovery:
    """The way to find the cluster, which is either an endpoint with a token and pins, or a kubeconfig file."""

    endpoint: str = ""
    token: str = ""
    pins: tuple[str, ...] = ()
    file: str = ""


def discovery(document: dict[str, Any]) -> tuple[Discovery, str]:
    """Return how to find the cluster, and the token for the TLS bootstrap. Raises ConfigError."""
    found = document.get("discovery") or {}
    by_token: BootstrapTokenDiscovery | None = found.get("bootstrapToken")
    by_file: dict[str, str] | None = found.get("file")
    wanted = by_token or {}
    token = wanted.get("token") or ""
    tls_token = found.get("tlsBootstrapToken") or token
    config.refuse(_problems(by_token, by_file, tls_token))
    if by_file is not None:
        return Discovery(file=by_file["kubeConfigPath"]), tls_token
    pins = tuple(wanted.get("caCertHashes") or ())
    config.check_ca_hashes(list(pins))
    return Discovery(wanted["apiServerEndpoint"], token, pins), tls_token


def _problems(
    by_token: BootstrapTokenDiscovery | None, by_file: dict[str, str] | None, tls_token: str
) -> Iterator[str]:
    if by_token is None and by_file is None:
        yield validation.invalid("discovery", "", "bootstrapToken or file must be set")
    if by_token is not None and by_file is not None:
        yield validation.invalid("discovery", "", "bootstrapToken and file cannot both be set")
    if by_token is not None:
        endpoint = by_token.get("apiServerEndpoint") or ""
        if not endpoint:
            yield "discovery.bootstrapToken: Required value: APIServerEndpoint is not set"
        if not by_token.get("caCertHashes") and not by_token.get("unsafeSkipCAVerification"):
            yield validation.invalid(
                "discovery.bootstrapToken.caCertHashes",
                "",
                "using token-based discovery without caCertHashes can be unsafe. Set unsafeSkipCAVerification as true "
                "in your kubeadm config file or pass --discovery-token-unsafe-skip-ca-verification flag to continue",
            )
        yield from validation.bootstrap_token("discovery.bootstrapToken.token", by_token.get("token") or "")
        yield from validation.host_and_port("discovery.bootstrapToken.apiServerEndpoint", endpoint)
    if by_file is not None:
        path = by_file.get("kubeConfigPath") or ""
        if not path:
            yield validation.invalid("discovery.file.kubeConfigPath", path, "not a valid HTTPS URL or a file on disk")
        elif "://" in path and not path.startswith("https://"):
            yield validation.invalid(
                "discovery.file.kubeConfigPath", path, "if a URL is used, the scheme must be https"
            )
    if by_token is not None or tls_token:
        yield from validation.bootstrap_token("discovery.tlsBootstrapToken", tls_token)
