"""Checks that the user's kubectl leads to this cluster. No request goes to any other server."""

import asyncio
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from kubette.client import kubeconfig, resources, rest
from kubette.cluster.access import kubeconfig_file, kubeconfig_owner
from kubette.stdx import ip_family
from kubette.tools.doctor.facts import Facts
from kubette.tools.doctor.probes import lists


def complaint(environ: dict[str, str], api_port: int, facts: Facts) -> str:
    """Return why kubectl cannot use the cluster in this environment, or an empty string."""
    paths = kubeconfig_file.all_paths(environ)
    listed = ", ".join(map(str, paths))
    try:
        documents = {path: kubeconfig.read_document(str(path)) for path in paths if path.exists()}
    except (kubeconfig.KubeconfigError, OSError) as error:
        return str(error)
    merged = _merged(documents)
    name = merged["current-context"]
    if not name:
        return f"it asks localhost:8080, because {listed} {'names no current context' if documents else 'is missing'}"
    context = kubeconfig_owner.entry(merged, "context", name)
    if not context:
        return f"its current context {name} is not defined in {listed}"
    server = str(kubeconfig_owner.entry(merged, "cluster", context.get("cluster")).get("server") or "").rstrip("/")
    if server not in (f"https://{ip_family.host_port(host, api_port)}" for host in ("127.0.0.1", "localhost")):
        return f"its current context {name} leads to {server or 'no server'}, but this cluster is at port {api_port}"
    if (namespace := context.get("namespace")) and not facts.find(resources.NAMESPACES, str(namespace)):
        return f"its current context {name} has the namespace {namespace}, which does not exist"
    if kubeconfig_owner.entry(merged, "user", context.get("user")).keys() & {"exec", "auth-provider"}:
        return ""  # A plugin may open a browser, so the doctor does not run it.
    home = next(path for path, each in documents.items() if kubeconfig_owner.entry(each, "context", name))
    refusal = asyncio.run(_refusal(merged, home.absolute().parent))
    return refusal and f"a request with its current context {name} fails: {refusal}"


def _merged(documents: Mapping[Path, dict[str, Any]]) -> dict[str, Any]:
    """Merge files as kubectl does. The first one that has a name wins."""
    chosen = (each.get("current-context") for each in documents.values())
    merged: dict[str, Any] = {"current-context": next(filter(None, chosen), "")}
    for section in kubeconfig_file.SECTIONS:
        merged[section] = [entry for each in documents.values() for entry in each.get(section) or ()]
    return merged


async def _refusal(document: dict[str, Any], base: Path) -> str:
    try:
        config = kubeconfig.from_document(document, base=base, checks_files=True)
        async with rest.Client(config, user_agent="kubette") as api, asyncio.timeout(lists.TIMEOUT_S):
            await api.request_bytes("GET", "/api")
    except TimeoutError:
        return ""  # That is not the kubeconfig's fault.
    except (*rest.FAILURES, kubeconfig.KubeconfigError, OSError, ValueError) as error:
        return str(error)
    return ""
