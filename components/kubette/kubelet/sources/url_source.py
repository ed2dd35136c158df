"""Static pods from a web server (`staticPodURL`, `--manifest-url`): one Pod or a PodList, asked for every
`httpCheckFrequency`.

While the server does not respond, or returns something that is not a pod, everything stays as it is.
"""

import asyncio
from collections.abc import Callable, Mapping, Sequence

import aiohttp

from kubette.apimachinery import timestamps
from kubette.apimachinery.k8s import Pod
from kubette.component_base import logs, version
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError
from kubette.component_base.crypto import tls
from kubette.component_base.http import http_client
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.sources import static_pods
from kubette.kubelet.sources.pod_sources import Told
from kubette.stdx import saved_text
from kubette.stdx.clock import Clock

log = logs.logger(__name__)

ANSWER_S = 10.0
BODY_BYTES_MAX = 10 << 20  # as upstream's maxConfigLength


class UrlSource:
    """Polls a URL for static pods. `put` and `remove` are called with static pods."""

    def __init__(
        self,
        url: str,
        headers: Mapping[str, Sequence[str]],
        node_name: str,
        clock: Clock,
        period_s: float,
        put: Callable[[Pod], None],
        remove: Callable[[Pod], None],
        may_reference: bool = False,
        salt: str = "",
    ) -> None:
        self._may_reference = may_reference
        self._salt = salt
        self._url = url
        self._node_name = node_name
        self._clock = clock
        self._period_s = period_s
        self._headers = [(name, value) for name, values in headers.items() for value in values]
        self._told = Told(put, remove)
        self._content: bytes | None = None
        self.has_synced = False

    def take(self, content: bytes) -> None:
        """Update the static pods from the server's response. Raises InvalidManifest."""
        if content == self._content:
            return
        try:
            document = config_file.parse_document(content, self._url)
        except ConfigFileError as error:
            raise static_pods.no_pod(self._url, error.cause) from error
        is_list = isinstance(document, dict) and document.get("kind") == "PodList"
        manifests = (
            [{"apiVersion": "v1", "kind": "Pod", **item} for item in document.get("items") or ()]
            if is_list
            else [document]
        )
        now = timestamps.format_micro_time(self._clock.wall())
        found = [
            static_pods.from_manifest(
                static_pods.checked(one, self._url),
                self._url,
                self._node_name,
                now,
                "http",
                self._may_reference,
                self._salt,
                version.minor(),
            )
            for one in manifests
        ]
        self._told.follow({pod_spec.full_name(pod): pod for pod in found})
        self._content = content
        self.has_synced = True

    async def run(self) -> None:
        """Poll the URL until cancelled."""
        async with http_client.session(ANSWER_S, tls.trusting(), headers=self._headers) as session:
            while True:
                try:
                    async with session.get(self._url) as answer:
                        answer.raise_for_status()
                        self.take(await _body(answer))
                except (aiohttp.ClientError, TimeoutError, ValueError, static_pods.InvalidManifest) as error:
                    log.error("Failed to read pods from URL", err=error, url=self._url)
                await asyncio.sleep(self._period_s)


async def _body(answer: aiohttp.ClientResponse) -> bytes:
    """Return the body of a response. Raises ValueError as soon as it is beyond the limit, because it may never end."""
    body = bytearray()
    async for piece in answer.content.iter_any():
        body += piece
        if len(body) > BODY_BYTES_MAX:
            raise ValueError(f"the response is {saved_text.too_large(BODY_BYTES_MAX)}")
    return bytes(body)
