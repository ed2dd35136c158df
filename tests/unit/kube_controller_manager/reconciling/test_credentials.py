"""Certificates, tokens, roles and what every namespace gets."""

import base64
import datetime
import re

import jwt
import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from harness.kube_api.control_plane_in_process import LABELS, START, at
from kubette.apimachinery import meta
from kubette.component_base.run import StartupError
from kubette.kube_controller_manager import startup
from kubette.program_options.kube_controller_manager import checks, options

PEM = serialization.Encoding.PEM
NODE = "CN=system:node:a,O=system:nodes"
CLIENT = ["digital signature", "client auth"]
SERVER = ["digital signature", "server auth"]
KUBELET = "kube-apiserver-client-kubelet"
DAY_S = 86400


def encoded(text):
    return base64.b64encode(text.encode()).decode()


@pytest.fixture
def ca(tmp_path):
    """The file of a CA that is valid for the first ten days of the clock. Its key is in `ca.key`."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name.from_rfc4514_string("CN=ca")
    start = datetime.datetime.fromtimestamp(START, datetime.UTC).replace(tzinfo=None)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, start, start + datetime.timedelta(days=10))
    builder = builder.add_extension(x509.BasicConstraints(ca=True, path_length=None), critical=True)
    (tmp_path / "ca").write_bytes(builder.sign(key, hashes.SHA256()).public_bytes(PEM))
    (tmp_path / "ca.key").write_bytes(
        key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())
    )
    return tmp_path / "ca"


def signing_flags(ca):
    return [f"--cluster-signing-cert-file={ca}", f"--cluster-signing-key-file={ca}.key"]


def ask(plane, name, signer=KUBELET, subject=NODE, usages=CLIENT, names=(), verdict="Approved", **spec):
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string(subject))
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    pem = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256()).public_bytes(PEM).decode()
    plane.create(
        "csr", name, spec={"request": encoded(pem), "signerName": f"kubernetes.io/{signer}", "usages": usages, **spec}
    )
    if verdict:
        plane.patch("csr", name, "approval", status={"conditions": [{"type": verdict, "status": "True"}]})


def test_each_signer_refuses_what_it_is_not_for(plane, ca):
    plane.start("csrsigning", *signing_flags(ca))
    host = [x509.DNSName("a")]
    for number, (*request, message) in enumerate(
        [
            ("kubelet-serving", "CN=system:node:a", SERVER, host, "organization is not"),
            ("kubelet-serving", "CN=a,O=system:nodes", SERVER, host, "common name does not"),
            ("kubelet-serving", NODE, SERVER, [], "is required"),
            ("kubelet-serving", NODE, SERVER, [*host, x509.RFC822Name("a@b.test")], "Email subjectAltNames"),
            ("kubelet-serving", NODE, CLIENT, host, "did not match [digital signature key encipherment server auth]"),
            ("kube-apiserver-client", "CN=a", SERVER, [], "invalid usage for client certificate: server auth"),
            ("kube-apiserver-client", "CN=a", CLIENT[:1], [], "missing required usage"),
            (KUBELET, NODE, CLIENT, host, "DNS subjectAltNames are not allowed"),
        ]
    ):
        ask(plane, f"r{number}", *request)
        status = plane.status("csr", f"r{number}")
        assert message in status["conditions"][-1]["message"]
        assert [one["type"] for one in status["conditions"]] == ["Approved", "Failed"]
        assert "certificate" not in status


def test_a_certificate_lasts_as_requested_within_its_ca_and_its_request_is_cleaned_up(plane, ca):
    plane.start("csrsigning", *signing_flags(ca))
    ask(plane, "short", "kube-apiserver-client", usages=[*CLIENT, "key encipherment"], expirationSeconds=600)
    ask(plane, "day", expirationSeconds=DAY_S)
    ask(plane, "long", "kubelet-serving", NODE, SERVER, [x509.DNSName("a")])
    ask(plane, "denied", verdict="Denied")
    ask(plane, "pending", verdict=None)
    assert "certificate" not in plane.status("csr", "denied") | plane.status("csr", "pending")
    for name, end_s in [("short", 600), ("day", DAY_S - 300), ("long", 10 * DAY_S)]:
        issued = x509.load_pem_x509_certificate(base64.b64decode(plane.status("csr", name)["certificate"]))
        assert (issued.not_valid_before_utc.timestamp(), issued.not_valid_after_utc.timestamp()) == (
            START - 300,
            START + end_s,
        )
    assert {type(one.value).__name__: one.critical for one in issued.extensions} == {
        "BasicConstraints": True,
        "KeyUsage": True,
        "ExtendedKeyUsage": False,
        "SubjectAlternativeName": False,
    }
    assert not issued.extensions.get_extension_for_class(x509.BasicConstraints).value.ca
    for seconds, left in [(3590, ["day", "denied", "long", "pending"]), (20, ["pending"]), (DAY_S - 3600, [])]:
        plane.skip(seconds)
        plane.start("csrcleaner")
        assert plane.names("csr") == left


def test_only_a_kubelets_client_certificate_is_approved_and_only_with_permission(plane):
    allowed = ["selfnodeclient"]
    plane.canned["subjectaccessreviews"] = lambda review: {
        "status": {"allowed": review["spec"]["resourceAttributes"]["subresource"] in allowed}
    }
    plane.start("csrapproving")
    ask(plane, "node", verdict=None)
    assert plane.conditions("csr", "node") == {}
    allowed.append("nodeclient")
    ask(plane, "user", subject="CN=admin", verdict=None)
    ask(plane, "other", "kube-apiserver-client", verdict=None)
    plane.advance(5)
    assert [plane.conditions("csr", name) for name in ("node", "user", "other")] == [
        {"Approved": "True AutoApproved"},
        {},
        {},
    ]


def test_a_namespace_gets_its_account_and_the_ca_and_gets_them_back(plane, ca):
    plane.start(
        "serviceaccount",
        "root-ca-cert-publisher",
        "kube-apiserver-serving-clustertrustbundle-publisher-controller",
        f"--root-ca-file={ca}",
    )
    plane.refused["POST"] = 403
    plane.create("ns")
    plane.recover()
    plane.delete("sa", "web/default")
    assert plane.get("sa", "web/default")
    plane.delete("cm", "web/kube-root-ca.crt")
    plane.patch("cm", "web/kube-root-ca.crt", data={"ca.crt": "other"})
    assert plane.get("cm", "web/kube-root-ca.crt")["data"] == {"ca.crt": ca.read_text()}
    [bundle] = plane.all("clustertrustbundles")
    plane.create("clustertrustbundles", f"{meta.name(bundle)}-old", spec=bundle["spec"])
    plane.change("clustertrustbundles", meta.name(bundle), trustBundle=ca.read_text() + "\n")
    assert [one["spec"]["trustBundle"] for one in plane.all("clustertrustbundles")] == [ca.read_text()]
    plane.writes.clear()
    plane.delete("ns")
    plane.delete("sa", "web/default")
    plane.delete("cm", "web/kube-root-ca.crt")
    assert plane.writes == []


def test_without_any_ca_the_config_map_is_empty_and_no_bundle_is_tried(plane):
    plane.start("root-ca-cert-publisher", "kube-apiserver-serving-clustertrustbundle-publisher-controller")
    plane.create("ns")
    assert plane.get("cm", "web/kube-root-ca.crt")["data"] == {"ca.crt": ""}
    assert "clustertrustbundles" not in str(plane.writes)


def test_a_token_secret_is_filled_and_repaired_and_goes_with_its_account(plane, ca):
    plane.start("serviceaccount-token", f"--root-ca-file={ca}", f"--service-account-private-key-file={ca}.key")
    for name, more in [("web", {}), ("stale", {"kubernetes.io/service-account.uid": "1"})]:
        annotations = {"kubernetes.io/service-account.name": "default", **more}
        plane.create("secrets", name, {"annotations": annotations}, type="kubernetes.io/service-account-token")
    assert plane.names("secrets") == ["web"]
    token = plane.get("secrets")["data"]["token"]
    key = x509.load_pem_x509_certificate(ca.read_bytes()).public_key()
    assert jwt.decode(base64.b64decode(token), key, ["ES256"])["sub"] == "system:serviceaccount:default:default"
    plane.patch("secrets", data={"ca.crt": None})
    assert plane.get("secrets")["data"] == {
        "token": token,
        "namespace": encoded("default"),
        "ca.crt": encoded(ca.read_text()),
    }
    plane.delete("sa", "default")
    assert plane.names("secrets") == []


def test_a_bootstrap_token_signs_until_it_expires_and_is_then_deleted(plane):
    plane.create("ns", "kube-system")
    plane.create("ns", "kube-public")
    plane.start("bootstrapsigner", "tokencleaner")
    plane.create("cm", "kube-public/cluster-info", data={"kubeconfig": "x"})
    for name, expiration in [("always", ""), ("minute", at(60)), ("broken", "soon")]:
        data = {"token-id": name, "token-secret": "s" * 16, "usage-bootstrap-signing": "true", "expiration": expiration}
        plane.create(
            "secrets", f"kube-system/bootstrap-token-{name}", type="bootstrap.kubernetes.io/token", stringData=data
        )
    for seconds, left in [(59.9, ["always", "minute"]), (60.1, ["always"])]:
        plane.advance_to(seconds)
        assert set(plane.get("cm", "kube-public/cluster-info")["data"]) == {
            "kubeconfig",
            *(f"jws-kubeconfig-{name}" for name in left),
        }
        assert len(plane.get("secrets", "kube-system/")["items"]) == len(left)


def test_an_aggregated_role_follows_its_parts(plane):
    plane.start("clusterrole-aggregation")
    plane.create("clusterroles", aggregationRule={"clusterRoleSelectors": [{"matchLabels": LABELS}]})
    plane.create("clusterroles", "part", {"labels": LABELS})
    for verb in ("get", "list"):
        rules = [{"apiGroups": [""], "resources": ["pods"], "verbs": [verb]}]
        plane.patch("clusterroles", "part", rules=rules)
        assert plane.get("clusterroles")["rules"] == rules
    assert len(plane.writes) == 2


def test_flags_and_their_files_decide_which_controllers_start(ca):
    def started(*flags):
        parsed = options.flag_set().parse(flags)
        chosen = checks.validate(parsed, 38)
        startup.check_files(parsed, chosen)
        return {entry.alias for entry in chosen}

    usual = started()
    assert "svm" in usual
    assert usual - started("--enable-garbage-collector=false", "--concurrent-gc-syncs=1") == {"garbagecollector"}
    flags = [
        *signing_flags(ca),
        "--allocate-node-cidrs",
        f"--root-ca-file={ca}",
        f"--service-account-private-key-file={ca}.key",
    ]
    assert started(*flags) - usual == {"csrsigning", "nodeipam", "serviceaccount-token"}
    for *wrong, message in [
        ("--controllers=none", "not in the list"),
        (f"--tls-cert-file={ca}", "must be given"),
        (signing_flags(ca)[0], "without the other"),
        (f"--cluster-signing-kubelet-client-key-file={ca}", "key without cert"),
        ("--concurrent-gc-syncs=0", "greater than 0"),
        (f"--root-ca-file={ca}.absent", "error parsing root-ca-file"),
        (f"--service-account-private-key-file={ca}", "error reading key"),
        (*signing_flags(f"{ca}.absent"), "failed to init kubernetes.io/kubelet-serving"),
    ]:
        with pytest.raises((StartupError, startup.FatalError), match=re.escape(message)):
            started(*wrong)
    ca.write_text(ca.read_text() * 2)
    with pytest.raises(startup.FatalError, match="expected 1 certificate, found 2"):
        started(*signing_flags(ca))
