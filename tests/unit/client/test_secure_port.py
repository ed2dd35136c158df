"""A component's own port: whose certificates it takes, and what it says to those who speak no TLS."""

import asyncio
import json
import ssl
from pathlib import Path

import aiohttp
import pytest
from aiohttp import web

from harness.processes.ports import free_port
from harness.tls.pki import Authority
from kubette.client import secure_port
from kubette.client.client_certificates import ClientCertificates
from kubette.client.delegated_auth import DelegatedAuth
from kubette.component_base.crypto import self_signed, tls
from kubette.component_base.http import http_server
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.run import StartupError
from kubette.program_options.kube_controller_manager import options as controller_manager_options
from kubette.program_options.kube_scheduler import options as scheduler_options


def serving(certificates):
    async def who(request):
        user = await DelegatedAuth(None, certificates).authenticate(request)
        return web.Response(text=user.name if user else "nobody")

    app = web.Application()
    app.router.add_get("/", who)
    return http_server.serving(app, "127.0.0.1", 0, lambda: certificates.context)


def trusting(authority=None):
    return ClientCertificates(
        lambda: self_signed.server_context("127.0.0.1"), Path(authority.cert).read_text() if authority else ""
    )


def published(authority, **more):
    return {"data": {"client-ca-file": Path(authority.cert).read_text(), **more}}


def session(issued):
    return aiohttp.ClientSession(
        connector=aiohttp.TCPConnector(ssl=tls.client_context("", issued.cert, issued.key, verify=False))
    )


async def name(client, port, **headers):
    async with client.get(f"https://127.0.0.1:{port}/", headers=headers) as answer:
        return await answer.text()


async def test_a_published_authority_counts_until_it_is_withdrawn_also_on_open_connections(tmp_path):
    old, new, certificates = Authority(tmp_path, "old"), Authority(tmp_path, "new"), trusting()
    async with (
        serving(certificates) as port,
        session(old.issue("first")) as first,
        session(new.issue("second")) as second,
    ):
        certificates.replace([published(old)])
        assert await name(first, port) == "first"
        certificates.apply("MODIFIED", {"data": {"client-ca-file": "broken"}})
        assert await name(first, port) == "first"
        certificates.apply("MODIFIED", published(new))
        assert [await name(first, port), await name(second, port)] == ["nobody", "second"]


async def test_a_flag_wins_over_the_cluster_which_still_names_the_front_proxy(tmp_path):
    own, other, front = (Authority(tmp_path, each) for each in ("own", "other", "front"))
    certificates = trusting(own)
    proxy = {
        "client-ca-file": Path(front.cert).read_text(),
        "allowed-names": json.dumps(["proxy"]),
        "username-headers": json.dumps(["who"]),
    }
    certificates.replace([published(other, **{f"requestheader-{key}": value for key, value in proxy.items()})])
    async with serving(certificates) as port:
        for issued, seen in (
            (own.issue("plain"), "plain"),
            (front.issue("proxy"), "named"),
            (front.issue("stranger"), "nobody"),
        ):
            async with session(issued) as client:
                assert await name(client, port, who="named") == seen
        async with session(other.issue("plain")) as client:
            with pytest.raises(aiohttp.ClientError):
                await name(client, port)


async def test_plain_http_is_told_that_the_port_speaks_tls():
    async with serving(trusting()) as port:
        _, silent = await asyncio.open_connection("127.0.0.1", port)  # keeps nobody else waiting
        async with aiohttp.request("GET", f"http://127.0.0.1:{port}/") as answer:
            assert (answer.status, await answer.text()) == (400, "Client sent an HTTP request to an HTTPS server.\n")
        silent.close()


@pytest.mark.parametrize("program", [controller_manager_options, scheduler_options])
async def test_the_tls_flags_limit_the_port(program):
    async def agreed_cipher(flag, offered):
        port = free_port()
        options = program.flag_set().parse([f"--secure-port={port}", "--bind-address=127.0.0.1", flag])
        client = tls.client_context(verify=False)
        client.maximum_version = ssl.TLSVersion.TLSv1_2
        client.set_ciphers(offered)
        async with secure_port.serving(options, Registry(), {}, None):
            try:
                _, writer = await asyncio.open_connection("127.0.0.1", port, ssl=client)
            except OSError:
                return None
            cipher = writer.get_extra_info("cipher")[0]
            writer.transport.abort()
            return cipher

    suites = "--tls-cipher-suites=TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
    assert (await agreed_cipher(suites, "ECDHE")).endswith("AES128-GCM-SHA256")
    assert await agreed_cipher(suites, "ECDHE+AES256") is None
    assert await agreed_cipher("--tls-min-version=VersionTLS13", "ECDHE") is None
    with pytest.raises(StartupError, match='unknown tls version "1\\.3"'):
        await agreed_cipher("--tls-min-version=1.3", "ECDHE")
