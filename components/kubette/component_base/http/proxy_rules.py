"""Pure: the proxy that environment variables name for a URL (Go's ProxyFromEnvironment)."""

import base64
import urllib.parse
from collections.abc import Mapping

from kubette.stdx import go_addresses, go_urls, ip_family

Url = urllib.parse.SplitResult
_PORTS = {"http": "80", "https": "443"}


def proxy_of(url: Url, environment: Mapping[str, str]) -> Url | None:
    """Return the proxy for a URL, or None if its server is reached directly."""
    setting = _variable(environment, f"{url.scheme}_proxy")
    if not setting or url.scheme not in _PORTS:
        return None
    host = url.hostname or ""
    address = go_addresses.ip_or_none(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return None
    port = ip_family.split_port(url.netloc.rpartition("@")[2])[1] or _PORTS[url.scheme]
    entries = _variable(environment, "no_proxy").lower().split(",")
    if any(_exempts(entry.strip(), host, port) for entry in entries):
        return None
    return _proxy(setting)


def _proxy(setting: str) -> Url | None:
    """Read a proxy's URL, whose scheme may be left out. As in Go, a malformed one names no proxy."""
    login, at, place = setting.rpartition("@")
    # Unlike Go, we take a password with any character, as earlier releases did.
    setting = urllib.parse.quote(login, safe="%:/", errors="surrogateescape") + at + place
    url = go_urls.parse_or_empty(setting)
    if not (url.scheme and url.host):
        url = go_urls.parse_or_empty(f"http://{setting}")
    return url if url.scheme else None


def headers_for(proxy: Url) -> dict[str, str]:
    """Return the header with the user and the password of a proxy's URL, if it has them."""
    if not proxy.username:
        return {}
    login = urllib.parse.unquote(f"{proxy.username}:{proxy.password or ''}")
    return {"Proxy-Authorization": f"Basic {base64.b64encode(login.encode()).decode()}"}


def _variable(environment: Mapping[str, str], name: str) -> str:
    return environment.get(name.upper()) or environment.get(name, "")


def _exempts(entry: str, host: str, port: str) -> bool:
    """Return whether an entry of NO_PROXY covers a server. No name is resolved for that."""
    if entry == "*":
        return True
    address = go_addresses.ip_or_none(host)
    if "/" in entry:
        return address is not None and _is_in_network(address, entry)
    name, only_port = ip_family.split_port(entry)
    if not name or only_port not in ("", port):
        return False
    if address is not None:
        return address == go_addresses.ip_or_none(name)
    if name.startswith((".", "*.")):
        return host.endswith(name.removeprefix("*"))
    return host == name or host.endswith(f".{name}")


def _is_in_network(address: go_addresses.Address, network: str) -> bool:
    try:
        return address in go_addresses.parse_cidr(network)[1]
    except ValueError:
        return False
