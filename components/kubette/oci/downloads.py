"""Downloads a file from outside the cluster. It uses the same proxies and offline mode as image pulls."""

import hashlib
import http.client
import io
import urllib.parse
from typing import IO

from kubette.component_base.http import http_client
from kubette.oci import errors, hosts
from kubette.oci.transport import Transport

_HEADERS = {"User-Agent": "kubette"}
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
    try:
        response = http_client.follow(url, lambda at: transport.send(hosts.Host(at), "GET", at, _HEADERS))
    except errors.ImageError as error:
        raise OSError(str(error)) from error
    if response.status != 200:
        response.close()
        raise OSError(f"{url}: {response.status} {response.reason}")
    return response
