"""`kubeadm token`, `kubeadm certs` and `kubeadm kubeconfig user` on a control plane."""

import json
import re

import pytest
import yaml
from cryptography import x509

from harness.clusters.kubeadm_fakes import SECRETS
from harness.clusters.kubeadm_machine import (
    KEY,
    TOKEN,
    assert_printed,
    lines,
)
from kubette.kubeadm.certificates import pki

pytestmark = pytest.mark.root

OTHER = "other1.0123456789abcdef"
GROUP = "system:bootstrappers:kubeadm:default-node-token"


def test_tokens_are_created_listed_and_deleted(cp):
    cp.api.objects.clear()
    cp.api.put(f"{SECRETS}/broken", {"type": "bootstrap.kubernetes.io/token", "data": {"token-id": "YQ=="}})
    assert cp.ok("token list") == ""
    assert cp.ok(f"token create {TOKEN} --ttl 150m --description mine") == f"{TOKEN}\n"
    cp.ok(f"token create {OTHER} --ttl 0 --usages signing --groups=")
    assert cp.fails(f"token create {TOKEN}") == 'error: a token with id "abcdef" already exists'
    assert [row.split() for row in lines(cp.ok("token list"))[1:]] == [
        [TOKEN, "2h", "2030-01-01T02:30:00Z", "authentication,signing", "mine", GROUP],
        [OTHER, "<forever>", "<never>", "signing", "<none>", "<none>"],
    ]
    first, second = yaml.safe_load_all(cp.ok("token list -o yaml"))
    assert (first["expires"], first["description"], first["groups"]) == ("2030-01-01T02:30:00Z", "mine", [GROUP])
    assert second.keys().isdisjoint({"expires", "description"})
    assert lines(cp.ok(f"token delete abcdef {OTHER}")) == [
        f'bootstrap token "{name}" deleted' for name in ("abcdef", "other1")
    ]
    assert cp.api.names("secrets") == {"broken"}


def test_a_configuration_lists_tokens_and_the_first_is_in_the_join_command(cp):
    wishes = [{"token": OTHER, "ttl": "1h"}, {"token": f"second{TOKEN[6:]}", "expires": "2030-02-01T00:00:00Z"}]
    cp.configure(Init={"bootstrapTokens": wishes})
    pin = pki.public_key_hash(cp.certificate("pki/ca.crt"))
    out = cp.ok("token create --config /config.yaml --print-join-command")
    assert out == f"kubeadm join lb.test:6443 --token {OTHER} --discovery-token-ca-cert-hash {pin}\n"
    assert cp.secret("bootstrap-token-other1")["expiration"] == "2030-01-01T01:00:00Z"
    assert cp.secret("bootstrap-token-second")["expiration"] == "2030-02-01T00:00:00Z"
    assert cp.secret("bootstrap-token-second")["auth-extra-groups"] == GROUP
    assert cp.ok(f"token create --print-join-command --certificate-key {KEY}").endswith(
        f"--control-plane --certificate-key {KEY}\n"
    )


@pytest.mark.parametrize(("server", "printed"), [("a;touch${IFS}x", "'a;touch${IFS}x'"), ("[::1]:1", "[::1]:1")])
def test_the_published_server_is_one_word_of_the_join_command(cp, server, printed):
    data = cp.api.objects["/api/v1/namespaces/kube-public/configmaps/cluster-info"]["data"]
    data["kubeconfig"] = data["kubeconfig"].replace("lb.test:6443", server)
    assert cp.ok("token create --print-join-command").startswith(f"kubeadm join {printed} --token ")


def test_dry_runs_and_generators_write_nothing(cp):
    assert 'action CREATE on resource "secrets"' in cp.ok("token --dry-run create")
    assert_printed(
        cp.ok("token delete abcdef --dry-run"),
        """
        [dryrun] Would perform action DELETE on resource "secrets" in API group "core/v1"
        [dryrun] Resource name "bootstrap-token-abcdef", namespace "kube-system"
        bootstrap token "abcdef" deleted
        """,
    )
    assert re.fullmatch(r"\w{6}\.\w{16}\n", cp.ok("token generate"))
    assert len(bytes.fromhex(cp.ok("certs certificate-key"))) == 32
    assert cp.api.writes == []


def test_failures_are_named(cp):
    cp.api.refusals = {"POST": 403}
    for name in ("scheduler.conf", "pki/apiserver.crt", "pki/etcd/ca.key"):
        cp.write(name, "{}")
    for command, reason in {
        "token create": "error: refused",
        "token create odd": "was not of the form",
        "token delete": "missing argument",
        "token delete nobody": 'failed to delete bootstrap token "nobody"',
        "token list --kubeconfig /none": "open /none",
        "token list -o jsonpath": "no template given",
        "token list -o jsonpath={": "error executing template",
        "certs renew scheduler.conf": "embeds no client certificate",
        "certs renew apiserver": "couldn't load the certificate file",
        "certs renew etcd-peer": "failure loading etcd/ca certificate authority: failed to load key: couldn't load",
        "certs renew --cert-dir /a": "unknown flag: --cert-dir",
        "init phase certs apiserver": "failure loading apiserver certificate",
        "kubeconfig user": 'required flag(s) "client-name" not set',
        "kubeconfig user --client-name a --validity-period 0": "must be positive",
    }.items():
        assert reason in cp.fails(command)


def test_renewal_extends_the_chosen_leaves_and_no_ca(cp):
    cp.loop.skip(31 * 86400)
    cp.edit_cluster(certificateValidityPeriod="48h")
    cp.path("super-admin.conf").unlink()
    before = cp.files()
    assert lines(cp.ok("certs renew etcd-server"))[2:] == ["certificate for serving etcd renewed"]
    assert cp.changed_since(before) == {"pki/etcd/server.crt", "pki/etcd/server.key"}
    out = cp.ok("certs renew all")
    assert [out.count(text) for text in (" renewed\n", "MISSING!", "You must restart")] == [10, 1, 1]
    report = json.loads(cp.ok("certs check-expiration -o json"))
    found = [(each["expirationDate"], each["missing"], each["externallyManaged"]) for each in report["certificates"]]
    assert found == [("2030-02-03T00:00:00Z", False, False)] * 10 + [(None, True, False)]
    assert report["certificates"][0]["residualTime"] == 48 * 3600 - 1
    assert [each["expirationDate"] for each in report["certificateAuthorities"]] == ["2039-12-30T00:00:00Z"] * 3
    assert cp.files()["admin.conf"][0] == 0o600
    cp.configure(Cluster={"etcd": {"external": {"endpoints": ["http://etcd.test"]}}})
    out = cp.ok("certs check-expiration --config /config.yaml --cert-dir /none")
    assert "!MISSING! front-proxy-ca" in out
    assert "etcd" not in out


def test_a_user_gets_a_certificate_or_a_token(cp):
    cp.write("jo.conf", cp.ok("kubeconfig user --client-name jo --org dev --validity-period 24h"))
    certificate = cp.certificate("jo.conf")
    certificate.verify_directly_issued_by(cp.certificate("pki/ca.crt"))
    assert (certificate.subject.rfc4514_string(), f"{certificate.not_valid_after_utc:%F}") == (
        "CN=jo,O=dev",
        "2030-01-02",
    )
    assert list(certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage).value) == [
        x509.ExtendedKeyUsageOID.CLIENT_AUTH
    ]
    assert cp.server("jo.conf") == "https://lb.test:6443"
    cp.edit_cluster(controlPlaneEndpoint="")
    cp.write("jo.conf", cp.ok("kubeconfig user --client-name jo --token secret"))
    assert cp.yaml("jo.conf")["users"] == [{"name": "jo", "user": {"token": "secret"}}]
    assert cp.server("jo.conf") == "https://192.0.2.10:6443"


def test_signing_requests_follow_the_configuration(blank):
    own = {"nodeRegistration": {"name": "own"}, "localAPIEndpoint": {"advertiseAddress": "192.0.2.7"}}
    blank.configure(Cluster={"encryptionAlgorithm": "ECDSA-P256"}, Init=own)
    blank.ok("certs generate-csr --config /config.yaml --cert-dir /var/lib/requests")
    assert [mode for mode, _ in blank.files().values()] == [0o600] * 24
    request = x509.load_pem_x509_csr(blank.path("/var/lib/requests/etcd/peer.csr").read_bytes())
    assert [str(name.value) for name in request.extensions[0].value] == [
        "own",
        "localhost",
        "192.0.2.7",
        "127.0.0.1",
        "::1",
    ]


def test_migrate_keeps_a_given_token_and_makes_up_a_missing_one(blank):
    blank.configure(
        Init={"bootstrapTokens": [{"token": OTHER, "expires": "2030-02-01T00:00:00Z"}, {"description": "a"}]}
    )
    given, made = next(yaml.safe_load_all(blank.ok("config migrate --old-config /config.yaml")))["bootstrapTokens"]
    assert (given["token"], given.get("ttl"), made["ttl"]) == (OTHER, None, "24h0m0s")
    assert re.fullmatch(r"\w{6}\.\w{16}", made["token"])
    assert made["token"] != TOKEN
