"""Reads the API server's credentials for webhooks from a kubeconfig file, whose users are named after the servers."""

import base64
from pathlib import Path
from typing import Any, NamedTuple

from kubette.client import kubeconfig
from kubette.client.kubeconfig import ClientConfig, KubeconfigError
from kubette.component_base.configuration.config_shape import ShapeError
from kubette.kube_apiserver.extensions.services import Address


class Identity(NamedTuple):
    """The credentials for a webhook. The server in `config` is filled in later."""

    config: ClientConfig
    headers: dict[str, str]


ANONYMOUS = Identity(ClientConfig(""), {})


class Credentials:
    def __init__(self, path: str = "") -> None:
        """Load the kubeconfig file. Without a file, no credentials are sent. Raises ShapeError."""
        try:
            document = kubeconfig.read_document(path) if path else {}
            self._users = {
                one.get("name"): _identity(one.get("user") or {}, Path(path).parent)
                for one in document.get("users") or ()
            }
            contexts = {one.get("name"): one.get("context") or {} for one in document.get("contexts") or ()}
            self._current = self._users.get(contexts.get(document.get("current-context"), {}).get("user"), ANONYMOUS)
        except KubeconfigError as error:
            raise ShapeError(str(error)) from error
        except (AttributeError, TypeError) as error:
            raise ShapeError(
                f'error loading config file "{path}": users and contexts must be lists of named mappings'
            ) from error

    def towards(self, server: Address) -> Identity:
        """Return the user whose name fits best: `a.b.svc:443`, `*.b.svc:443`, `*.svc:443`, the same without the default
        port, `*`.
        """
        for name in (str(server), *((server.host,) if server.port == 443 else ())):
            steps = name.split(".")
            for candidate in (name, *(".".join(["*", *steps[at:]]) for at in range(1, len(steps)))):
                if candidate in self._users:
                    return self._users[candidate]
        return self._users.get("*", self._current)


def _identity(user: dict[str, Any], folder: Path) -> Identity:
    alone = {
        "contexts": [{"name": "webhook", "context": {"user": "webhook"}}],
        "users": [{"name": "webhook", "user": {**user, "username": ""}}],
    }
    config = kubeconfig.from_document(alone, "webhook", "https://", folder)
    if not user.get("username"):
        return Identity(config, {})
    return Identity(
        config,
        {
            "Authorization": "Basic "
            + base64.b64encode(f"{user['username']}:{user.get('password', '')}".encode()).decode()
        },
    )
