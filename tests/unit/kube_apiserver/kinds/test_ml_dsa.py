"""Requests with ML-DSA keys, which kube-apiserver takes from 1.38.0 on."""

import base64

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from harness.kube_api import specimens
from kubette.apimachinery.merge_patch import merge_patch
from kubette.component_base.crypto import new_keys
from kubette.component_base.feature_gates import FeatureGates
from kubette.kube_apiserver.kinds.lookup import strategy_for

OF = {one.kind.kind: one for one in specimens.load(38).values()}


def signed(algorithm):
    return x509.CertificateSigningRequestBuilder(x509.Name([])).sign(new_keys.generate(algorithm), None)


def request(algorithm):
    return base64.b64encode(signed(algorithm).public_bytes(Encoding.PEM)).decode()


def problems(kind, change, minor, **gates):
    strategy = strategy_for(OF[kind].kind, minor=minor, features=FeatureGates(f"v1.{minor}.0", gates))
    obj = merge_patch(OF[kind].obj, {"metadata": {"namespace": "a"} if OF[kind].kind.namespaced else {}, **change})
    strategy.default(obj)
    return [str(error) for error in strategy.validate(obj)]


@pytest.mark.parametrize("algorithm", ["ML-DSA-44", "ML-DSA-87"])
def test_a_signing_request_needs_its_gate_and_usages_that_only_sign(algorithm):
    def refused(minor, *usages, **gates):
        spec = {"request": request(algorithm), "usages": list(usages)}
        found = problems("CertificateSigningRequest", {"spec": spec}, minor, **gates)
        return [text.rpartition(": ")[2] for text in found]

    assert refused(38, "digital signature", "client auth", CertificateSigningRequestMLDSA=True) == []
    assert refused(38, "digital signature", "client auth") == ["ML-DSA keys cannot be used for requests"]
    assert refused(37, "digital signature", "client auth") == ["algorithm unimplemented"]
    assert refused(38, "key encipherment", CertificateSigningRequestMLDSA=True) == [
        "When using ML-DSA keys, the usages "
        "[data encipherment decipher only encipher only key agreement key encipherment] are not allowed",
        "When using ML-DSA keys, at least one of "
        "[cert sign content commitment crl sign digital signature] usages are required",
    ]


@pytest.mark.parametrize(("minor", "count"), [(37, 1), (38, 0)])
def test_a_pod_certificate_request_needs_only_the_release(minor, count):
    stub = base64.b64encode(signed("ML-DSA-65").public_bytes(Encoding.DER)).decode()
    assert len(problems("PodCertificateRequest", {"spec": {"stubPKCS10Request": stub}}, minor)) == count
