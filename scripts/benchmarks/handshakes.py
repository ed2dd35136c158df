"""Measures the CPU time of a TLS handshake between two of our contexts, in which each end verifies the other.

The ends talk through memory, and the figure is the sum of both. The certificates are kubeadm's, with RSA keys of 2048
bits. Each checkout's Python runs this file as a program, so it uses only names that every release has.
"""

import contextlib
import datetime
import json
import ssl
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROUNDS = 7
HANDSHAKES = 100


def measure(quick: bool, other: Path | None = None) -> None:
    from benchmarks import checkouts
    from benchmarks.table import Row

    pythons = [directory / "python" for directory in checkouts.programs(other)]
    measured: list[dict[Row, list[float]]] = [{} for _ in pythons]
    for _ in range(1 if quick else ROUNDS):
        for python, figures in zip(pythons, measured, strict=True):
            command = [str(python), "-P", __file__, str(3 if quick else HANDSHAKES)]
            for case, seconds in json.loads(subprocess.check_output(command)).items():
                figures.setdefault(Row(case, "µs"), []).append(seconds * 1e6)
    checkouts.show(measured)


def _shake(client: ssl.SSLContext, server: ssl.SSLContext) -> None:
    up = ssl.MemoryBIO()
    down = ssl.MemoryBIO()
    ends = client.wrap_bio(down, up, server_hostname="kubernetes"), server.wrap_bio(up, down, server_side=True)
    for end in ends * 2:
        with contextlib.suppress(ssl.SSLWantReadError):
            end.do_handshake()
    assert all(end.getpeercert(True) for end in ends), "each end has accepted the other"


def _cpu_s(directory: Path, count: int) -> dict[str, float]:
    from kubette.component_base.crypto import tls, tls_clients
    from kubette.kubeadm.certificates import pki

    now = datetime.datetime.now(datetime.UTC)
    key = pki.new_key()
    authority = pki.new_authority("kubernetes", pki.new_key(), now)
    pki.write_pair(directory, "ca", authority.certificate, authority.key)
    ca = str(directory / "ca.crt")

    def pair(stem: str) -> tuple[str, str]:
        leaf = pki.Leaf(stem, "ca", stem, client=True, server=True, sans=("kubernetes", "10.96.0.1"))
        (directory / f"{stem}.pem").write_bytes(pki.pem(pki.sign(leaf, key, authority, now)) + pki.key_pem(key))
        return str(directory / f"{stem}.pem"), str(directory / f"{stem}.pem")

    def ends(number: int) -> tuple[ssl.SSLContext, ssl.SSLContext]:
        server = tls.server_context(*pair(f"server-{number}"), ca, kind=tls_clients.Context)
        return tls.client_context(ca, *pair(f"client-{number}")), server

    strangers = [ends(number) for number in range(count)]
    _shake(*ends(count))
    found = {}
    for case, pairs in (("peers that are new", strangers), ("peers that have met", strangers[-1:] * count)):
        began = time.process_time()
        for client, server in pairs:
            _shake(client, server)
        found[case] = (time.process_time() - began) / count
    return found


def main(count: str) -> None:
    with tempfile.TemporaryDirectory() as directory:
        print(json.dumps(_cpu_s(Path(directory), int(count))))


if __name__ == "__main__":
    main(*sys.argv[1:])
