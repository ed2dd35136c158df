"""The keys, the ageing and the trust anchors of certificates in projected volumes."""

from pathlib import Path

import pytest
from cryptography.hazmat.primitives import serialization

from harness.tls import pki
from kubette.kubelet.volumes import pod_keys, trust_anchors
from kubette.kubelet.volumes.payloads import VolumeError
from kubette.kubelet.volumes.pod_credential import Credential, Issued, Pending


def test_a_certificate_becomes_due_overdue_and_expired():
    credential = Credential({"keyPath": "k", "certificateChainPath": "c"}, issued=Issued("key", "chain", 1000, 2000))
    assert credential.files() == {"k": "key", "c": "chain"}
    assert [credential.needs_request(now) for now in (999, 1000)] == [False, True]
    overdue = ("CertificateOverdueForRefresh", "PodCertificate refresh overdue")
    expired = ("CertificateExpired", "PodCertificate expired")
    assert [credential.warning(now) for now in (1600, 1601, 2000, 2001)] == [None, overdue, overdue, expired]


def test_a_lost_request_is_repeated_after_ten_minutes_but_a_failed_one_never():
    lost, failed = (Credential({}, Pending("default/r", "key", 100)) for _ in range(2))
    lost.observe(None, 700)
    assert not lost.needs_request(700)
    lost.observe(None, 701)
    assert lost.needs_request(701)
    failed.observe({"status": {"conditions": [{"type": "Failed", "status": "True", "reason": "R"}]}}, 100)
    failed.observe(None, 701)
    assert not failed.needs_request(701)
    with pytest.raises(VolumeError, match='permanently failed: reason="R"'):
        failed.files()


def test_a_key_has_the_wanted_type():
    assert serialization.load_pem_private_key(pod_keys.generate("ECDSAP384")[0].encode(), None).key_size == 384
    with pytest.raises(VolumeError, match="unknown key type"):
        pod_keys.generate("DSA")


def test_trust_anchors_are_selected_by_signer_and_labels_and_appear_once(tmp_path):
    def bundle(signer, pem, **labels):
        return {"metadata": {"name": signer, "labels": labels}, "spec": {"signerName": signer, "trustBundle": pem}}

    ours, other = (Path(pki.Authority(tmp_path, name).cert).read_text() for name in "ab")
    bundles = [bundle("s", f"{ours}comment\n{ours}", live="1"), bundle("s", other), bundle("t", other, live="1")]
    assert (
        trust_anchors.of_source({"signerName": "s", "labelSelector": {"matchLabels": {"live": "1"}}}, bundles) == ours
    )
    for source in ({"signerName": "s"}, {"name": "none"}):
        assert trust_anchors.of_source(source | {"optional": True}, bundles) == ""
        with pytest.raises(VolumeError):
            trust_anchors.of_source(source, bundles)
