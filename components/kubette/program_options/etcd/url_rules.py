"""Pure: validates the URLs of listeners and members, with etcd's error messages (upstream's `types.NewURLs`)."""

from collections.abc import Iterable

from kubette.component_base.cli import addresses


def checked(urls: Iterable[str]) -> tuple[str, ...]:
    """Validate the URLs, and return them in their original order. Raises ValueError."""
    found = tuple(url.strip() for url in urls)
    if not found:
        raise ValueError("no valid URLs given")
    for url in found:
        _check(url)
    return found


def _check(url: str) -> None:
    parts = addresses.split_url(url)
    if parts.scheme not in ("http", "https", "unix", "unixs"):
        raise ValueError(f"URL scheme must be http, https, unix, or unixs: {url}")
    if parts.scheme in ("unix", "unixs"):
        return
    try:
        _, port = addresses.split_host_port(parts.netloc.rpartition("@")[2])
    except ValueError:
        raise ValueError(f'URL address does not have the form "host:port": {url}') from None
    # etcd says this only when it listens there or connects.
    if port and not addresses.is_port(port, lowest=0):
        raise ValueError(f"address {port}: invalid port")
    if parts.path:
        raise ValueError(f"URL must not contain a path: {url}")
