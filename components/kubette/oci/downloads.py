"""Downloads a file from outside the cluster. It takes the way of image pulls, with their proxies and offline mode."""

import hashlib
import http.client
import io
import urllib.parse
from typing import IO

from kubette.oci import errors, hosts
from kubette.oci.transport import Transport

_REDIRECTS_MAX = 10
_CHUNK_BYTES = 1 << 20


def read(transport: Transport, url: str, bytes_max: int, sha256: str = "") -> bytes:
    """Return the content of a small file. Raises OSError."""
    content = io.BytesIO()
    copy(transport, url, content, bytes_max, sha256)
    return content.getvalue()


def copy(transport: Transport, url: str, file: IO[bytes], bytes_max: int, sha256: str = "") -> None:
    """Write the content into an empty file, and verify its checksum if there is one. Raises OSError."""
    digest = hashlib.sha256()
    with _open(transport, url) as source:
        try:
            while chunk := source.read(_CHUNK_BYTES):
                digest.update(chunk)
                file.write(chunk)
                if file.tell() > bytes_max:
                    raise OSError(f"{url} is larger than {bytes_max >> 20} MiB")
            is_cut_off = isinstance(source, http.client.HTTPResponse) and bool(source.length)
        except (http.client.HTTPException, ConnectionError, TimeoutError):
            is_cut_off = True
    if is_cut_off:
        raise OSError(f"{url} was cut off after {file.tell()} bytes")
    if sha256 and digest.hexdigest() != sha256:
        raise OSError(f"{url} has the checksum {digest.hexdigest()}, but the published one is {sha256}")


def _open(transport: Transport, url: str) -> IO[bytes]:
    if url.startswith("file://"):
        return open(urllib.parse.unquote(url.removeprefix("file://")), "rb")
    location = url
    for _ in range(_REDIRECTS_MAX):
        try:
            response = transport.send(hosts.Host(location), "GET", location, {"User-Agent": "kubette"})
        except errors.ImageError as error:
            raise OSError(str(error)) from error
        if response.status == 200:
            return response
        response.close()
        target = response.getheader("Location")
        if not (300 <= response.status < 400 and target):
            raise OSError(f"{url}: {response.status} {response.reason}")
        location = urllib.parse.urljoin(location, target)
        if url.startswith("https:") and not location.startswith("https:"):
            raise OSError(f"{url} redirects to an address without TLS")
    raise OSError(f"{url} redirects more than {_REDIRECTS_MAX} times")
