"""The warm parent's memory: modules imported once, shared by every process forked from it.

Importing asyncio, aiohttp, grpc and cryptography costs half a second and 60 MB in every process. `kubette up` imports
them and all of our programs before it forks the supervisor, which forks the machines. `kernel/shared_heap.py` keeps the
children from copying more of those pages than they must.
"""

import contextlib
import functools
import gc
import importlib
import importlib.util
import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.installation import programs
from kubette.kernel import shared_heap
from kubette.machines.errors import OwnershipError
from kubette.machines.host import user_cache
from kubette.machines.supervision import fresh_randomness
from kubette.stdx import dataclass_cache, package

log = logs.logger(__name__)

LIBRARIES = (
    "asyncio",
    "concurrent.futures",
    "encodings.ascii",
    "encodings.idna",
    "ssl",
    "tomllib",
    "uvloop",
    "aiohttp",
    "aiohttp.web",
    "grpc",
    "grpc.aio",
    "google.protobuf.message",
    "google.protobuf.json_format",
    "orjson",
    "yaml",
    "psutil",
    "setproctitle",
    "jwt",
    "cryptography.x509",
    "cryptography.hazmat.backends.openssl.backend",
    "cryptography.hazmat.primitives.serialization",
    "cryptography.hazmat.primitives.asymmetric.rsa",
    "cryptography.hazmat.primitives.asymmetric.ec",
)
# Our programs import these lazily, to keep their --help quick. Each machine would otherwise import them again, into its
# own pages.
AT_WORK = (
    "kubette.component_base.crypto.tls_engine",
    "kubette.etcd.app",
    "kubette.etcdctl.commands",
    "kubette.kube_apiserver.app",
    "kubette.kubeadm.cli.init_join",
    "kubette.kubeadm.phases.init",
    "kubette.kubeadm.phases.join",
    "kubette.kubelet.app",
    "kubette.kubelet.serving.server",
    "kubette.machines.gateway.api_session",
    "kubette.machines.gateway.local_path.provisioner",
    "kubette.machines.gateway.resource_metrics.server",
    "kubette.machines.gateway.service_balancers.controller",
    "kubette.runtime.app",
)

# This module is never imported here, so it has bytecode only if the whole package was compiled.
_LATE_MODULE = "runtime/stand_ins/wget.py"


def compile_sources() -> None:
    """Compile the package to bytecode. pip does that at installation, but uv leaves it to the first import.

    Machines see the source read-only, so every process there would recompile whatever is not compiled now.
    """
    source = Path(package.DIRECTORY)
    if (
        sys.dont_write_bytecode
        or Path(importlib.util.cache_from_source(str(source / _LATE_MODULE))).exists()
        or not os.access(source, os.W_OK)
    ):
        return
    done = subprocess.run(
        [sys.executable, "-m", "compileall", "-q", "-j0", str(source)], capture_output=True, text=True, check=False
    )
    if done.returncode:
        log.warning("Compiling failed", output=done.stdout or done.stderr)


def import_http() -> None:
    """Import aiohttp in the quick way. This must come before the first import of an API client."""
    with _without_ca_bundle():
        _import("aiohttp")


def load_early(module: str) -> None:
    """Import the module that a boot begins with, in the quick way of `load`. The rest follows after its checks."""
    if module not in sys.modules:
        load_alone("early", [module], has_http=True)


def load_alone(name: str, modules: Sequence[str], *, has_http: bool) -> None:
    """Import only these modules in the quick way. `name` is that of their cache of dataclasses."""
    gc.disable()
    try:
        with _cached_dataclasses(name):
            if has_http:
                import_http()
            for module in modules:
                importlib.import_module(module)
    finally:
        gc.freeze()  # Otherwise the next collection would examine all that was imported.
        gc.enable()


@functools.cache
def load() -> None:
    """Import everything, once. A program that cannot be imported is named in the log and starts cold."""
    compile_sources()
    # Collecting would leave holes between the objects, which every child fills with its own, and so copies the page.
    gc.disable()
    import_http()
    entry_modules = sorted({target.partition(":")[0] for target in programs.PROGRAMS.values()})
    with _cached_dataclasses("all"):
        for module in (*LIBRARIES, *AT_WORK, *entry_modules):
            _import(module)
    fresh_randomness.after_every_fork()
    shared_heap.seal()
    gc.enable()


def _import(module: str) -> None:
    try:
        importlib.import_module(module)
    except Exception as error:
        log.warning("Warm import failed", module=module, err=error)


@contextlib.contextmanager
def _cached_dataclasses(block: str) -> Iterator[None]:
    """Use the user's cache of dataclasses, unless it is missing or somebody else could have written its code.

    A cache drops what its block does not use, so each block has its own file. All installations share the files.
    """
    with contextlib.ExitStack() as stack:
        with contextlib.suppress(OSError, OwnershipError):
            if directory := user_cache.directory("dataclasses"):
                user_cache.make(directory)
                fd = stack.enter_context(user_cache.opened(directory))
                file = Path(f"/proc/self/fd/{fd}/{block}.{sys.implementation.cache_tag}")
                stack.enter_context(dataclass_cache.in_use(file))
        yield


@contextlib.contextmanager
def _without_ca_bundle() -> Iterator[None]:
    """Skip the host's CA bundle, which aiohttp parses twice at import, for two default TLS contexts.

    That takes longer than the rest of its import. Our programs always pass a context of their own.
    """
    previous = os.environ.get("SSL_CERT_FILE")
    os.environ["SSL_CERT_FILE"] = os.devnull
    try:
        yield
    finally:
        if previous is None:
            del os.environ["SSL_CERT_FILE"]
        else:
            os.environ["SSL_CERT_FILE"] = previous
