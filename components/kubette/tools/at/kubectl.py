"""Runs the real kubectl against the API as it was at an earlier revision."""

import asyncio
import json
import os
import signal
import tempfile
from pathlib import Path

from kubette.client import kubeconfig, rest
from kubette.cluster.access import admin_kubeconfig, kubeconfig_file
from kubette.cluster.errors import CommandError
from kubette.machines import layout
from kubette.machines.host import official_kubectl
from kubette.stdx.mappings import get_in
from kubette.tools.at import server
from kubette.tools.at.past import Past


async def run(cluster_dir: layout.Layout, revision: int, words: list[str]) -> int:
    """Run kubectl with these arguments, and return its exit code."""
    cluster = cluster_dir.load()
    try:
        config = kubeconfig.from_file(str(admin_kubeconfig.of_cluster(cluster_dir, cluster)))
    except kubeconfig.KubeconfigError as error:
        raise CommandError(f'cannot reach cluster "{cluster.name}": {error}') from None
    async with rest.Client(config, user_agent="kubette") as api:
        try:
            past = await Past.at(api, revision)
        except rest.FAILURES as error:
            raise CommandError(f"cannot read revision {revision}: {error}") from None
        with tempfile.TemporaryDirectory(prefix="kubette-at-") as folder:
            async with server.serving(past, Path(folder)) as document:
                document["contexts"][0]["context"]["namespace"] = _namespace(cluster.context)
                Path(folder, "kubeconfig").write_text(json.dumps(document))
                return await _kubectl(
                    words, {**os.environ, "KUBECONFIG": f"{folder}/kubeconfig", "KUBECACHEDIR": f"{folder}/cache"}
                )


def _namespace(context: str) -> str:
    """Return the namespace that the user's kubectl uses in this context."""
    entries = kubeconfig_file.read(kubeconfig_file.default_path(dict(os.environ))).get("contexts") or []
    return (
        next((get_in(entry, "context", "namespace") for entry in entries if entry.get("name") == context), None)
        or "default"
    )


async def _kubectl(words: list[str], environment: dict[str, str]) -> int:
    program = official_kubectl.checked()
    try:
        process = await asyncio.create_subprocess_exec(program, *words, env=environment)
    except OSError as error:
        raise CommandError(f"cannot run {program}: {error.strerror}") from None
    for which in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        asyncio.get_running_loop().add_signal_handler(which, process.send_signal, which)
    code = await process.wait()
    return code if code >= 0 else 128 - code
