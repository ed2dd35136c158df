"""Interprets the flags of kube-apiserver and checks them once. They are declared in `program_options/`.

Every flag that is declared does what upstream's does. The others are in `component_base/upstream/flags.txt`.
"""

import contextlib
import ipaddress
import os
from dataclasses import dataclass, field

from kubette.api.kinds import KindTable
from kubette.apimachinery import field_errors
from kubette.component_base import run, version
from kubette.component_base.cli import addresses
from kubette.component_base.crypto import tls_names
from kubette.kube_apiserver.filters import browser_headers
from kubette.program_options.kube_apiserver import audit_options, auth_options, pod_subresources, runtime_config
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx import ip_family, own_addresses


@dataclass(slots=True)
class Config:
    """The server's configuration. `options` has the flags as given, for the parts that own them."""

    options: Options
    advertise_address: str
    service_range: ipaddress.IPv4Network | ipaddress.IPv6Network
    node_ports: range
    disabled_group_versions: frozenset[str] = field(default_factory=frozenset)
    secondary_service_range: ip_family.Network | None = None


def load(options: Options) -> Config:
    """Check the flags against each other. Raises StartupError with every fault found, as upstream prints them."""
    faults: list[str] = []
    if not options.etcd_servers:
        faults.append("--etcd-servers must be specified")
    if options.storage_backend != "etcd3":
        faults.append("--storage-backend invalid, allowed values: etcd3. If not specified, it will default to 'etcd3'")
    if options.encryption_provider_config_automatic_reload and not options.encryption_provider_config:
        faults.append("--encryption-provider-config-automatic-reload must be set with --encryption-provider-config")
    if not 0 < options.secure_port <= 65535:
        faults.append(
            f"--secure-port {options.secure_port} must be between 1 and 65535, inclusive. It cannot be "
            "turned off with 0"
        )
    faults += auth_options.check(options)
    if options.apiserver_count <= 0:
        faults.append(f"--apiserver-count should be a positive number, but value '{options.apiserver_count}' provided")
    if bool(options.tls_cert_file) != bool(options.tls_private_key_file):
        faults.append("--tls-cert-file and --tls-private-key-file must be specified together")
    faults += tls_names.check(options.tls_min_version, options.tls_cipher_suites)
    if options.max_requests_inflight < 0 or options.max_mutating_requests_inflight < 0:
        faults.append("--max-requests-inflight and --max-mutating-requests-inflight can not be negative value")
    if options.request_timeout < 0:
        faults.append("--request-timeout can not be negative value")
    if not 0 <= options.goaway_chance <= 0.02:
        faults.append("--goaway-chance can not be less than 0 or greater than 0.02")
    if options.shutdown_delay_duration < 0:
        faults.append("--shutdown-delay-duration can not be negative value")
    if options.shutdown_watch_termination_grace_period < 0:
        faults.append("shutdown-watch-termination-grace-period, if provided, can not be a negative value")
    faults += audit_options.check(options)
    faults += pod_subresources.problems(options.disable_pod_subresources)
    service_range, secondary_range = _service_ranges(options, faults)
    node_ports = addresses.parse_port_range(options.service_node_port_range)
    if options.kubernetes_service_node_port and options.kubernetes_service_node_port not in node_ports:
        faults.append(
            f"kubernetes service node port range {options.service_node_port_range} doesn't contain "
            f"{options.kubernetes_service_node_port}"
        )
    if options.admission_control and (options.enable_admission_plugins or options.disable_admission_plugins):
        faults.append(
            "admission-control and enable-admission-plugins/disable-admission-plugins flags are mutually exclusive"
        )
    faults += browser_headers.problems(options.cors_allowed_origins, options.strict_transport_security_directives)
    disabled = _runtime_config(options.runtime_config, faults)
    for name in (
        "client_ca_file",
        "token_auth_file",
        "kubelet_certificate_authority",
    ):
        path = getattr(options, name)
        if path and not os.path.isfile(path):
            faults.append(f"open {path}: no such file or directory")
    if faults:
        raise run.StartupError(field_errors.joined(faults))
    if options.endpoint_reconciler_type not in ("", "lease", "master-count", "none"):
        raise run.AbortError(f"Reconciler not implemented: {options.endpoint_reconciler_type}")
    _check_http2_ciphers(options)
    assert service_range is not None
    return Config(
        options,
        options.advertise_address or _default_address(options.bind_address),
        service_range,
        node_ports,
        disabled,
        secondary_range,
    )


def _check_http2_ciphers(options: Options) -> None:
    if options.disable_http2_serving or options.tls_min_version == "VersionTLS13" or not options.tls_cipher_suites:
        return
    required = ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256")  # RFC 9113 §9.2.2
    if set(required).isdisjoint(options.tls_cipher_suites):
        raise run.StartupError(
            "error configuring http2: http2: TLSConfig.CipherSuites is missing an HTTP/2-required AES_128_GCM_SHA256 "
            f"cipher (need at least one of {' or '.join(required)})"
        )


def _service_ranges(options: Options, faults: list[str]) -> tuple[ip_family.Network | None, ip_family.Network | None]:
    texts = options.service_cluster_ip_range.split(",")
    first, *others = [_network(text.strip(), index, faults) for index, text in enumerate(texts)]
    second = others[0] if others else None
    if len(others) > 1:
        faults.append("--service-cluster-ip-range must not contain more than two entries")
    if first and second and first.version == second.version:
        faults.append("--service-cluster-ip-range[0] and --service-cluster-ip-range[1] must be of different IP family")
    public = options.advertise_address
    is_published = bool(public) and options.endpoint_reconciler_type != "none"
    if first and is_published and ip_family.of(public) != ip_family.of(str(first)):
        faults.append(f'service IP family "{first}" must match public address family "{public}"')
    return first, second


def _network(text: str, index: int, faults: list[str]) -> ipaddress.IPv4Network | ipaddress.IPv6Network | None:
    try:
        network = ipaddress.ip_network(addresses.cidr(text))
    except ValueError:
        faults.append(f"service-cluster-ip-range[{index}] is not {'an ip net' if index else 'a valid cidr'}")
        return None
    if network.num_addresses < 8:
        faults.append(
            "error determining service IP ranges for primary service cidr: "
            "the service cluster IP range must be at least 8 IP addresses"
        )
    return network


def _runtime_config(given: dict[str, str], faults: list[str]) -> frozenset[str]:
    try:
        return runtime_config.disabled(given, KindTable(version.minor()))
    except ValueError as error:
        faults.append(str(error))
        return frozenset()


def _default_address(bind_address: str) -> str:
    """Return the address to advertise. It is the bind address, or the source address of the default route if the bind
    address is a wildcard or loopback.
    """
    if bind_address not in ("", "0.0.0.0", "::", "::1") and not bind_address.startswith("127."):
        return bind_address
    for family in dict.fromkeys([ip_family.of(bind_address), *ip_family.BOTH]):
        with contextlib.suppress(OSError):
            return own_addresses.of_default_route(family)
    return "127.0.0.1"
