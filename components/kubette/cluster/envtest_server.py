"""The `kube-apiserver` of `kubette envtest --garbage-collection`, which also runs a controller manager.

envtest knows only the API server's process. So this process becomes the API server, and its child is the controller
manager, which the kernel kills when the server ends. envtest keeps the key of its client CA in memory, so the child
gets a token instead of a certificate. Both files are in memory too, and nothing is left to remove.
"""

import argparse
import json
import os
import secrets
import signal
import socket
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NoReturn

from kubette.cluster import envtest_programs
from kubette.component_base.installation import programs
from kubette.kernel import descriptors
from kubette.machines.isolation import namespaces
from kubette.stdx import forking, polling

# Admission gives every claim and volume a finalizer. Without their controllers, it would block a namespace for ever.
CONTROLLERS = "garbagecollector,namespace,pvc-protection,pv-protection"
LOOK_S = 0.1
_HELP_FILE = "--help-file="
_USER = "system:kube-controller-manager"
_LOOPBACK_OF = {"0.0.0.0": "127.0.0.1", "::": "::1"}


def main(words: Sequence[str]) -> NoReturn:
    help_file = words[0].removeprefix(_HELP_FILE)
    words = words[1:]
    envtest_programs.give_way_to_explorer("kube-apiserver", words)
    if {"-h", "--help", "--version"}.intersection(words):  # envtest asks which flags there are.
        envtest_programs.main("kube-apiserver", help_file, words)
    parser = argparse.ArgumentParser("kube-apiserver", add_help=False, allow_abbrev=False)
    parser.add_argument("--bind-address", default="0.0.0.0")
    parser.add_argument("--secure-port", type=int, default=6443)
    parser.add_argument("--token-auth-file")
    given, _ = parser.parse_known_args(words)
    try:
        suites_tokens = Path(given.token_auth_file).read_text() if given.token_auth_file else ""
    except (OSError, ValueError) as error:
        sys.exit(f"error: cannot read --token-auth-file: {error}")

    token = secrets.token_hex()
    server = os.getpid()
    if forking.fork() == 0:
        namespaces.die_with_parent(signal.SIGKILL)
        if os.getppid() != server:
            os._exit(0)
        _run_controllers(_LOOPBACK_OF.get(given.bind_address, given.bind_address), given.secure_port, token)
    tokens = _in_memory(f"{token},{_USER},{_USER},system:masters\n{suites_tokens}")
    # The last value of a flag wins.
    envtest_programs.main("kube-apiserver", help_file, [*words, f"--token-auth-file={tokens}"])


def _run_controllers(address: str, port: int, token: str) -> NoReturn:
    for _ in polling.Attempts(pause=LOOK_S):  # The server's end also ends this wait.
        try:
            socket.create_connection((address, port), LOOK_S).close()
            break
        except OSError:
            continue
    host = f"[{address}]" if ":" in address else address
    # envtest does not write down the CA of the server's certificate.
    cluster = {"server": f"https://{host}:{port}", "insecure-skip-tls-verify": True}
    kubeconfig = {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": "envtest", "cluster": cluster}],
        "users": [{"name": "envtest", "user": {"token": token}}],
        "contexts": [{"name": "envtest", "context": {"cluster": "envtest", "user": "envtest"}}],
        "current-context": "envtest",
    }
    flags = [f"--controllers={CONTROLLERS}", "--leader-elect=false", "--secure-port=0"]
    _become("kube-controller-manager", [*flags, f"--kubeconfig={_in_memory(json.dumps(kubeconfig))}"])


def _in_memory(text: str) -> str:
    """Return the path of a file with this text. It is valid in this process, also after an exec."""
    fd = descriptors.memory_file("envtest")
    os.write(fd, text.encode())
    os.set_inheritable(fd, True)
    return f"/proc/self/fd/{fd}"


def _become(program: str, words: Sequence[str]) -> NoReturn:
    module = programs.PROGRAMS[program].partition(":")[0]
    os.execv(sys.executable, [sys.executable, "-P", "-m", module, *words])


if __name__ == "__main__":
    main(sys.argv[1:])
