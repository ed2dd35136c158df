"""Asks Go and our code the same questions about certificates and PEM texts."""

import base64
import json
import subprocess
from pathlib import Path

from cryptography.hazmat.primitives.serialization import Encoding

from harness.session import go_tools
from harness.tls.go_judge import cases, encoding
from kubette.component_base.crypto import self_signed
from kubette.component_base.crypto.go_x509 import certificates, chains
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
        return self._ask(_question("handshake", case) | {"Key": encoding.key_file(case.key, Encoding.DER)} for case in chosen)

    def _ask(self, questions):
        lines = "\n".join(json.dumps(each, default=lambda data: base64.b64encode(data).decode()) for each in questions)
        output = subprocess.run(self._command, input=lines.encode(), capture_output=True, check=True).stdout
        return list(map(json.loads, output.splitlines()))


def _question(kind, case):
    return {"Kind": kind, "Text": case.roots, "Sent": case.sent, "Now": cases.NOW, "Usage": case.usage, "Host": case.host}


def of_text(text):
    found = go_pem.blocks(text)
    return "".join(f"{block.type.encode().hex()}:{block.content.hex()}:{str(block.has_headers).lower()};" for block in found)


def of_chain(case):
    roots = chains.Pool(certificates.readable_in(case.roots))
    try:
        sent = list(map(certificates.parse, case.sent))
        return f"ok: {len(chains.verify(sent, roots, cases.NOW, _USAGES[case.usage], case.host))}"
    except ValueError as error:
        return str(error)
