"""A machine's side of the socket at which the host pulls images (`store_protocol.py`)."""

import asyncio
import contextlib
from typing import Any

from kubette.oci import errors, hosts, network, store_protocol
from kubette.oci.reference import Reference
from kubette.stdx import json_lines, system_errors

_ANSWER_BYTES_MAX = 4 << 20
_QUESTION_TIMEOUT_S = 60.0
_KINDS = (errors.NotFound, errors.Denied, errors.Unreachable, errors.Offline, errors.NoRoute, errors.Silent)


async def ask(request: dict[str, Any], socket: str = store_protocol.SOCKET) -> Any:
    """Return the host's answer. Raises ImageError, and Offline outside of a kubette machine."""
    try:
        reader, writer = await asyncio.open_unix_connection(socket, limit=_ANSWER_BYTES_MAX)
    except OSError as error:
        raise errors.Offline(f"dial unix {socket}: {system_errors.of_transfer(error)}") from error
    with contextlib.closing(writer):
        writer.write(json_lines.encode(request))
        line = await reader.readline()
    if not line:
        raise errors.ImageError("the host's process for images ended without an answer")
    answer = json_lines.decode(line)
    if "error" in answer:
        kind = next((kind for kind in _KINDS if kind.__name__ == answer["kind"]), errors.ImageError)
        raise kind(answer["error"])
    return answer


async def why_stand_in(image: Reference | None = None) -> str:
    """Return why only a stand-in is available, or an empty string if a pull must decide.

    With `image`, the host also considers its store and the mirrors of that image's registry.
    """
    try:
        known = hosts.configured(image.registry, hosts.FOLDERS) if image else []
        urls = [host.url for host in known if not host.url.endswith(store_protocol.CATALOGUE_PATHS)]
        async with asyncio.timeout(_QUESTION_TIMEOUT_S):
            answer = await ask({"method": "why_stand_in", "image": str(image or ""), "urls": urls})
    except errors.Offline:
        return network.OFFLINE
    except (errors.ImageError, OSError):
        return ""
    return str(answer["reason"])
