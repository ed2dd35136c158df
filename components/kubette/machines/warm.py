"""The warm parent's memory: modules imported once, shared by every process forked from it.

Importing asyncio, aiohttp, grpc and cryptography costs half a second and 60 MB in every process. `kubette up` imports
them, and all of our programs, before it forks the supervisor, and that the machines; `gc.freeze` keeps the collector
from touching (and so copying) those pages.
"""

import gc
import importlib
import importlib.util
import os
import subprocess
import sys
from pathlib import Path

import kubette
from kubette.component_base import logs, programs

log = logs.logger(__name__)

LIBRARIES = (
    "asyncio",
    "concurrent.futures",
    "encodings.idna",
    "multiprocessing.connection",
    "ssl",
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
    "pyroute2",
    "jwt",
    "cryptography.x509",
    "cryptography.hazmat.primitives.serialization",
    "cryptography.hazmat.primitives.asymmetric.rsa",
    "cryptography.hazmat.primitives.asymmetric.ec",
)
# What our programs import only when they have work, so that their --help is quick. Each machine would do it anew, into
# pages of its own.
AT_WORK = (
    "kubette.etcd.app",
    "kubette.kube_apiserver.app",
    "kubette.kubeadm.cli.init_join",
    "kubette.kubelet.app",
    "kubette.machines.gateway.local_path.provisioner",
    "kubette.machines.gateway.resource_metrics.server",
    "kubette.runtime.app",
)

# Never imported here: its bytecode is there when the package was compiled as a whole.
_LATE_MODULE = "runtime/stand_ins/wget.py"


def compile_sources() -> None:
    """pip compiles what it installs, uv leaves it to the first import.

    Machines see the source read-only, so that each process there would compile anew what is not compiled now.
    """
    package = Path(kubette.__file__).parent
    if (
        sys.dont_write_bytecode
        or Path(importlib.util.cache_from_source(str(package / _LATE_MODULE))).exists()
        or not os.access(package, os.W_OK)
    ):
        return
    done = subprocess.run(
        [sys.executable, "-m", "compileall", "-q", "-j0", str(package)], capture_output=True, text=True, check=False
    )
    if done.returncode:
        log.warning("Compiling failed", output=done.stdout or done.stderr)


def load() -> None:
    """Import everything. A program that cannot be imported is named in the log and starts cold."""
    compile_sources()
    # Collecting would leave holes between the objects, which every child fills with its own, and so copies the page.
    gc.disable()
    modules = [*LIBRARIES, *AT_WORK, *sorted({value.partition(":")[0] for value in programs.PROGRAMS.values()})]
    for module in modules:
        try:
            importlib.import_module(module)
        except Exception as error:
            log.warning("Warm import failed", module=module, err=error)
    gc.freeze()
    gc.enable()
