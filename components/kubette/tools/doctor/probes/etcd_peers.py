"""Asks etcd's peer URLs as the machine's member would: from its network, and with its certificate.

The peer port responds even while a member serves no clients, because it has not joined its cluster.
"""

import asyncio
import ssl
from collections.abc import Iterable

import aiohttp

from kubette.apimachinery.objects import Object
from kubette.component_base import error_text
from kubette.component_base.crypto import tls
from kubette.component_base.http import http_client
from kubette.component_base.run import StartupError
from kubette.stdx import go_urls
from kubette.tools.doctor.etcd_processes import Process
from kubette.tools.doctor.probes import from_machines

_TIMEOUT_S = 2.0


async def ask(process: Process | None, urls: Iterable[str]) -> dict[str, Object]:
    """Return each URL's cluster or error. A peer that accepts the connection and is then slow is left out."""
    if process is None:
        return {}
    prefix = "peer-client-" if process.file("peer-client-cert-file") else "peer-"
    ca, certificate, key = map(process.file, ("peer-trusted-ca-file", f"{prefix}cert-file", f"{prefix}key-file"))
    try:
        # Without files, the member uses no TLS or --peer-auto-tls, which verifies nothing.
        context = tls.client_context(ca, certificate, key, verify=bool(ca or certificate))
    except StartupError:
        return {}  # Other conditions report broken files.
    wanted = [url for url in dict.fromkeys(urls) if url.startswith("http")]
    answers = await asyncio.gather(*(_ask_one(url, context) for url in wanted))
    return {url: answer for url, answer in zip(wanted, answers, strict=True) if answer}


async def _ask_one(url: str, context: ssl.SSLContext) -> Object:
    try:
        async with http_client.session(_TIMEOUT_S, context) as session:
            response = await session.get(f"{url}/members", allow_redirects=False)
            # etcdctl's JSON spells the ID in capitals.
            members = [{"ID": each["id"], **each} for each in await response.json(content_type=None)]
        return {"cluster_id": int(response.headers["X-Etcd-Cluster-ID"], 16), "members": members}
    except TimeoutError:
        parts = go_urls.parse(url)
        refusal = await from_machines.dial_error(parts.hostname, parts.port or 0)
        return {"error": refusal} if refusal else {}
    except (aiohttp.ClientError, OSError) as error:
        return {"error": error_text.describe(error)}
    except (ValueError, KeyError, TypeError):
        return {"error": "the response is not that of etcd's peer port"}
