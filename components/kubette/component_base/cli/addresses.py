"""Pure: reads addresses, ports and ranges as Go's `net` and Kubernetes' flag types do.

Python's `ipaddress` differs both ways. It refuses leading zeros, and takes a netmask or a bare address for a network.
"""

import ipaddress
import re
from urllib.parse import SplitResult, urlsplit

from kubette.stdx import _go_integers

PORT_MAX = 65535


def ip(text: str) -> str:
    """Return an IP address in its usual form, or an empty string if the text is none (ParseIPSloppy)."""
    if re.fullmatch(r"[0-9.]+", text):
        text = re.sub(r"\b0+(?=[0-9])", "", text)
    try:
        return "" if "%" in text else str(ipaddress.ip_address(text))
    except ValueError:
        return ""


def cidr(text: str) -> str:
    """Return a network in its usual form, or an empty string if the text is none (ParseCIDRSloppy)."""
    address, _, length = text.partition("/")
    try:
        return str(ipaddress.ip_network(f"{ip(address)}/{length}", strict=False)) if length.isdecimal() else ""
    except ValueError:
        return ""


def split_host_port(text: str) -> tuple[str, str]:
    """Split `host:port` or `[host]:port`. Raises ValueError in Go's words."""
    if found := re.fullmatch(r"(\[[^][]*]|[^][:]*):([^][:]*)", text):
        return found[1].strip("[]"), found[2]
    flaw = "missing port" if ":" not in text or text.endswith("]") else "too many colons"
    if text.startswith("[") and "]" not in text:
        flaw = "missing ']'"
    raise ValueError(f"address {text}: {flaw} in address")


def split_url(text: str) -> SplitResult:
    """Split a URL, whose port may be any number or empty (url.Parse). Raises ValueError in Go's words."""
    try:
        parts = urlsplit(text)
    except ValueError:
        flaw = "invalid host" if "]" in text else "missing ']' in host"
        raise ValueError(f'parse "{text}": {flaw}') from None
    port = re.search(r":[^]:@]*$", parts.netloc)
    if not parts.scheme and ":" in text.partition("/")[0]:
        flaw = "first path segment in URL cannot contain colon"
    elif port and not re.fullmatch(r":[0-9]*", port[0]):
        flaw = f'invalid port "{port[0]}" after host'
    elif " " in parts.netloc:
        flaw = 'invalid character " " in host name'
    else:
        return parts
    raise ValueError(f'parse "{text}": {flaw}')


def is_port(text: str, lowest: int = 1) -> bool:
    return re.fullmatch(r"[0-9]{1,18}", text) is not None and lowest <= int(text) <= PORT_MAX


def parse_ip(text: str) -> str:
    """Parse a flag of the kubelet or kube-proxy that takes an address or nothing. Raises ValueError."""
    if text and not ip(text):
        raise ValueError(f'"{text}" is not a valid IP address')
    return ip(text)


def parse_ip_port(text: str) -> str:
    """Check a flag that takes an address with or without a port, or nothing. Raises ValueError."""
    if not text or ip(text):
        return text
    try:
        host, port = split_host_port(text)
    except ValueError as error:
        raise ValueError(f'"{text}" is not in a valid format (ip or ip:port): {error}') from None
    if not ip(host):
        raise ValueError(f'"{host}" is not a valid IP address')
    if not is_port(port, lowest=0):
        raise ValueError(f'"{port}" is not a valid number')
    return text


def parse_port_range(text: str) -> range:
    """Parse `PORT`, `FIRST-LAST` or `FIRST+MORE`. Raises ValueError."""
    if "-" in text and "+" in text:
        raise ValueError(f"unable to parse port range: {text}")
    numbers = [_go_integers.atoi(part) for part in re.split("[-+]", text, maxsplit=1)]
    first = numbers[0]
    last = sum(numbers) if "+" in text else numbers[-1]
    if max(first, last) > PORT_MAX:
        raise ValueError(f"the port range cannot be greater than {PORT_MAX}: {text}")
    if last < first:
        raise ValueError(f"end port cannot be less than start port: {text}")
    return range(first, last + 1)
