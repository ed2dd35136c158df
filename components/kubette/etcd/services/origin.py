"""Checks HTTP host names against DNS rebinding, and origins for browsers (upstream's access controller)."""

from collections.abc import Sequence

from kubette.etcd.serving.http1 import Handler, Request, Response

_METHODS = "POST, GET, OPTIONS, PUT, DELETE"
_HEADERS = "accept, content-type, authorization"
_UNKNOWN_HOST = """
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist "{host}"

This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).

"""


def guarded(handler: Handler, *, secure: bool, hosts: Sequence[str], origins: Sequence[str]) -> Handler:
    """Wrap the handler in the host and origin checks. Over TLS any host passes, as the certificate vouches for it."""

    async def handle(request: Request) -> Response:
        host = _host(request.headers.get("host", ""))
        if not secure and "*" not in hosts and host not in hosts:
            return Response(
                421, _UNKNOWN_HOST.format(host=host).encode(), {"Content-Type": "text/plain; charset=utf-8"}
            )
        origin = "*" if "*" in origins else request.headers.get("origin", "")
        allowed = origin == "*" or origin in origins
        response = Response() if request.method == "OPTIONS" else await handler(request)
        if allowed:
            # Copy the headers, because the handler may reuse them for every response.
            response.headers = {
                **response.headers,
                "Access-Control-Allow-Methods": _METHODS,
                "Access-Control-Allow-Origin": origin,
                "Access-Control-Allow-Headers": _HEADERS,
            }
        return response

    return handle


def _host(header: str) -> str:
    """Return the Host header without its port, and without the brackets of an IPv6 address."""
    if header.startswith("["):
        return header[1:].partition("]")[0]
    return header.partition(":")[0] if header.count(":") == 1 else header
