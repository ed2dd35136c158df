"""Builds the hollow nodes and runs them."""

import contextlib
import socket
from typing import Any

from kubette.api import hollow_nodes
from kubette.api.copies import record
from kubette.client import kubeconfig, resources
from kubette.client.controller import Controller
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.component_base import version
from kubette.component_base.cli import flags, option
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.installation import copy_marker
from kubette.component_base.run import StartupError
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.hollow import server
from kubette.kubelet.hollow.adopted import app as adopted
from kubette.kubelet.hollow.adopted.behaviour import Pace
from kubette.kubelet.hollow.nodes import Nodes
from kubette.kubelet.hollow.pods import Pods
from kubette.kubelet.hollow.slices import Slices
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


class Options(flags.Options):
    """The command line of hollow-nodes."""

    kubeconfig: str = option.string(
        help="The kubeconfig that says where the API server is and which credentials to show it."
    )
    nodes: int = option.unsigned(1, "How many nodes to simulate.")
    config: str = option.string(help="A file of pools and stages.")
    node_ip: str = option.ip("127.0.0.1", "The address that all the nodes report, and on which their logs are served.")
    port: int = option.unsigned(0, "The port for logs; 0 serves none.")
    tls_cert_file: str = option.string(help="The PEM certificate that --port shows to clients.")
    tls_private_key_file: str = option.string(help="The PEM key that belongs to --tls-cert-file.")
    client_ca_file: str = option.string(help="The CAs whose client certificates are accepted on --port.")
    v: int = option.verbosity()


async def serve(options: Options) -> None:
    if options.nodes > hollow_nodes.NODES_MAX:
        raise StartupError(f"--nodes must be at most {hollow_nodes.NODES_MAX}, not {options.nodes}")
    if options.port and not (options.tls_cert_file and options.tls_private_key_file):
        raise StartupError("--port needs --tls-cert-file and --tls-private-key-file")
    try:
        plan = hollow_nodes.plan(
            config_file.read_document(options.config, strict=True) if options.config else None, options.nodes
        )
        connection = kubeconfig.load(options.kubeconfig)
    except (config_file.ConfigFileError, ShapeError, kubeconfig.KubeconfigError) as error:
        raise StartupError(str(error)) from None
    has_slices = FeatureGates(version.git_version())["DynamicResourceAllocation"]
    if not has_slices and any(node.devices for node in plan.nodes):
        raise StartupError("pools with devices need Kubernetes 1.34 or later")
    common = Config(
        hostname=socket.gethostname(),
        node_name="",
        node_ips=(options.node_ip,),
        port=options.port,
        tls_cert_file=options.tls_cert_file,
        tls_key_file=options.tls_private_key_file,
        client_ca_file=options.client_ca_file,
        features=FeatureGates(version.git_version()),
    )
    client = Client(connection, f"hollow-nodes/{version.git_version()}", "kubelet", resumes_watches=False)
    async with client, Scope() as scope:
        if copy_marker.is_set():
            await adopted.run(client, copy_marker.read(record.PATH), common, SYSTEM_CLOCK, Pace())
            return
        node_informer = Informer(client, resources.NODES, label_selector=hollow_nodes.LABEL)
        pod_informer = Informer(client, resources.PODS, field_selector="spec.nodeName!=")
        nodes = Nodes(client, node_informer, plan, common, SYSTEM_CLOCK)
        pods = Pods(client, pod_informer, nodes, plan, common, SYSTEM_CLOCK)
        parts: list[Informer[Any] | Controller] = [node_informer, pod_informer, *nodes.controllers, pods.controller]
        if has_slices:
            slices = Slices(client, node_informer, plan)
            parts += [slices.informer, slices.controller]
        async with server.serving(common, client, pods) if options.port else contextlib.nullcontext():
            for part in parts:
                scope.start(part.run())
            await scope.wait()
