"""`hollow-nodes`: flags and the run loop, nothing else."""

import contextlib
import os
import sys
from collections.abc import Sequence

from kubette.component_base import run
from kubette.component_base.flags import FlagSet


def main(argv: Sequence[str] | None = None) -> int:
    from kubette.kubelet.hollow import app

    flags = FlagSet("hollow-nodes", "Plays many kubelets whose pods run in name only.")
    flags.string("kubeconfig", help="Path to a kubeconfig file, specifying how to connect to the API server.")
    flags.uint("nodes", 1, "How many nodes.")
    flags.string("config", help="A file of pools and stages.")
    flags.string("node-ip", "127.0.0.1", "The address that all the nodes report, and on which their logs are served.")
    flags.uint("port", 0, "The port for logs; 0 serves none.")
    flags.string("tls-cert-file", help="File containing the x509 certificate of that port.")
    flags.string("tls-private-key-file", help="File containing the x509 private key matching --tls-cert-file.")
    flags.string("client-ca-file", help="A client certificate signed by one of these authorities is an identity.")
    flags.int("v", 0, "number for the log level verbosity", "v")
    run.collect_seldom()
    # Nodes are other computers: an answer that wakes them must not take the core from the API server that is sending it.
    with contextlib.suppress(OSError):
        os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    return run.run(flags, argv, app.serve)


if __name__ == "__main__":
    sys.exit(main())
