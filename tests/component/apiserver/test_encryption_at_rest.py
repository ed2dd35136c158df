"""Upstream's page "Encrypting Confidential Data at Rest", step by step, with the real kubectl, and the real etcdctl
looking into the real etcd.
"""

import base64
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.kube_api import apiserver
from harness.kube_api.kms_plugin import KmsPlugin, serving
from harness.processes.eventually import eventually
from harness.processes.kubectl import Kubectl
from harness.session import judges

pytestmark = [pytest.mark.slow, pytest.mark.needs("etcd", "etcdctl", "kubectl", "openssl")]

RELOADS = "apiserver_encryption_config_controller_automatic_reloads_total"
REWRITE = "kubectl get secrets --all-namespaces -o json | kubectl replace -f -"
TEXT = base64.b64encode(b"mydata").decode()

# A server that cannot decrypt what another test has stored in the same etcd fails this check, as upstream's does.
LISTS = "informer-sync"


def key(name: str, provider: str = "aescbc", filler: str = "") -> str:
    """A provider with one key, as YAML."""
    secret = base64.b64encode((filler or name).encode().ljust(32, b".")).decode()
    return f"{provider}: {{keys: [{{name: {name}, secret: {secret}}}]}}"


class Site:
    """An etcd, the configuration file of the API servers that come and go beside it, and what a user types."""

    def __init__(self, directory: Path, etcd: str) -> None:
        self.directory, self.etcd, self.file = directory, etcd, directory / "enc.yaml"
        self.flags = [f"--encryption-provider-config={self.file}", "--encryption-provider-config-automatic-reload=true"]

    def configure(self, *providers: str, resources: str = "secrets") -> None:
        lines = "".join(f"      - {one}\n" for one in providers)
        header = "apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\n"
        new = self.file.with_suffix(".new")
        new.write_text(f"{header}resources:\n  - resources: [{resources}]\n    providers:\n{lines}")
        new.replace(self.file)

    def etcdctl(self, *args: str) -> bytes:
        command = [judges.find("etcdctl") or "etcdctl", f"--endpoints={self.etcd}", *args]
        return subprocess.run(command, env={**os.environ, "ETCDCTL_API": "3"}, capture_output=True, check=True).stdout

    def in_etcd(self, name: str, resource: str = "secrets") -> bytes:
        return self.etcdctl("get", f"/registry/{resource}/default/{name}", "--print-value-only")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    directory = tmp_path_factory.mktemp("at-rest")
    with apiserver.running_etcd(directory) as etcd:
        yield Site(directory, etcd)


def kubectl_of(server: apiserver.Server) -> Kubectl:
    return Kubectl(judges.find("kubectl") or "kubectl", server.kubeconfig)


def typed(server: apiserver.Server, line: str) -> str:
    folder = Path(judges.find("kubectl") or "").parent
    environment = {**os.environ, "KUBECONFIG": str(server.kubeconfig), "PATH": f"{folder}:{os.environ['PATH']}"}
    done = subprocess.run(
        ["bash", "-o", "pipefail", "-c", line], env=environment, capture_output=True, text=True, timeout=60, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def reloads(kubectl: Kubectl, status: str) -> int:
    found = re.search(
        rf'^{RELOADS}{{status="{status}",apiserver_id_hash="sha256:\w+"}} (\d+)$',
        kubectl("get", "--raw", "/metrics"),
        re.MULTILINE,
    )
    return int(found[1]) if found else 0


def test_the_page_from_plain_text_over_two_keys_and_back(site: Site) -> None:
    with apiserver.running(site.directory / "plain", etcd=site.etcd) as server:
        kubectl_of(server)("create", "secret", "generic", "secret1", "--from-literal=mykey=mydata")
    assert TEXT.encode() in site.in_etcd("secret1")

    site.configure(key("key1"), "identity: {}")
    with apiserver.running(site.directory / "sealed", site.flags, etcd=site.etcd) as server:
        kubectl = kubectl_of(server)

        def reconfigure(*providers: str) -> None:
            before = reloads(kubectl, "success")
            site.configure(*providers)
            # One that was wrong is looked at less and less often.
            eventually(
                lambda: reloads(kubectl, "success"),
                lambda count: count > before,
                timeout_s=60,
                what="the file is read again",
            )

        def value() -> str:
            return kubectl.jsonpath("{.data.mykey}", "secret", "secret1")

        # What is new is encrypted, what was there is read, and is encrypted when it is written again, although it does
        # not change.
        kubectl("create", "secret", "generic", "secret2", "-n", "default", "--from-literal=mykey=mydata")
        assert site.in_etcd("secret2").startswith(b"k8s:enc:aescbc:v1:key1:")
        assert TEXT.encode() not in site.in_etcd("secret2")
        assert value() == TEXT
        assert typed(server, REWRITE) == "secret/secret1 replaced\nsecret/secret2 replaced\n"
        assert site.in_etcd("secret1").startswith(b"k8s:enc:aescbc:v1:key1:")
        version = kubectl.jsonpath("{.metadata.resourceVersion}", "secret", "secret1")
        typed(server, REWRITE)
        # it was not stale any more
        assert kubectl.jsonpath("{.metadata.resourceVersion}", "secret", "secret1") == version
        kubectl("create", "configmap", "open", "--from-literal=mykey=mydata")
        assert b"mydata" in site.in_etcd("open", "configmaps")

        # Another key: second, first, everything written again, the old one away.
        with kubectl.follow("get", "secrets", "--watch", "--output-watch-events") as lines:
            lines.until("secret1")
            reconfigure(key("key1"), key("key2", "secretbox"), "identity: {}")
            reconfigure(key("key2", "secretbox"), key("key1"), "identity: {}")
            typed(server, REWRITE)
            lines.until("MODIFIED")
        reconfigure(key("key2", "secretbox"))
        assert site.in_etcd("secret1").startswith(b"k8s:enc:secretbox:v1:key2:")
        assert value() == TEXT

        # A file that is wrong changes nothing, and is counted.
        site.file.write_text("kind: Policy")
        eventually(lambda: reloads(kubectl, "failure"), what="the failure is counted")
        assert "error processing encryption config file" in server.log()
        assert value() == TEXT
        assert kubectl("get", "--raw", "/healthz/kms-providers") == "ok"
        assert "kms-providers" not in kubectl("get", "--raw", "/livez?verbose")

        # And back to plain text.
        reconfigure("identity: {}", key("key2", "secretbox"))
        typed(server, REWRITE)
        assert TEXT.encode() in site.in_etcd("secret1")
        assert "Traceback" not in server.log()


def test_without_the_right_key_it_is_said_which_object_cannot_be_read(site: Site) -> None:
    """By upstream's words; the other objects, and the other resources, are as they were."""
    site.configure(key("key1", "aesgcm"), "identity: {}")
    with apiserver.running(site.directory / "writer", site.flags[:1], etcd=site.etcd) as server:
        kubectl_of(server)("create", "secret", "generic", "locked", "--from-literal=mykey=mydata")
        # What was written before, or by others, is read beside it.
        kubectl_of(server)("get", "secrets")
        site.etcdctl(
            "put",
            "/registry/secrets/default/good",
            '{"kind":"Secret","apiVersion":"v1","metadata":{"name":"good","namespace":"default"}}',
        )
        assert kubectl_of(server)("get", "secret", "good")
    site.configure(key("key1", "aesgcm", filler="another"), "identity: {}")
    with apiserver.running(site.directory / "reader", site.flags[:1], etcd=site.etcd, excluded_check=LISTS) as server:
        kubectl = kubectl_of(server)
        why = "cipher: message authentication failed"
        assert f"Error from server (InternalError): Internal error occurred: {why}" in kubectl.refused(
            "get", "secret", "locked"
        )
        assert f'unable to transform key "/registry/secrets/default/locked": {why}' in kubectl.refused("get", "secrets")
        assert kubectl("get", "secret", "good")
        assert kubectl("get", "namespaces")
    with apiserver.running(site.directory / "none", etcd=site.etcd, excluded_check=LISTS) as server:
        kubectl = kubectl_of(server)
        assert "identity transformer tried to read encrypted data" in kubectl.refused("get", "secret", "locked")
        # What is no object at all is told likewise, and is over when it is gone.
        kubectl("get", "configmaps")
        site.etcdctl("put", "/registry/configmaps/default/torn", "garbage")
        assert "invalid character 'g' looking for beginning of value" in kubectl.refused("get", "configmaps")
        site.etcdctl("del", "/registry/configmaps/default/torn")
        assert kubectl("get", "configmaps")
        assert "Traceback" not in server.log()


def test_a_plugin_keeps_the_key_of_everything(site: Site, tmp_path: Path) -> None:
    plugin = KmsPlugin()
    with serving(plugin, tmp_path / "kms.sock") as endpoint:
        site.configure(
            f"kms: {{apiVersion: v2, name: vault, endpoint: '{endpoint}'}}", "identity: {}", resources="'*.*'"
        )
        with apiserver.running(tmp_path / "server", site.flags[:1], etcd=site.etcd, excluded_check=LISTS) as server:
            kubectl = kubectl_of(server)
            kubectl("create", "configmap", "sealed", "--from-literal=mykey=mydata")
            assert site.in_etcd("sealed", "configmaps").startswith(b"k8s:enc:kms:v2:vault:")
            assert b"mydata" not in site.in_etcd("sealed", "configmaps")
            assert "[+]kms-providers ok" in kubectl("get", "--raw", "/healthz?verbose")
        with apiserver.running(tmp_path / "again", site.flags[:1], etcd=site.etcd, excluded_check=LISTS) as server:
            assert kubectl_of(server).jsonpath("{.data.mykey}", "configmap", "sealed") == "mydata"
        assert plugin.asked["Decrypt"] < 5  # however many objects there are


def test_kms_v1_works_behind_its_feature_gate(site: Site, tmp_path: Path) -> None:
    flags = [site.flags[0], "--feature-gates=KMSv1=true"]
    with serving(KmsPlugin(), tmp_path / "kms.sock") as endpoint:
        site.configure(f"kms: {{name: old, endpoint: '{endpoint}', cachesize: -1}}", resources="secrets")
        with apiserver.running(tmp_path / "server", flags, etcd=site.etcd, excluded_check=LISTS) as server:
            kubectl_of(server)("create", "secret", "generic", "sealed", "--from-literal=mykey=mydata")
            assert site.in_etcd("sealed", "secrets").startswith(b"k8s:enc:kms:v1:old:")
            assert kubectl_of(server).jsonpath("{.data.mykey}", "secret", "sealed") == "bXlkYXRh"


def test_a_server_does_not_start_with_a_configuration_that_is_wrong(site: Site, tmp_path: Path) -> None:
    site.file.write_text("apiVersion: apiserver.config.k8s.io/v1\nkind: EncryptionConfiguration\nresources: []\n")
    server = apiserver.start(tmp_path, site.etcd, site.flags)
    assert server.process.wait(60) == 1
    assert "error while parsing file: resources: Required value: at least one resources is required" in server.log()
