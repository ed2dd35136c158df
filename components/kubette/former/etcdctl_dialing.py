"""Retired ways to ask why etcdctl cannot reach a URL."""

from kubette.component_base.crypto import tls
from kubette.component_base.run import StartupError
from kubette.etcd_api.endpoints import parse_endpoint
from kubette.etcdctl import dial_failure


def of_plain(url: str) -> str:
    return dial_failure.of(parse_endpoint(url), None)


def of_tls(url: str, server_name: str, ca: str, certificate: str, key: str, verify: bool) -> str:
    try:
        context = tls.client_context(ca, certificate, key, verify)
    except StartupError as error:
        return str(error)
    return dial_failure.of(parse_endpoint(url), context, server_name)
