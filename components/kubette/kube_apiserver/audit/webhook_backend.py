"""Sends audit events to the webhook of --audit-webhook-config-file, as EventLists."""

import asyncio
from collections.abc import Callable, Sequence

from kubette.kube_apiserver.audit.batches import BUFFER_FULL, Batches
from kubette.kube_apiserver.auth import webhook_client
from kubette.kube_apiserver.auth.webhook_client import Webhook, WebhookError
from kubette.program_options.kube_apiserver.audit_options import API_VERSION, BATCH, BLOCKING_STRICT, Delivery
from kubette.stdx.tasks import Scope

SHUTDOWN_TIMEOUT_S = 5.0
_BATCHES_IN_FLIGHT_MAX = 16  # while they are all being retried, the buffer fills, and then events are dropped
_LIST_HEAD = f'{{"kind":"EventList","apiVersion":"{API_VERSION}","metadata":{{}},"items":['.encode()


class WebhookBackend:
    """The audit backend that posts events.

    `lost` is called with the plugin, the number of events that were lost, and why. The constructor raises ConfigError.
    """

    def __init__(
        self, kubeconfig: str, first_retry_delay_s: float, delivery: Delivery, lost: Callable[[str, int, str], None]
    ) -> None:
        self.delivery = delivery
        self._connections = webhook_client.new_connections()
        self._webhook = Webhook(kubeconfig, self._connections)
        self._first_retry_delay_s = first_retry_delay_s
        self._lost = lost
        self._batches = Batches(delivery)
        self._scope = Scope()
        self._sending: set[asyncio.Task[bool]] = set()

    def put(self, event: bytes) -> "asyncio.Task[bool] | None":
        """In a blocking mode, return the task that the request must wait for. Its result says whether it may go on."""
        if self.delivery.mode != BATCH:
            return self._start([event])
        if not self._batches.maybe_put(event):
            self._lost("buffered", 1, BUFFER_FULL)
        return None

    async def run(self) -> None:
        while True:
            if len(self._sending) >= _BATCHES_IN_FLIGHT_MAX and self.delivery.mode == BATCH:
                await asyncio.wait(self._sending, return_when=asyncio.FIRST_COMPLETED)
            self._start(await self._batches.wait_batch())

    async def shut_down(self) -> None:
        """Send what still waits, for a limited time."""
        while batch := self._batches.take_nowait():
            self._start(batch)
        if self._sending:
            await asyncio.wait(self._sending, timeout=SHUTDOWN_TIMEOUT_S)
        await self._scope.cancel()
        await self._connections.close()

    def _start(self, events: Sequence[bytes]) -> asyncio.Task[bool]:
        task = self._scope.start(self._send(events), "audit-webhook")
        self._sending.add(task)
        task.add_done_callback(self._sending.discard)
        return task

    async def _send(self, events: Sequence[bytes]) -> bool:
        try:
            # Clients that hang up do not wait for their events, so nothing else limits their number.
            if len(self._sending) > self.delivery.buffer_size and self.delivery.mode != BATCH:
                raise WebhookError(BUFFER_FULL)
            body = _LIST_HEAD + b",".join(events) + b"]}\n"
            await self._webhook.send(body, self._first_retry_delay_s, retries_any_error=True)
        except WebhookError as error:
            self._lost("webhook", len(events), str(error))
            return self.delivery.mode != BLOCKING_STRICT
        return True
