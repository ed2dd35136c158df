"""Asks Go and our code the same questions about certificates and PEM texts."""

import base64
import json
import ssl
import subprocess
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding

from harness.session import go_tools
from harness.tls.go_judge import cases, encoding
from harness.tls.handshakes import shake_hands
from kubette.component_base import error_text
from kubette.component_base.crypto import self_signed, tls
from kubette.component_base.crypto.go_x509 import certificates, chains
from kubette.kernel import descriptors
from kubette.stdx import go_pem

SOURCE = Path(__file__).with_name("judge.go")
_USAGES = {"server": chains.SERVER_AUTH, "client": chains.CLIENT_AUTH, "any": chains.ANY_USAGE}


class Go:
    """The compiled judge."""

    def __init__(self, directory):
        go_tools.run(directory, "go", "build", "-o", "judge", SOURCE)
        (directory / "own.pem").write_bytes(b"".join(self_signed.make(["localhost"])))
        self._command = [directory / "judge", directory / "own.pem"]

    def of_texts(self, texts):
        return self._ask({"Kind": "pem", "Text": text} for text in texts)

    def of_chains(self, chosen):
        return self._ask(_question("verify", case) for case in chosen)

    def of_handshakes(self, chosen):
        return self._ask(_question("handshake", case) for case in chosen)

    def _ask(self, questions):
        lines = "\n".join(json.dumps(each, default=lambda data: base64.b64encode(data).decode()) for each in questions)
        output = subprocess.run(self._command, input=lines.encode(), capture_output=True, check=True).stdout
        return list(map(json.loads, output.splitlines()))


def _question(kind, case):
    shown = {"Sent": case.sent, "Key": encoding.key_file(case.key, Encoding.DER)}
    return {"Kind": kind, "Text": case.roots, "Now": cases.NOW, "Usage": case.usage, "Host": case.host, **shown}


def of_text(text):
    answer = ""
    for block in go_pem.blocks(text):
        answer += f"{block.type.encode().hex()}:{block.content.hex()}:{json.dumps(block.has_headers)};"
    return answer


def of_chain(case):
    roots = chains.Pool(certificates.readable_in(case.roots))
    try:
        sent = list(map(certificates.parse, case.sent))
        return f"ok: {len(chains.verify(sent, roots, cases.NOW, _USAGES[case.usage], case.host))}"
    except ValueError as error:
        return str(error)


def of_handshake(case):
    """Let a peer on plain OpenSSL show the case's certificates to one of our contexts. The clock must be at `NOW`.

    The result is None if OpenSSL cannot play that peer, or cannot decode its certificate. A recent OpenSSL refuses
    a few forms of dates that RFC 5280 forbids and Go takes. As the peer, it fails if it has to send an unknown key.
    """
    is_server = case.usage == "server"
    peer = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
    peer.check_hostname = False
    peer.verify_mode = ssl.CERT_NONE
    peer.set_ciphers("DEFAULT:@SECLEVEL=0")
    try:
        with descriptors.as_file(b"".join(map(cases.pem, case.sent)) + encoding.key_file(case.key)) as path:
            peer.load_cert_chain(path)
    except ssl.SSLError:
        return None
    ours = tls.Context(ssl.PROTOCOL_TLS_CLIENT) if is_server else self_signed.server_context("localhost")
    ours.verify_mode = ssl.CERT_REQUIRED
    ours.trust.add(certificates.readable_in(case.roots))
    try:
        ends = shake_hands(ours, peer, case.host) if is_server else shake_hands(peer, ours)
    except ssl.SSLError as error:
        return None if getattr(error, "reason", "") in ("ASN1_LIB", "DECODE_ERROR") else error_text.describe(error)
    assert tls.peer_of(ends[0 if is_server else 1]).certificate.encoded == case.sent[0]
    return "ok"
