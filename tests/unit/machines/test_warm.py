"""What the processes of a cluster inherit from the warm parent."""

import dataclasses
import json
import os
import platform
import stat
import subprocess
import sys
from pathlib import Path

import pytest

from harness.session import judges
from kubette.machines.host import quick_imports
from kubette.machines.isolation import namespaces
from kubette.stdx import dataclass_cache

UNCACHED = -1

# The child allocates 2,000 small blocks, as a TLS handshake does, and reports on how many pages they lie.
PARENT = """
import ctypes, json, os
from kubette.machines.supervision import warm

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

# Each child does one thing for the first time, and reports how many pages it has written to.
FIRST_USES = """
import collections.abc, os, resource, sys
from kubette.component_base.crypto import tls
from kubette.machines.supervision import warm
from kubette.stdx import go_durations

def faults():
    return resource.getrusage(resource.RUSAGE_SELF).ru_minflt

if sys.argv[1] == "empty":
    warm._fill_caches = lambda: None
warm.load()
for use in (
    lambda: isinstance("text", collections.abc.Mapping),
    lambda: tls.client_context(verify=False).set_ciphers("ECDHE"),
    lambda: go_durations.parse("1m30s"),
):
    if os.fork() == 0:
        before = faults()
        use()
        print(faults() - before, flush=True)
        os._exit(0)
    os.wait()
"""

# The parent is PID 1, as `kubette up` may be in a container. Each of its two grandchildren is PID 1 too.
SAME_PID = """
import os, ssl
from cryptography.hazmat.primitives.asymmetric import ec
from kubette.kernel import syscalls
from kubette.machines.isolation import namespaces
from kubette.machines.supervision import warm

def as_pid_1(work):
    if os.fork() == 0:
        namespaces.unshare(syscalls.CLONE_NEWPID)
        os.wait() if os.fork() else work()
        os._exit(0)
    os.wait()

def draw():
    key = ec.generate_private_key(ec.SECP256R1())
    print(ssl.RAND_bytes(16).hex(), key.private_numbers().private_value, flush=True)

def parent():
    warm.load()
    draw()
    as_pid_1(draw)
    as_pid_1(draw)

if os.geteuid():
    namespaces.enter_user_namespace()
as_pid_1(parent)
"""

# A boot's first imports, and then all others.
BOOT = """
import gc, sys
from kubette.machines.supervision import warm

def collections():
    return sum(generation["collections"] for generation in gc.get_stats())

gc.collect()
before = collections()
warm.load_early("kubette.cluster.boots")
print(collections() - before, gc.isenabled())
"""


@pytest.mark.slow
@pytest.mark.more
def test_a_boot_imports_without_collecting_garbage() -> None:
    done = subprocess.run([sys.executable, "-c", BOOT], capture_output=True, text=True, check=True)
    assert done.stdout.split() == ["0", "True"]


@pytest.mark.more
def test_children_with_the_same_process_id_generate_different_keys() -> None:
    if refusal := namespaces.probe():
        judges.skip_outside_ci(refusal)
    done = subprocess.run([sys.executable, "-c", SAME_PID], capture_output=True, text=True, check=True)
    assert len(set(done.stdout.split())) == 6, done.stdout + done.stderr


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


@pytest.mark.slow
@pytest.mark.more
def test_a_child_writes_to_fewer_pages_because_its_parent_has_filled_the_caches() -> None:
    def pages(caches: str) -> list[int]:
        return list(map(int, subprocess.check_output([sys.executable, "-c", FIRST_USES, caches]).split()))

    shares = [filled / empty for filled, empty in zip(pages("filled"), pages("empty"), strict=True)]
    assert len(shares) == 3
    assert max(shares) < 0.9, shares


@pytest.fixture
def cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    return tmp_path / "kubette/dataclasses"


def compilations() -> int:
    """Define a dataclass as a boot does, and return how many texts were missing in the cache, or UNCACHED."""
    with pytest.MonkeyPatch.context() as patch, quick_imports.cached_dataclasses("all", may_create=True):
        texts = []

        def counted(text: str, *arguments: str, **options: bool) -> object:
            texts.append(text)
            return compile(text, *arguments, **options)

        patch.setattr(dataclass_cache, "compile", counted, raising=False)
        assert dataclasses.make_dataclass("Address", ["host"])("web").host == "web"
        return len(texts) if "exec" in vars(dataclasses) else UNCACHED


def test_dataclasses_are_cached_in_a_private_directory_of_the_user(cache: Path) -> None:
    assert compilations() > 0
    assert compilations() == 0
    assert stat.S_IMODE(cache.stat().st_mode) == 0o700


@pytest.mark.slow
def test_a_command_uses_the_cache_of_an_earlier_boot_and_creates_none(cache: Path, tmp_path: Path) -> None:
    def listed() -> str:
        environment = {**os.environ, "KUBETTE_HOME": str(tmp_path / "home")}
        command = [sys.executable, "-m", "kubette.cli", "list"]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=True).stdout

    without = listed()
    assert not cache.parent.exists()
    compilations()
    assert listed() == without
    assert list(cache.glob("command-list.*"))


def test_code_that_another_user_could_have_written_is_not_executed(
    cache: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    compilations()
    cache.chmod(0o770)
    assert compilations() == UNCACHED
    cache.chmod(0o700)
    monkeypatch.setattr(os, "geteuid", lambda: 4711)
    assert compilations() == UNCACHED


def test_a_directory_of_the_user_in_the_place_of_the_cache_is_left_alone(cache: Path) -> None:
    cache.mkdir(mode=0o700, parents=True)
    (cache / "notes").touch()
    assert compilations() == UNCACHED
    assert os.listdir(cache) == ["notes"]
