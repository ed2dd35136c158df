"""The retired ways to forgive OpenSSL's errors still work for programs that bring their own contexts."""

import ssl

import pytest

from harness.tls import pki
from harness.tls.handshakes import shake_hands
from kubette.component_base.crypto import tls, tls_fallback
from kubette.kernel import openssl_library


def with_callback(tolerates):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.callback = openssl_library.on_verify_error(context, tolerates)
    if context.callback is None:
        pytest.skip("this Python's OpenSSL is out of reach")
    return context


def with_settings(tolerates):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    settings = tls_fallback.Settings(tolerates)
    context._wrap_bio = lambda *args, **kwargs: settings.wrap_bio(context, *args, **kwargs)
    return context


@pytest.mark.parametrize("new_client", [with_callback, with_settings])
def test_a_program_decides_on_a_server_that_nobody_vouches_for(tmp_path, new_client):
    issued = pki.Authority(tmp_path, "ca").issue("server", names=["server"])
    server = tls.server_context(issued.cert, issued.key)
    assert shake_hands(new_client(lambda code, der: True), server, "server")[0].version() == "TLSv1.3"
    with pytest.raises(ssl.SSLCertVerificationError):
        shake_hands(new_client(lambda code, der: False), server, "server")
