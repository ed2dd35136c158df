"""Serves `/debug/vars`. Go's `memstats` is left out, because it describes Go's garbage collector."""

import json

from kubette.component_base.monitoring import process_metrics
from kubette.etcd.serving.http1 import Response
from kubette.kernel import process_title
from kubette.raft.node import Node

PATH = "/debug/vars"


def response(node: Node) -> Response:
    variables = {
        "cmdline": process_title.command_line(),
        "file_descriptor_limit": int(process_metrics.file_limit()),
        "raft.status": node.status(),
    }
    lines = [f'"{name}": {json.dumps(value, separators=(",", ":"))}' for name, value in variables.items()]
    body = "{\n" + ",\n".join(lines) + "\n}\n"
    return Response(body=body.encode(), headers={"Content-Type": "application/json; charset=utf-8"})
