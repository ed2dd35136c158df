"""Pure: reads addresses, ports and ranges as Kubernetes' flag types do."""

import re

from kubette.stdx import go_addresses, go_integers
from kubette.stdx.go_addresses import PORT_MAX
from kubette.stdx.go_quoting import quoted


def ip(text: str) -> str:
    """Return an IP address in its usual form, or an empty string if the text is none (ParseIPSloppy)."""
    return str(go_addresses.sloppy_ip_or_none(text) or "")


def cidr(text: str) -> str:
    """Return a network in its usual form, or an empty string if the text is none (ParseCIDRSloppy)."""
    try:
        return str(go_addresses.parse_sloppy_cidr(text)[1])
    except ValueError:
        return ""


def is_port(text: str, lowest: int = 1) -> bool:
    return re.fullmatch(r"[0-9]{1,18}", text) is not None and lowest <= int(text) <= PORT_MAX


def parse_ip(text: str) -> str:
    """Parse a flag of the kubelet or kube-proxy that takes an address or nothing. Raises ValueError."""
    if text and not ip(text):
        raise ValueError(f"{quoted(text)} is not a valid IP address")
    return ip(text)


def parse_ip_port(text: str) -> str:
    """Check a flag that takes an address with or without a port, or nothing. Raises ValueError."""
    if not text or ip(text):
        return text
    try:
        host, port = go_addresses.split_host_port(text)
    except ValueError as error:
        raise ValueError(f"{quoted(text)} is not in a valid format (ip or ip:port): {error}") from None
    if not ip(host):
        raise ValueError(f"{quoted(host)} is not a valid IP address")
    if not is_port(port, lowest=0):
        raise ValueError(f"{quoted(port)} is not a valid number")
    return text


def parse_port_range(text: str) -> range:
    """Parse `PORT`, `FIRST-LAST` or `FIRST+MORE`. Raises ValueError."""
    if "-" in text and "+" in text:
        raise ValueError(f"unable to parse port range: {text}")
    numbers = [go_integers.atoi(part) for part in re.split("[-+]", text, maxsplit=1)]
    first = numbers[0]
    last = sum(numbers) if "+" in text else numbers[-1]
    if max(first, last) > PORT_MAX:
        raise ValueError(f"the port range cannot be greater than {PORT_MAX}: {text}")
    if last < first:
        raise ValueError(f"end port cannot be less than start port: {text}")
    return range(first, last + 1)
