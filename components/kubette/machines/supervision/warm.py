"""The warm parent's memory: modules imported once, shared by every process forked from it.

Importing asyncio, aiohttp, grpc and cryptography costs half a second and 60 MB in every process. `kubette up` imports
them and all of our programs before it forks the supervisor, which forks the machines. `kernel/shared_heap.py` keeps the
children from copying more of those pages than they must.
"""

import functools
import gc
import importlib
import importlib.util
import os
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

from kubette.component_base import logs
from kubette.component_base.installation import programs
from kubette.kernel import shared_heap
from kubette.machines.host import quick_imports
from kubette.machines.supervision import fresh_randomness
from kubette.stdx import go_durations, package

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


def load_early(module: str) -> None:
    """Import the module that a boot begins with, in the quick way of `load`. The rest follows after its checks."""
    if module not in sys.modules:
        load_alone("early", [module], has_http=True)


def load_alone(name: str, modules: Sequence[str], *, has_http: bool) -> None:
    """Import only these modules in the quick way. `name` is that of their cache of dataclasses."""
    gc.disable()
    try:
        with quick_imports.cached_dataclasses(name, may_create=True):
            if has_http:
                quick_imports.import_http()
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
    quick_imports.import_http()
    entry_modules = sorted({target.partition(":")[0] for target in programs.PROGRAMS.values()})
    with quick_imports.cached_dataclasses("all", may_create=True):
        for module in (*LIBRARIES, *AT_WORK, *entry_modules):
            _import(module)
    _fill_caches()
    fresh_randomness.after_every_fork()
    shared_heap.seal()
    gc.enable()


def _fill_caches() -> None:
    """Fill the caches that nearly every program needs. Each program would write to hundreds of pages to do that."""
    from kubette.component_base.crypto import tls_engine

    # The first check of a type visits every class that is derived from the base.
    for kind in (str, bytes, int, float, bool, type(None), list, tuple, dict, set):
        for base in (Iterable, Mapping, Sequence):
            issubclass(kind, base)
    tls_engine.load_algorithms()
    go_durations.parse("1s")  # This compiles its patterns.


def _import(module: str) -> None:
    try:
        importlib.import_module(module)
    except Exception as error:
        log.warning("Warm import failed", module=module, err=error)
