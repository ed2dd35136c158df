"""TLS contexts: their settings, certificates that are renewed under a running server, and OpenSSL's callbacks."""

import itertools
import os
import ssl
import subprocess
import sys
from pathlib import Path
from types import FrameType
from typing import Any

import pytest

from harness.tls import first_contexts
from harness.tls.handshakes import shake_hands, take_turns, unverified_client
from harness.tls.pki import Authority
from kubette.component_base.crypto import self_signed, tls
from kubette.component_base.run import StartupError


def serving(cert: Path, key: Path, **options: Any) -> ssl.SSLContext:
    """A server that asks for client certificates."""
    return tls.server_context(str(cert), str(key), str(cert), **options)


def shown(server: ssl.SSLContext) -> bytes | None:
    """The certificate that a client gets to see."""
    client, _ = shake_hands(unverified_client(), server)
    return client.getpeercert(binary_form=True)


def test_a_pair_that_is_half_renewed_changes_nothing(tmp_path: Path) -> None:
    cert, key = tmp_path / "cert", tmp_path / "key"
    old, new = self_signed.make(["localhost"]), self_signed.make(["localhost"])

    def write(path: Path, content: bytes, at: int) -> None:
        path.write_bytes(content)
        os.utime(path, (at, at))

    write(cert, old[0], 1)
    write(key, old[1], 1)
    context = serving(cert, key)
    pair = tls.ReloadingPair(context, str(cert), str(key))
    write(cert, new[0], 2)
    assert not pair.refresh()
    assert shown(context) == ssl.PEM_cert_to_DER_cert(old[0].decode())
    write(key, new[1], 2)
    assert pair.refresh()
    assert shown(context) == ssl.PEM_cert_to_DER_cert(new[0].decode())


def test_a_server_speaks_the_versions_and_suites_it_is_told(tmp_path: Path) -> None:
    cert, key = tmp_path / "cert", tmp_path / "key"
    for path, content in zip((cert, key), self_signed.make(["localhost"]), strict=True):
        path.write_bytes(content)
    client = unverified_client()
    client.maximum_version = ssl.TLSVersion.TLSv1_2
    suite = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384"
    seen, _ = shake_hands(client, serving(cert, key, cipher_suites=suite))
    assert str((seen.cipher() or "")[0]).endswith("AES256-GCM-SHA384")
    with pytest.raises(ssl.SSLError):
        shake_hands(client, serving(cert, key, min_version="VersionTLS13"))


def test_files_that_are_no_pair_are_named_with_the_cause(tmp_path: Path) -> None:
    cert, key = self_signed.make(["localhost"])
    files = {"cert": cert, "key": key, "text": b"hello\n", "wide": b"\xff\xfe" + cert.decode().encode("utf-16-le")}
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)

    def problem(cert: str, key: str) -> str:
        with pytest.raises(StartupError) as raised:
            tls.server_context(str(tmp_path / cert), str(tmp_path / key))
        return str(raised.value).removeprefix("tls: ")

    assert problem("wide", "key") == "failed to find any PEM data in certificate input"
    assert problem("cert", "text") == "failed to find any PEM data in key input"
    assert problem("key", "cert").endswith("PEM inputs may have been switched")
    assert problem("cert", "cert") == "found a certificate rather than a key in the PEM for the private key"


def test_the_suites_of_tls_1_3_alone_leave_none_for_tls_1_2() -> None:
    server = self_signed.server_context("localhost")
    server.verify_mode = ssl.CERT_OPTIONAL
    tls.restrict(server, cipher_suites=["TLS_AES_128_GCM_SHA256", "TLS_RSA_WITH_RC4_128_SHA"])
    client = unverified_client()
    assert shake_hands(client, server)[0].version() == "TLSv1.3"
    client.maximum_version = ssl.TLSVersion.TLSv1_2
    with pytest.raises(ssl.SSLError):
        shake_hands(client, server)


def test_a_client_offers_x25519_first_and_a_server_still_takes_other_groups() -> None:
    sent = ssl.MemoryBIO()
    with pytest.raises(ssl.SSLWantReadError):
        tls.client_context(verify=False).wrap_bio(ssl.MemoryBIO(), sent).do_handshake()
    x25519_key_share = b"\x00\x1d\x00\x20"  # RFC 8446 §4.2.8: the group, and the length of its key
    assert x25519_key_share in sent.read()
    for curve in ("prime256v1", "secp384r1"):
        client = unverified_client()
        client.set_ecdh_curve(curve)
        assert shake_hands(client, self_signed.server_context("localhost"))[0].version() == "TLSv1.3"


@pytest.mark.slow
def test_threads_that_make_the_first_contexts_together_all_get_a_working_one(tmp_path: Path) -> None:
    """The chaos daemon does that when it asks all members of etcd for their leader."""
    trusted = Authority(tmp_path, "trusted")
    known = trusted.issue("known", names=["localhost"])
    stranger = Authority(tmp_path, "other").issue("stranger", names=["localhost"])
    files = trusted.cert, known.cert, known.key, stranger.cert, stranger.key
    command = [sys.executable, first_contexts.__file__, *files]
    environment = {**os.environ, "PYTHONMALLOC": "debug", "PYTHONPATH": os.pathsep.join(sys.path)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=100, check=False)
    assert (done.returncode, done.stderr) == (0, "")
    assert done.stdout.splitlines() == ["accepted refused"] * first_contexts.THREADS


class CtrlC:
    """A profiler that raises KeyboardInterrupt where a signal's handler would: at the start of a callback."""

    def __init__(self, callbacks_spared: int) -> None:
        self._callbacks_spared = callbacks_spared
        self._waiting_frame: FrameType | None = None
        self.has_struck = False

    def __call__(self, frame: FrameType, event: str, function: Any) -> None:
        if event.startswith("c_") and function.__name__.endswith("do_handshake"):
            self._waiting_frame = frame if event == "c_call" else None
        elif event == "call" and frame.f_back is self._waiting_frame:
            if not self._callbacks_spared:
                self.has_struck = True
                raise KeyboardInterrupt
            self._callbacks_spared -= 1


def test_ctrl_c_in_any_callback_of_openssl_reaches_the_caller_and_lets_no_stranger_in(tmp_path: Path) -> None:
    client = tls.client_context(Authority(tmp_path, "trusted").cert)
    stranger = Authority(tmp_path, "other").issue("stranger", names=["localhost"])
    server = tls.server_context(stranger.cert, stranger.key)
    for spared in itertools.count():
        up = ssl.MemoryBIO()
        down = ssl.MemoryBIO()
        calling = client.wrap_bio(down, up, server_hostname="localhost")
        serving = server.wrap_bio(up, down, server_side=True)
        ctrl_c = CtrlC(spared)
        sys.setprofile(ctrl_c)
        try:
            with pytest.raises((KeyboardInterrupt, ssl.SSLCertVerificationError)) as raised:
                take_turns(calling, serving)
        finally:
            sys.setprofile(None)
        assert (raised.type is KeyboardInterrupt) == ctrl_c.has_struck
        with pytest.raises(ssl.SSLError):  # The client's OpenSSL has not sent its last message.
            serving.do_handshake()
        if not ctrl_c.has_struck:
            break
    assert spared > 0
