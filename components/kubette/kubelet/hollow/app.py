"""Builds the hollow nodes and runs them."""

import contextlib
import socket
from typing import Any

from kubette.api import hollow_nodes
from kubette.client import kubeconfig, resources
from kubette.client.informer import Informer
from kubette.client.rest import Client
from kubette.component_base import config_file, version
from kubette.component_base.config_shape import ShapeError
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.run import StartupError
from kubette.kubelet.configuration.config import Config
from kubette.kubelet.hollow import server
from kubette.kubelet.hollow.nodes import Nodes
from kubette.kubelet.hollow.pods import Pods
from kubette.stdx.clock import SYSTEM_CLOCK
from kubette.stdx.tasks import Scope


async def serve(options: Any) -> None:
    if options.nodes > hollow_nodes.NODES_MAX:
        raise StartupError(f"--nodes must be at most {hollow_nodes.NODES_MAX}, not {options.nodes}")
    if options.port and not (options.tls_cert_file and options.tls_private_key_file):
        raise StartupError("--port needs --tls-cert-file and --tls-private-key-file")
    try:
        plan = hollow_nodes.plan(config_file.read_document(options.config, strict=True) if options.config else None, options.nodes)
        connection = kubeconfig.load(options.kubeconfig)
    except (config_file.ConfigFileError, ShapeError, kubeconfig.KubeconfigError) as error:
        raise StartupError(str(error)) from None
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
    async with Client(connection, f"hollow-nodes/{version.git_version()}", "kubelet") as client, Scope() as scope:
        node_informer = Informer(client, resources.NODES, label_selector=hollow_nodes.LABEL)
        pod_informer = Informer(client, resources.PODS, field_selector="spec.nodeName!=")
        nodes = Nodes(client, node_informer, plan, common, SYSTEM_CLOCK)
        pods = Pods(client, pod_informer, nodes, plan, common, SYSTEM_CLOCK)
        async with server.serving(common, client, pods) if options.port else contextlib.nullcontext():
            for part in (node_informer, pod_informer, *nodes.controllers, pods.controller):
                scope.start(part.run())
            await scope.wait()
