"""Pure: completes and checks the addresses of a KubeProxyConfiguration, in the words of upstream's validation."""

import json
from collections.abc import Iterator

from kubette.component_base.cli import addresses
from kubette.stdx import go_addresses, ip_family

_CLUSTER_CIDRS = "DetectLocalConfiguration.ClusterCIDRs"


def with_port(address: str, port: int) -> str:
    """Add the port to a bare IP address. Any other text is left for `listener_problems`."""
    return ip_family.host_port(addresses.ip(address), port) if addresses.ip(address) else address


def bind_address_problems(address: str) -> Iterator[str]:
    if address and not addresses.ip(address):
        yield _invalid("BindAddress", address, "not a valid textual representation of an IP address")


def listener_problems(field: str, address: str) -> Iterator[str]:
    try:
        host, port = go_addresses.split_host_port(address)
    except ValueError:
        yield _invalid(field, address, "must be IP:port")
        return
    if not addresses.ip(host):
        yield _invalid(field, host, "must be a valid IP")
    if not addresses.is_port(port):
        yield _invalid(field, port, "must be a valid port")


def cluster_cidr_problems(ranges: list[str]) -> Iterator[str]:
    wrong = [index for index, text in enumerate(ranges) if not addresses.cidr(text)]
    if len(ranges) > 2 or (not wrong and len(set(map(ip_family.of, ranges))) < len(ranges)):
        rule = "must be a either a single CIDR or dual-stack pair of CIDRs (e.g. [10.100.0.0/16, fde4:8dba:82e1::/48]"
        yield _invalid(_CLUSTER_CIDRS, ranges, rule)
        return
    for index in wrong:
        rule = "must be a valid CIDR block (e.g. 10.100.0.0/16 or fde4:8dba:82e1::/48)"
        yield _invalid(f"{_CLUSTER_CIDRS}[{index}]", ranges[index], rule)


def _invalid(field: str, value: object, rule: str) -> str:
    shown = json.dumps(value, separators=(",", ":"), ensure_ascii=False)
    return f"KubeProxyConfiguration.{field}: Invalid value: {shown}: {rule}"
