"""A program whose threads make its first TLS contexts in lockstep, so each of them finds every cache empty.

`python first_contexts.py CA CERT KEY CERT KEY` prints a line for each thread, with its client's verdicts on
the two servers. It is a process of its own, because a callback that was freed makes it crash.
"""

import ssl
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from types import FrameType

from harness.tls.handshakes import shake_hands
from kubette.component_base.crypto import tls, tls_engine

THREADS = 3


def _make_clients(ca_file: str) -> list[ssl.SSLContext]:
    barrier = threading.Barrier(THREADS, timeout=60)

    def wait_for_the_others(frame: FrameType, event: str, _: object) -> None:
        if event == "call" and frame.f_code.co_filename == tls_engine.__file__:
            barrier.wait()

    def make(_: int) -> ssl.SSLContext:
        context = tls.client_context(ca_file)
        context.wrap_bio(ssl.MemoryBIO(), ssl.MemoryBIO(), server_hostname="localhost")  # OpenSSL begins only here.
        return context

    with ThreadPoolExecutor(THREADS, initializer=sys.setprofile, initargs=(wait_for_the_others,)) as threads:
        return list(threads.map(make, range(THREADS)))


def _verdict(client: ssl.SSLContext, server: ssl.SSLContext) -> str:
    try:
        shake_hands(client, server, "localhost")
    except ssl.SSLCertVerificationError:
        return "refused"
    return "accepted"


def main(ca_file: str, *files: str) -> None:
    clients = _make_clients(ca_file)
    servers = tls.server_context(*files[:2]), tls.server_context(*files[2:])
    for client in clients:
        print(*(_verdict(client, server) for server in servers))


if __name__ == "__main__":
    main(*sys.argv[1:])
