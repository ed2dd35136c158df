"""Pure: validates a configuration's values with upstream's messages (upstream: app/apis/kubeadm/validation).

Each check returns what is wrong, or nothing.
"""

import ipaddress
import re
import string
from collections.abc import Iterator

from kubette.apimachinery import names
from kubette.component_base.cli import addresses, flags
from kubette.kubeadm.configuration.parts import BootstrapToken, ExternalEtcd
from kubette.stdx import go_addresses, go_urls, ip_family

_MIN_SERVICES = 10
_MIN_PODS = 14
_SERVICE_BITS_MAX = 20
_NODE_MASK_DIFFERENCE_MAX = 16
_TOKEN = re.compile(r"[a-z0-9]{6}\.[a-z0-9]{16}")
_USAGES = ("signing", "authentication")
_GROUP = r"\Asystem:bootstrappers:[a-z0-9:-]{0,255}[a-z0-9]\Z"
_YEAR_S = 365 * 86400.0
_REPOSITORY = re.compile(r"[a-zA-Z0-9][\w.-]*(:\d+)?(/[a-z0-9]+([._-]+[a-z0-9]+)*)*")


def invalid(field: str, value: object, reason: str) -> str:
    shown = value if isinstance(value, int) else f'"{value}"'
    return f"{field}: Invalid value: {shown}: {reason}"


def subdomain(field: str, text: str) -> Iterator[str]:
    yield from (invalid(field, text, problem) for problem in names.dns1123_subdomain(text))


def absolute(field: str, path: str) -> Iterator[str]:
    if not path.startswith("/"):
        yield invalid(field, path, "path is not absolute")


def repository(field: str, text: str) -> Iterator[str]:
    if not _REPOSITORY.fullmatch(text):
        yield invalid(field, text, "invalid image repository format")


def port(field: str, number: int) -> Iterator[str]:
    if not 0 < number < 65536:
        yield invalid(field, number, "port number is not valid")


def endpoint(text: str) -> str:
    """Return what is wrong with `host` or `host:port`. An empty endpoint is valid."""
    host, number = ip_family.split_port(text)
    if number and not addresses.is_port(number):
        return f"hostport {text}: port {number} must be a valid number between 1 and 65535, inclusive"
    if text and not addresses.ip(host) and names.dns1123_subdomain(host):
        return f"hostport {text}: host '{host}' must be a valid IP address or a valid RFC-1123 DNS subdomain"
    return ""


def host_and_port(field: str, text: str) -> Iterator[str]:
    """Check an address to connect to. Upstream finds a wrong port only when it connects."""
    try:
        _, number = go_addresses.split_host_port(text)
    except ValueError as error:
        yield invalid(field, text, str(error))
        return
    if not addresses.is_port(number, lowest=0):
        yield invalid(field, text, f"address {text}: invalid port")


def alternative_names(field: str, wanted: tuple[str, ...]) -> Iterator[str]:
    for name in wanted:
        as_name = names.dns1123_subdomain(name)
        as_wildcard = names.wildcard_subdomain(name)
        if as_name and as_wildcard and not addresses.ip(name):
            causes = f"{'; '.join(as_name)}; {'; '.join(as_wildcard)}"
            yield invalid(
                field,
                name,
                f"altname is not a valid IP address, DNS label or a DNS label with subdomain wildcards: {causes}",
            )


def service_subnet(field: str, text: str) -> Iterator[str]:
    networks = _networks(text)
    if isinstance(networks, str):
        yield invalid(field, text, networks)
        return
    for network in networks:
        yield from _service_range(field, network)


def _service_range(field: str, network: ip_family.Network) -> Iterator[str]:
    yield from _size(field, network, _MIN_SERVICES)
    if network.max_prefixlen - network.prefixlen > _SERVICE_BITS_MAX:
        least = network.max_prefixlen - _SERVICE_BITS_MAX
        reason = (
            f"specified service subnet is too large; for {network.max_prefixlen}-bit addresses, the mask "
            f"must be >= {least}"
        )
        yield invalid(field, network, reason)


def pod_subnet(field: str, text: str, node_mask: int, ipv6_node_mask: int = 64) -> Iterator[str]:
    """Check that the subnet can be divided among nodes that each get a prefix of length `node_mask`."""
    networks = _networks(text)
    if isinstance(networks, str):
        yield invalid(field, text, networks)
        return
    for network in networks:
        yield from _pod_range(field, network, node_mask if network.version == 4 else ipv6_node_mask)


def _pod_range(field: str, network: ip_family.Network, node_mask: int) -> Iterator[str]:
    yield from _size(field, network, _MIN_PODS)
    mask = network.prefixlen
    if mask > node_mask:
        yield invalid(
            field,
            network,
            f"the size of pod subnet with mask {mask} is smaller than the size of node subnet with mask {node_mask}",
        )
    elif node_mask - mask > _NODE_MASK_DIFFERENCE_MAX:
        yield invalid(
            field,
            network,
            (
                f"pod subnet mask ({mask}) and node-mask ({node_mask}) difference is greater than "
                f"{_NODE_MASK_DIFFERENCE_MAX}"
            ),
        )


def cri_socket(field: str, text: str) -> Iterator[str]:
    try:
        scheme = go_urls.parse(text).scheme
    except ValueError as error:
        yield invalid(field, text, f"URL parsing error: {error}")
        return
    if scheme != "unix":
        yield invalid(field, text, f'only URL scheme "unix" is supported, got "{scheme}"')


def node_registration(name: str, socket: str) -> Iterator[str]:
    yield from subdomain("nodeRegistration.name", name)
    yield from cri_socket("nodeRegistration.criSocket", socket)


def certificate_key(field: str, text: str) -> Iterator[str]:
    """Check that the key is empty or has 64 hexadecimal digits."""
    wrong = next((digit for digit in text if digit not in string.hexdigits), "")
    if wrong:
        yield invalid(
            field, text, f"certificate key decoding error: encoding/hex: invalid byte: U+{ord(wrong):04X} '{wrong}'"
        )
    elif len(text) % 2:
        yield invalid(field, text, "certificate key decoding error: encoding/hex: odd length hex string")
    elif text and len(text) != 64:
        yield invalid(
            field, text, f"invalid certificate key size {len(text) // 2}, the key must be an AES key of size 32"
        )


def _networks(text: str) -> list[ip_family.Network] | str:
    """Return the subnets or an error text."""
    parts = [addresses.cidr(part) for part in text.split(",")]
    if not all(parts):
        return "couldn't parse subnet"
    found = [ipaddress.ip_network(part) for part in parts]
    if len(found) > 2 or len({network.version for network in found}) < len(found):
        return "expected one (IPv4 or IPv6) CIDR or two CIDRs from each family for dual-stack networking"
    return found


def _size(field: str, network: ip_family.Network, least: int) -> Iterator[str]:
    if network.num_addresses < least:
        yield invalid(
            field, network, f"subnet with {network.num_addresses} address(es) is too small, the minimum is {least}"
        )


def positive(field: str, duration: str) -> Iterator[str]:
    try:
        is_positive = flags.parse_duration(duration) > 0
    except ValueError:
        is_positive = False
    if not is_positive:
        yield invalid(field, duration, "the value must be a positive duration")


def _etcd_url(field: str, url: str, needs_tls: bool) -> Iterator[str]:
    try:
        scheme = go_urls.parse(url).scheme
    except ValueError as error:
        yield invalid(field, url, f"URL parse error: {error}")
        return
    if needs_tls and scheme != "https":
        yield invalid(field, url, "the URL must be using the HTTPS scheme")
    if not scheme:
        yield invalid(field, url, "the URL without scheme is not allowed")


def external_etcd(wanted: ExternalEtcd) -> Iterator[str]:
    """Check `etcd.external` of a ClusterConfiguration."""
    ca = wanted.get("caFile") or ""
    cert = wanted.get("certFile") or ""
    key = wanted.get("keyFile") or ""
    if bool(cert) != bool(key):
        yield invalid(
            "etcd.external", "", "either both or none of .Etcd.External.CertFile and .Etcd.External.KeyFile must be set"
        )
    elif cert and not ca:
        yield invalid(
            "etcd.external",
            "",
            "setting .Etcd.External.CertFile and .Etcd.External.KeyFile requires .Etcd.External.CAFile",
        )
    if not wanted.get("endpoints"):
        yield invalid("etcd.external.endpoints", "", "at least one endpoint must be specified")
    for url in wanted.get("endpoints") or ():
        yield from _etcd_url("etcd.external.endpoints", url, needs_tls=bool(ca or cert or key))
    for url in wanted.get("httpEndpoints") or ():
        yield from _etcd_url("etcd.external.httpEndpoints", url, needs_tls=False)
    for name, path in (("caFile", ca), ("certFile", cert), ("keyFile", key)):
        if path:
            yield from absolute(f"etcd.external.{name}", path)


def extra_args(field: str, arguments: object) -> Iterator[str]:
    """Check that each entry in a list of `extraArgs` has a name."""
    for index, argument in enumerate(arguments if isinstance(arguments, list) else ()):
        if not (argument or {}).get("name"):
            yield invalid(field, f"index {index}", "argument has no name")


def token_settings(field: str, token: BootstrapToken) -> Iterator[str]:
    """Check an entry of `bootstrapTokens`."""
    usages = token.get("usages") or _USAGES
    groups = token.get("groups") or ()
    shown_groups = ",".join(groups)
    if unknown := sorted(set(usages) - set(_USAGES)):
        reason = f"invalid bootstrap token usage string: {','.join(unknown)}, valid usage options: {','.join(_USAGES)}"
        yield invalid(f"{field}.usages", ",".join(usages), reason)
    if groups and "authentication" not in usages:
        reason = 'token groups cannot be specified unless --usages includes "authentication"'
        yield invalid(f"{field}.groups", shown_groups, reason)
    for group in groups:
        if not re.match(_GROUP, group):
            yield invalid(
                f"{field}.groups", shown_groups, f'bootstrap group "{group}" is invalid (must match {_GROUP})'
            )
    if token.get("ttl") and token.get("expires"):
        yield invalid(field, "", "the BootstrapToken .TTL and .Expires fields are mutually exclusive")


def validity_warnings(leaf: str, authority: str) -> Iterator[str]:
    """Yield warnings about unusual validity periods. An empty period means the default."""
    try:
        leaf_s = flags.parse_duration(leaf) if leaf else _YEAR_S
        authority_s = flags.parse_duration(authority) if authority else 10 * _YEAR_S
    except ValueError:
        return  # `positive` reports it.
    for field, seconds, limit_s, limit_name in (
        ("certificateValidityPeriod", leaf_s, _YEAR_S, "recommended default for certificate expiration"),
        ("caCertificateValidityPeriod", authority_s, 10 * _YEAR_S, "recommended default for CA certificate expiration"),
        ("certificateValidityPeriod", leaf_s, authority_s, "caCertificateValidityPeriod"),
    ):
        if seconds > limit_s:
            value = flags.format_duration(seconds)
            yield f"{field}: the value {value} is more than the {limit_name}: {flags.format_duration(limit_s)}"


def bootstrap_token(field: str, token: str) -> Iterator[str]:
    if not _TOKEN.fullmatch(token):
        yield invalid(field, token, "the bootstrap token is invalid")
