"""The Secrets and service account tokens that are passed to a driver."""

import base64
import json
from typing import Literal

from kubette.client import resources
from kubette.client.rest import FAILURES, Client
from kubette.kubelet.csi.volume import Volume
from kubette.kubelet.plugins.handler import PluginError
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.volumes.tokens import TokenManager

_SecretField = Literal["nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef"]

TOKENS_KEY = "csi.storage.k8s.io/serviceAccount.tokens"


class Credentials:
    def __init__(self, client: Client, tokens: TokenManager) -> None:
        self._client = client
        self._tokens = tokens

    async def secret(self, volume: Volume, field: _SecretField) -> dict[str, str]:
        """Return the data of the Secret that a field such as `nodeStageSecretRef` names. Raises PluginError."""
        reference = volume.source.get(field)
        if not reference:
            return {}
        # The Secret of an inline volume is always in the pod's namespace.
        namespace = reference["namespace"] if volume.held else pod_spec.namespace(volume.pod)
        failure = f"fetching {field[0].upper()}{field[1:]} {namespace}/{reference['name']} failed"
        try:
            secret = await self._client.get(resources.SECRETS, namespace, reference["name"])
            return {key: base64.b64decode(value or "").decode() for key, value in (secret.get("data") or {}).items()}
        except FAILURES as error:
            raise PluginError(f"{failure}: {error}") from error
        except UnicodeDecodeError as error:
            raise PluginError(f"{failure}: CSI passes secrets as text, and a value is not valid UTF-8") from error

    async def tokens(self, volume: Volume) -> dict[str, str]:
        """Return the entry with the tokens that the driver's `tokenRequests` ask for, if any. Raises VolumeError."""
        by_audience = {}
        for request in volume.driver_spec.get("tokenRequests") or ():
            by_audience[request.get("audience") or ""] = await self._tokens.status(volume.pod, request)
        if not by_audience:
            return {}
        return {TOKENS_KEY: json.dumps(by_audience, sort_keys=True, separators=(",", ":"))}
