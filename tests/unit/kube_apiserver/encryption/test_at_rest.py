"""Encryption at rest in the whole server: what etcd holds, and what clients read."""

import base64
import re

import pytest

from harness.kube_api import api_in_process, auth_servers, kms_plugin
from harness.kube_api.custom_resources import MERGE
from harness.kube_api.memory_etcd import MemoryEtcd
from harness.processes.eventually import eventually_async
from kubette.component_base.run import StartupError
from kubette.kube_apiserver.encryption import at_rest

CORE = "/api/v1/namespaces/default"
SECRETS = f"{CORE}/secrets"
DATA = {"a": "bXlkYXRh"}
OBJECT = {"metadata": {"name": "a"}, "data": DATA}
IDENTITY = {"identity": {}}


def key(provider, filler=b"k"):
    return {provider: {"keys": [{"name": "one", "secret": base64.b64encode(32 * filler).decode()}]}}


class Site:
    """An etcd, and the configuration of the servers that come and go."""

    def __init__(self, directory):
        self.etcd = MemoryEtcd()
        self.file = directory / "encryption.json"

    def configure(self, *providers, resource="secrets"):
        head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
        auth_servers.replace_file(self.file, head | {"resources": [{"resources": [resource], "providers": providers}]})

    def serving(self, *flags):
        return api_in_process.serving(
            self.file.parent, [f"--encryption-provider-config={self.file}", *flags], self.etcd
        )

    async def stored(self, resource="secrets"):
        return (await self.etcd.range(f"/registry/{resource}/default/a".encode())).kvs[0].value


@pytest.fixture
def site(tmp_path):
    return Site(tmp_path)


async def listed(api):
    return [one["data"] for one in (await api("GET", SECRETS)).body["items"]]


async def wait_reloads(api, status, count):
    sample = re.compile(rf'automatic_reloads_total{{status="{status}".*}} {count}\n')
    await eventually_async(lambda: api("GET", "/metrics"), lambda answer: sample.search(answer.body))


async def test_an_unchanged_object_is_rewritten_once_after_each_change_of_keys(site, monkeypatch):
    monkeypatch.setattr(at_rest, "PERIOD_S", 0.002)
    site.configure(IDENTITY, resource="pods")
    steps = {
        b"k8s:enc:aescbc:v1:one:": (key("aescbc"), IDENTITY),
        b"k8s:enc:secretbox:v1:one:": (key("secretbox"), key("aescbc")),
        b"{": (IDENTITY, key("secretbox")),
    }
    async with site.serving("--encryption-provider-config-automatic-reload") as api:
        await api("POST", SECRETS, OBJECT)
        for count, (prefix, providers) in enumerate(steps.items(), start=1):
            site.configure(*providers)
            await wait_reloads(api, "success", count)
            before = site.etcd.revision
            for _ in range(2):
                await api("PATCH", f"{SECRETS}/a", {}, content_type=MERGE)
            assert site.etcd.revision == before + 1
            assert (await site.stored()).startswith(prefix)
            assert await listed(api) == [DATA]
        site.configure()
        await wait_reloads(api, "failure", r"\d+")
        await api("DELETE", f"{SECRETS}/a")
        assert await listed(api) == []
        assert [(await api("GET", f"/{path}/kms-providers")).status for path in ("readyz", "livez")] == [200, 404]


@pytest.mark.parametrize(("resource", "is_plain"), [("secrets", True), ("*.", False), ("*.*", False)])
async def test_only_the_named_resources_are_encrypted(site, resource, is_plain):
    site.configure(key("aesgcm"), resource=resource)
    async with site.serving() as api:
        await api("POST", f"{CORE}/configmaps", OBJECT)
        assert (DATA["a"].encode() in await site.stored("configmaps")) == is_plain
        assert (await api("GET", "/readyz/kms-providers")).status == 404


async def test_without_the_right_key_the_unreadable_object_is_named(site):
    site.configure(key("aesgcm"))
    async with site.serving() as api:
        await api("POST", SECRETS, OBJECT)
    site.configure(key("aesgcm", b"x"))
    async with site.serving() as api:
        why = "cipher: message authentication failed"
        assert (await api("GET", f"{SECRETS}/a")).body["message"] == f"Internal error occurred: {why}"
        assert f'transform key "/registry/secrets/default/a": {why}' in (await api("GET", SECRETS)).body["message"]


@pytest.mark.parametrize("version", ["v1", "v2"])
async def test_a_later_server_reads_what_was_sealed_with_a_plugin(site, tmp_path, version):
    with kms_plugin.serving(kms_plugin.KmsPlugin(), tmp_path / "kms.sock") as endpoint:
        site.configure({"kms": {"apiVersion": version, "name": "vault", "endpoint": endpoint, "timeout": "1m"}})
        for status in (201, 409):
            async with site.serving("--feature-gates=KMSv1=true") as api:
                assert (await api("GET", "/readyz/kms-providers")).body == "ok"
                assert (await api("POST", SECRETS, OBJECT)).status == status
                assert await listed(api) == [DATA]
    assert (await site.stored()).startswith(f"k8s:enc:kms:{version}:vault:".encode())


async def test_a_plugin_without_a_key_fails_readiness_and_writes(site, tmp_path):
    plugin = kms_plugin.KmsPlugin()
    plugin.key_id = ""
    with kms_plugin.serving(plugin, tmp_path / "kms.sock") as endpoint:
        site.configure({"kms": {"apiVersion": "v2", "name": "vault", "endpoint": endpoint, "timeout": "1m"}})
        async with site.serving() as api:
            assert "keyID is empty" in (await api("GET", "/readyz/kms-providers")).body
            assert "nil transformer" in (await api("POST", SECRETS, OBJECT)).body["message"]


async def test_a_file_that_cannot_be_used_stops_the_server(site, tmp_path):
    async def refusal():
        with pytest.raises(StartupError) as raised:
            async with site.serving():
                pass
        return str(raised.value)

    assert "error reading encryption provider configuration file" in await refusal()
    site.file.write_text("")
    assert "is empty" in await refusal()
    site.file.write_text("{")
    assert "error decoding" in await refusal()
    site.configure({"kms": {"name": "old", "endpoint": f"unix://{tmp_path}/kms.sock"}})
    assert "KMSv1" in await refusal()
