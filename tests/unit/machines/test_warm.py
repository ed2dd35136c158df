"""What the processes of a cluster inherit from the warm parent."""

import json
import os
import platform
import subprocess
import sys

import pytest

# The child allocates 2,000 small blocks, as a TLS handshake does, and reports on how many pages they lie.
PARENT = """
import ctypes, json, os
from kubette.machines import warm

libc = ctypes.CDLL(None)
libc.malloc.restype = ctypes.c_size_t
warm.load()
if os.fork() == 0:
    from aiohttp import connector

    pages = {libc.malloc(24) // 4096 for _ in range(2000)}
    print(json.dumps({
        "pages": len(pages),
        "bundle": os.environ["SSL_CERT_FILE"],
        "parsed_cas": connector._SSL_CONTEXT_VERIFIED.cert_store_stats()["x509"],
    }), flush=True)
    os._exit(0)
os.wait()
"""


@pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="only glibc's heap is prepared")
def test_a_child_allocates_on_few_pages_and_keeps_the_users_ca_bundle() -> None:
    bundle = "/etc/ssl/certs/ca-certificates.crt"
    environment = {**os.environ, "SSL_CERT_FILE": bundle}
    done = subprocess.run([sys.executable, "-c", PARENT], env=environment, capture_output=True, text=True, check=True)
    assert "Warm import failed" not in done.stderr
    child = json.loads(done.stdout)
    assert child["pages"] < 80
    assert child["bundle"] == bundle
    assert child["parsed_cas"] == 0
