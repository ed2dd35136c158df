"""Pure: the proxy that environment variables name for a URL (Go's ProxyFromEnvironment)."""

import base64
import ipaddress
import urllib.parse
from collections.abc import Mapping

Url = urllib.parse.SplitResult
_Address = ipaddress.IPv4Address | ipaddress.IPv6Address
_PORTS = {"http": 80, "https": 443}


def proxy_of(url: Url, environment: Mapping[str, str]) -> Url | None:
    """Return the proxy for a URL, or None if its server is reached directly."""
    setting = _variable(environment, f"{url.scheme}_proxy")
    if not setting or url.scheme not in _PORTS:
        return None
    host = url.hostname or ""
    address = _address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return None
    port = url.port or _PORTS[url.scheme]
    entries = _variable(environment, "no_proxy").lower().split(",")
    if any(_exempts(entry.strip(), host, port) for entry in entries):
        return None
    return urllib.parse.urlsplit(setting if "://" in setting else f"http://{setting}")


def headers_for(proxy: Url) -> dict[str, str]:
    """Return the header with the user and the password of a proxy's URL, if it has them."""
    if not proxy.username:
        return {}
    login = urllib.parse.unquote(f"{proxy.username}:{proxy.password or ''}")
    return {"Proxy-Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}


def _variable(environment: Mapping[str, str], name: str) -> str:
    return environment.get(name.upper()) or environment.get(name, "")


def _address(text: str) -> _Address | None:
    try:
        return ipaddress.ip_address(text)
    except ValueError:
        return None


def _exempts(entry: str, host: str, port: int) -> bool:
    """Return whether an entry of NO_PROXY covers a server. No name is resolved for that."""
    if entry == "*":
        return True
    address = _address(host)
    if "/" in entry:
        return address is not None and _is_in_network(address, entry)
    name, only_port = _split_port(entry)
    if not name or only_port not in ("", str(port)):
        return False
    if address is not None:
        return address == _address(name)
    if name.startswith((".", "*.")):
        return host.endswith(name.removeprefix("*"))
    return host == name or host.endswith(f".{name}")


def _is_in_network(address: _Address, network: str) -> bool:
    try:
        return address in ipaddress.ip_network(network, strict=False)
    except ValueError:
        return False


def _split_port(entry: str) -> tuple[str, str]:
    if ":" not in entry or _address(entry) is not None:
        return entry, ""
    name, _, port = entry.rpartition(":")
    return name.strip("[]"), port
