"""The lines of kubette's own source that carry out a step of a request.

They are found by name, in the files that are installed.
"""

import ast
from pathlib import Path

from kubette.stdx import package

LINES_MAX = 40
_CONTROLLERS = ("deployment", "replicaset", "statefulset", "daemonset", "job", "cronjob", "endpointslice")
# What the page may ask for: file and function.
TABLE = {
    "request": ("kube_apiserver/server.py", "handle"),
    "authentication": ("kube_apiserver/filters/authentication.py", "authenticate"),
    "authorization": ("kube_apiserver/server.py", "_authorized"),
    "admission": ("kube_apiserver/admission/interfaces.py", "admit"),
    "answer": ("kube_apiserver/filters/answer.py", "response"),
    "proposal": ("etcd/member/raft_loop.py", "_propose_batch"),
    "fsync": ("etcd/member/raft_loop.py", "_timed_sync"),
    "quorum": ("etcd/member/raft_loop.py", "_carry_out"),
    "watch": ("kube_apiserver/storage/cacher.py", "apply"),
    "controller": ("client/controller.py", "run"),
    **{name: (f"kube_controller_manager/{name}/controller.py", "reconcile") for name in _CONTROLLERS},
    "scheduler": ("kube_scheduler/scheduler.py", "_schedule_one"),
    "kubelet": ("kubelet/containers/pod_runner.py", "_start"),
    "status": ("kubelet/status/status_manager.py", "_sync"),
    "sandbox": ("runtime/pods/sandboxes.py", "run"),
    "container": ("runtime/pods/containers.py", "start"),
    "proxy": ("kube_proxy/proxier.py", "_sync"),
}


def find(name: str) -> dict[str, object]:
    """Return the place and the lines of a step's function. Raises KeyError for what is not in the table."""
    file, function = TABLE[name]
    text = (Path(package.DIRECTORY) / file).read_text(encoding="utf-8")
    found = [
        node
        for node in ast.walk(ast.parse(text))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name == function
    ]
    # Prefer the implementation to a Protocol's stub.
    node = max(found, key=lambda each: (each.end_lineno or 0) - each.lineno)
    return {
        "file": f"kubette/{file}",
        "line": node.lineno,
        "lines": text.splitlines()[node.lineno - 1 : node.end_lineno][:LINES_MAX],
    }
