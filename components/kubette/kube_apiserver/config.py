"""Interprets the flags of kube-apiserver. They are declared and checked in `program_options/`.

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
from kubette.component_base.installation import accepted_settings
from kubette.program_options.kube_apiserver import checks, runtime_config
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx import input_files, ip_family, own_addresses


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
    release = version.git_version()
    tolerable = checks.tolerable_problems(options, release, input_files.read_or_nothing, accepted_settings.is_unit())
    faults = checks.problems(options, version.minor())
    faults += accepted_settings.unless_accepted("kube-apiserver", tolerable)
    for path in (options.client_ca_file, options.token_auth_file, options.kubelet_certificate_authority):
        if path and not os.path.isfile(path):
            faults.append(f"open {path}: no such file or directory")
    if faults:
        raise run.StartupError(field_errors.joined(faults))
    if options.endpoint_reconciler_type not in ("", "lease", "master-count", "none"):
        raise run.AbortError(f"Reconciler not implemented: {options.endpoint_reconciler_type}")
    _check_http2_ciphers(options)
    service_range, secondary_range = checks.service_ranges(options, faults)
    assert service_range is not None
    return Config(
        options,
        options.advertise_address or _default_address(options.bind_address),
        service_range,
        addresses.parse_port_range(options.service_node_port_range),
        runtime_config.disabled(options.runtime_config, KindTable(version.minor())),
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
