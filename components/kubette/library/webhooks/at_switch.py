"""The jobs of a `worker` that enters the cluster's network."""

import json
import socket
import ssl
from collections.abc import Mapping
from pathlib import Path

from kubette.apimachinery.objects import Object
from kubette.cluster.access import cluster_network
from kubette.cluster.errors import ClusterError
from kubette.cluster.progress import Progress
from kubette.machines import layout
from kubette.stdx import ip_family, unix_sockets

BACKLOG = 1024
TIMEOUT_S = 60.0


def listen(cluster_dir: layout.Layout, address: str, port: int, handover: Path, _: Progress) -> None:
    """Open a listening socket, and send it to the Unix socket `handover`."""
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as caller:
        with unix_sockets.in_directory_of(handover) as name:
            caller.connect(name)
        cluster_network.enter(cluster_dir)
        try:
            listener = socket.create_server((address, port), family=ip_family.of(address).number, backlog=BACKLOG)
        except OSError as error:
            raise ClusterError(f"cannot open a port for webhooks in the cluster's network: {error.strerror}") from None
        with listener:
            socket.send_fds(caller, [b"l"], [listener.fileno()])


def convertible(
    cluster_dir: layout.Layout, certificate: Path, questions: Mapping[str, tuple[str, Object]], _: Progress
) -> list[str]:
    """Post a ConversionReview to a URL for each CRD. Return the names of those that the program converts."""
    from kubette.component_base.crypto import tls
    from kubette.component_base.http import http_client
    from kubette.library.webhooks import configurations

    trust = tls.trusting(str(certificate))
    cluster_network.enter(cluster_dir)
    headers = {"Content-Type": "application/json"}
    found = []
    for name, (url, review) in questions.items():
        body = json.dumps(review).encode()
        try:
            with http_client.send(url, TIMEOUT_S, method="POST", headers=headers, body=body, tls=trust) as response:
                converts = configurations.knows_kind(response.status, response.read())
        except (ssl.SSLCertVerificationError, TimeoutError, ConnectionRefusedError) as error:
            raise ClusterError(f"cannot ask the program whether it converts {name}: {error}") from None
        except http_client.FAILURES:
            converts = True  # Go's server hangs up after a panic, so the empty object has reached the conversion.
        if converts:
            found.append(name)
    return found
