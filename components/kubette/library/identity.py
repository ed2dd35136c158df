"""Who a program from `spawn` is: to the API server, and to the faults that target it."""

import json
import os
from collections.abc import Callable
from pathlib import Path

from kubette.cluster.access import admin_kubeconfig, kubeconfig_file
from kubette.cluster.errors import ClusterError
from kubette.machines import layout
from kubette.stdx import files
from kubette.tools.chaos import daemon_client, names, programs, targets

TOKEN_LIFETIME = "8760h"


class Identity:
    """The requests of a program that `is_proxied` pass the chaos daemon. Without a name, it gets a free number."""

    def __init__(
        self, cluster_dir: layout.Layout, name: str, service_account: str, kubectl: Callable[..., str]
    ) -> None:
        self._cluster_dir = cluster_dir
        self._kubectl = kubectl
        self.is_proxied = bool(name or service_account)
        taken = targets.Site(cluster_dir).program_entries()
        free = next(number for number in range(1, len(taken) + 2) if f"{names.PROGRAM}{number}" not in taken)
        try:
            self.target = names.client(f"{names.PROGRAM}{name or free}")
            self._account = service_account and names.client(names.SERVICE_ACCOUNT + service_account)
        except ValueError:
            raise ClusterError(
                f"invalid name {name!r} or service account {service_account!r}: a name has letters, digits, dots and "
                "dashes, and a service account is NAME or NAMESPACE/NAME"
            ) from None
        if self.target in taken:
            raise ClusterError(f'a program with the name "{name}" already runs')

    def variables(self) -> dict[str, str]:
        """Write the program's own kubeconfig if it needs one, and return the variable that selects it."""
        if not self.is_proxied:
            return {}
        namespace = token = ""
        if self._account:
            _, namespace, account = self._account.split("/")
            token = self._kubectl(
                "create", "token", account, f"--namespace={namespace}", f"--duration={TOKEN_LIFETIME}"
            )
        path = programs.file_of(self._cluster_dir, self.target, "kubeconfig")
        write_kubeconfig(self._cluster_dir, self.target, path, namespace, token.strip())
        return {"KUBECONFIG": str(path)}

    def register(self, pid: int) -> None:
        owner = os.getpid()
        processes = (pid, targets.started_at(pid), owner, targets.started_at(owner))
        programs.register(self._cluster_dir, self.target, programs.Entry(*processes, self.is_proxied, self._account))

    def unregister(self, pid: int) -> None:
        entry = programs.registered(self._cluster_dir).get(self.target)
        if entry and entry.pid == pid:  # Another program may have taken the name since this one ended.
            programs.unregister(self._cluster_dir, self.target)

    def maybe_take_restart(self) -> bool:
        return programs.maybe_take_restart(self._cluster_dir, self.target)


def write_kubeconfig(cluster_dir: layout.Layout, client: str, path: Path, namespace: str = "", token: str = "") -> None:
    """Write a kubeconfig for the client's port of the proxy, with a token or else the administrator's certificate."""
    port = daemon_client.call(cluster_dir, "Listen", client=client)
    config = kubeconfig_file.read(admin_kubeconfig.of_cluster(cluster_dir, cluster_dir.load()))
    context = next(each["context"] for each in config["contexts"] if each["name"] == config["current-context"])
    for each in config["clusters"]:
        if each["name"] == context["cluster"]:
            each["cluster"]["server"] = f"https://127.0.0.1:{port}"
    if token:
        config["users"] = [{"name": context["user"], "user": {"token": token}}]
        context["namespace"] = namespace
    files.write_atomic(path, json.dumps(config, indent=2), 0o600)
