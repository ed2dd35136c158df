"""Whom the server takes a client for, by its certificate and by the headers of the front proxy."""

import aiohttp
import pytest

from harness.kube_api import api_in_process, apiserver
from harness.tls import pki

pytestmark = pytest.mark.slow

REMOTE = [("X-User", "root"), ("X-Uid", "7"), ("X-Group", "a"), ("X-Group", "b"), ("X-Extra-a%2Fb", "c")]


async def user_of(api, issued, headers):
    context = apiserver.unverified_tls()
    context.load_cert_chain(issued.cert, issued.key)
    url = f"{api.url}/apis/authentication.k8s.io/v1/selfsubjectreviews"
    async with aiohttp.ClientSession() as session, session.post(url, json={}, headers=headers, ssl=context) as response:
        return (await response.json())["status"]["userInfo"] if response.ok else response.status


async def test_a_certificate_counts_only_in_its_time_and_for_the_role_of_its_authority(tmp_path):
    clients = pki.Authority(tmp_path, "clients")
    proxies = pki.Authority(tmp_path, "proxies")
    flags = [
        f"--client-ca-file={clients.cert}",
        f"--requestheader-client-ca-file={proxies.cert}",
        "--requestheader-allowed-names=proxy",
        "--requestheader-username-headers=X-User",
        "--requestheader-uid-headers=X-Remote-Uid,X-Uid",
        "--requestheader-group-headers=X-Group",
        "--requestheader-extra-headers-prefix=X-Extra-",
    ]
    async with api_in_process.running(tmp_path, flags) as api:
        named = await user_of(api, proxies.issue("proxy"), REMOTE)
        assert named == {
            "username": "root",
            "uid": "7",
            "groups": ["a", "b", "system:authenticated"],
            "extra": {"a/b": ["c"]},
        }
        namesake = await user_of(api, clients.issue("proxy", organization="team"), REMOTE)
        assert (namesake["username"], namesake["groups"]) == ("proxy", ["team", "system:authenticated"])
        assert await user_of(api, proxies.issue("proxy"), []) == 401
        assert await user_of(api, proxies.issue("another"), REMOTE) == 401
        assert await user_of(api, clients.issue("early", years=(2098, 2099)), []) == 401
        expired = clients.issue("late", years=(2020, 2021))
        assert await user_of(api, expired, []) == 401
        assert (await user_of(api, expired, {"Authorization": f"Bearer {api_in_process.TOKEN}"}))["username"] == "admin"
