"""Pure: validates the URLs of listeners and members, with etcd's error messages (upstream's `types.NewURLs`)."""

from collections.abc import Iterable

from kubette.stdx import go_addresses, go_urls


def checked(urls: Iterable[str]) -> tuple[str, ...]:
    """Validate the URLs, and return them in their original order. Raises ValueError."""
    found = tuple(url.strip() for url in urls)
    if not found:
        raise ValueError("no valid URLs given")
    for url in found:
        _check(url)
    return found


def _check(url: str) -> None:
    parts = go_urls.parse(url)
    if parts.scheme not in ("http", "https", "unix", "unixs"):
        raise ValueError(f"URL scheme must be http, https, unix, or unixs: {url}")
    if parts.scheme in ("unix", "unixs"):
        return
    try:
        _, port = go_addresses.split_host_port(parts.host)
    except ValueError:
        raise ValueError(f'URL address does not have the form "host:port": {url}') from None
    # etcd says this only when it listens there or connects.
    go_addresses.parse_port(port)
    if parts.path:
        raise ValueError(f"URL must not contain a path: {url}")
