"""Finds the settings with which the API server does not start, in upstream's words."""

import ipaddress
import posixpath
import re
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from kubette.api import changes
from kubette.api.endpoint_addresses import endpoint_ip
from kubette.api.kinds import KindTable
from kubette.component_base import feature_gates
from kubette.component_base.cli import addresses
from kubette.component_base.crypto import tls_names
from kubette.component_base.crypto.go_x509 import certificates
from kubette.program_options.kube_apiserver import (
    admission_names,
    audit_options,
    auth_options,
    pod_subresources,
    runtime_config,
)
from kubette.program_options.kube_apiserver.options import Options
from kubette.stdx import go_yaml, ip_family

Read = Callable[[str], bytes]  # It returns nothing for a file that cannot be read.

_MEDIA_TYPES = ("application/json", "application/vnd.kubernetes.protobuf", "application/yaml")
_PEER_GATE = "UnknownVersionInteroperabilityProxy"
_WEBHOOK_PLUGINS = ("MutatingAdmissionWebhook", "ValidatingAdmissionWebhook")


def problems(options: Options, minor: int) -> list[str]:
    """Check the flags against each other."""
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
    service_ranges(options, faults)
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
    faults += _browser_headers(options.cors_allowed_origins, options.strict_transport_security_directives)
    faults += admission_names.problems(options)
    faults += runtime_config.problems(options.runtime_config, KindTable(minor))
    return faults


def tolerable_problems(options: Options, release: str, read: Read, is_unit: bool) -> Iterator[str]:
    """Yield what stops upstream's server, although ours could run. A unit may have the settings that courses show."""
    minor = int(release.split(".")[1])
    yield from runtime_config.tolerable_problems(
        options.runtime_config, minor, options.enable_priority_and_fairness, is_unit
    )
    yield from admission_names.tolerable_problems(options, minor, is_unit)
    yield from _idle_flags(options, release)
    if changes.SEPARATES_PROXY_CA.is_in(minor) and _shares_ca(options, read):
        yield (
            "--requestheader-client-ca-file and --client-ca-file contain overlapping certificates; "
            "--requestheader-allowed-names must be specified to ensure regular client certificates cannot set "
            "authenticating proxy headers for arbitrary users"
        )
    address = options.advertise_address
    if changes.CHECKS_ADVERTISED_ADDRESS.is_in(minor) and address and options.endpoint_reconciler_type != "none":
        for error in endpoint_ip(address, "<nil>"):
            yield f"cannot use public IP {address} with endpoint reconciler: {error}"
    if changes.LACKS_ALPHA_WEBHOOK_SETTINGS.is_in(minor):
        yield from _alpha_webhook_settings(options, read)


def _shares_ca(options: Options, read: Read) -> bool:
    if options.requestheader_allowed_names or not (options.client_ca_file and options.requestheader_client_ca_file):
        return False
    if options.client_ca_file == options.requestheader_client_ca_file:  # A new cluster does not have the file yet.
        return True
    of_clients = set(certificates.encodings_in(read(options.client_ca_file)))
    return not of_clients.isdisjoint(certificates.encodings_in(read(options.requestheader_client_ca_file)))


def _alpha_webhook_settings(options: Options, read: Read) -> Iterator[str]:
    path = options.admission_control_config_file
    plugins = _mapping_in(read(path)).get("plugins") if path else None
    for plugin in plugins if isinstance(plugins, list) else ():
        name = plugin.get("name") if isinstance(plugin, dict) else None
        if name not in _WEBHOOK_PLUGINS or name in options.disable_admission_plugins:
            continue
        beside = posixpath.join(posixpath.dirname(path), str(plugin.get("path")))
        settings = plugin.get("configuration") or _mapping_in(read(beside))
        if isinstance(settings, dict) and settings.get("kind") == "WebhookAdmission":
            yield (
                f'failed to apply admission: couldn\'t init admission plugin "{name}": no kind "WebhookAdmission" is '
                f'registered for version "{settings.get("apiVersion")}"'
            )


def _mapping_in(text: bytes) -> dict[str, object]:
    try:
        document = go_yaml.load(text)
    except go_yaml.YamlError:
        return {}  # The server reports that when it reads the file.
    return document if isinstance(document, dict) else {}


def _idle_flags(options: Options, release: str) -> Iterator[str]:
    """Check the values of flags that have no effect here."""
    given: dict[str, Any] = {name: getattr(options, name.replace("-", "_"), None) for name in options.changed}
    for size in filter(None, given.get("watch-cache-sizes", "").split(",")):
        _, separator, number = size.partition("#")
        if not separator:
            yield f"invalid value of watch cache size: {size}"
        elif not re.fullmatch(r"[-+]?\d+", number, re.ASCII):
            yield f"invalid size of watch cache size: {size}"
        elif int(number) < 0:
            yield f"watch cache size cannot be negative: {size}"
    media_type = given.get("storage-media-type")
    if media_type and media_type not in _MEDIA_TYPES:
        yield f'--storage-media-type "{media_type}" invalid, allowed values: {", ".join(_MEDIA_TYPES)}'
    for name in ("peer-advertise-ip", "peer-advertise-port"):
        if given.get(name) and not feature_gates.is_on_upstream(release, options.feature_gates, _PEER_GATE):
            yield f"--{name} requires {_PEER_GATE} feature to be turned on"
    lease_s = given.get("coordinated-leadership-lease-duration", 15.0)
    renewal_s = given.get("coordinated-leadership-renew-deadline", 10.0)
    if lease_s <= renewal_s:
        yield "--coordinated-leadership-lease-duration must be greater than --coordinated-leadership-renew-deadline"
    if renewal_s <= given.get("coordinated-leadership-retry-period", 2.0):
        yield "--coordinated-leadership-renew-deadline must be greater than --coordinated-leadership-retry-period"


def _browser_headers(origins: Sequence[str], directives: Sequence[str]) -> Iterator[str]:
    for pattern in origins:
        try:
            re.compile(pattern)
        except re.error as error:
            yield f"--cors-allowed-origins has an invalid regular expression: {pattern}: {error}"
        pins_start = "^" in pattern or "//" in pattern
        pins_end = "$" in pattern or ":" in pattern
        if not (pins_start and pins_end):
            yield (
                f"--cors-allowed-origins has an invalid regular expression: {pattern}: "
                "regular expression does not pin to start/end of host in the origin header"
            )
    for directive in directives:
        if not re.fullmatch("includeSubDomains|preload|max-age=[^=]*", directive):
            yield (
                "--strict-transport-security-directives invalid, allowed values: max-age=expireTime, "
                "includeSubDomains, preload"
            )


def service_ranges(options: Options, faults: list[str]) -> tuple[ip_family.Network | None, ip_family.Network | None]:
    """Return the ranges of the Services' addresses, and add what is wrong with them to `faults`."""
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
