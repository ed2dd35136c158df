"""A watch that survives its server.

Counterpart of clientv3's watcher, for one range: the revision after the last event received (or reported by a progress
notice) is where it resumes, at whatever endpoint. Ends only by `CompactedError`, by the server cancelling it, by
`on_created` refusing, or by closing it.
"""

import asyncio
from collections.abc import Awaitable, Callable

from kubette.etcd_api import rpc_pb2 as pb
from kubette.etcd_api.errors import Code
from kubette.etcd_client.channels import Channels
from kubette.etcd_client.connection import Call
from kubette.etcd_client.errors import CompactedError, EtcdError
from kubette.stdx.backoff import Backoff

# The API server's consistent reads wait for its watch, so the watch must be back as soon as the other calls are.
_RESUME = Backoff(base_s=0.025, cap_s=0.25)
_METHOD = "/etcdserverpb.Watch/Watch"


class Watcher:
    """A watch, which yields WatchResponses with events, or without them as a progress notice. Use `async with`, or
    call `close`.

    `on_created` is called each time a server has created the watch, initially and after every reconnect, before any
    event is delivered. It may check whether the server's history is still the one that was followed. An error that it
    raises ends the watch, except that EtcdError UNAVAILABLE causes a reconnect.
    """

    def __init__(
        self,
        channels: Channels,
        request: pb.WatchCreateRequest,
        on_created: Callable[[pb.WatchResponse], Awaitable[None]] | None = None,
    ) -> None:
        self._channels = channels
        self._request = request
        self._on_created = on_created
        self._call: Call | None = None
        self._endpoint = 0
        self._failures = 0
        self.is_open = False  # false while the stream is broken

    def __aiter__(self) -> "Watcher":
        return self

    async def __aenter__(self) -> "Watcher":
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """End the watch; safe to call twice."""
        self.is_open = False
        if self._call is not None:
            self._call.close()
            self._call = None

    async def __anext__(self) -> pb.WatchResponse:
        while True:
            try:
                if self._call is None:
                    self._call = await self._open()
                body = await self._call.read()
            except EtcdError as error:
                await self._broke(error)
                continue
            if body is None:
                await self._broke(None)
                continue
            response = pb.WatchResponse.FromString(body)
            if response.canceled:
                self.close()
                if response.compact_revision:
                    raise CompactedError(response.compact_revision)
                if response.cancel_reason:
                    raise EtcdError(Code.CANCELLED, response.cancel_reason, definite=True)
                await self._broke(None)
                continue
            self._failures = 0
            if response.created:
                try:
                    if self._on_created is not None:
                        await self._on_created(response)
                except EtcdError as error:
                    if error.code not in (Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED):
                        raise
                    await self._broke(error)
                    continue
                self.is_open = True
                if not self._request.start_revision:
                    # Pin a watch from "now" to a revision, so that a reconnect before the first event skips nothing.
                    self._request.start_revision = response.header.revision + 1
                continue
            if response.events:
                if not response.fragment:
                    self._request.start_revision = response.events[-1].kv.mod_revision + 1
            else:
                self._request.start_revision = max(self._request.start_revision, response.header.revision + 1)
            return response

    async def _open(self) -> Call:
        self._endpoint = await self._channels.choose()
        return await self._channels.stream(
            self._endpoint, _METHOD, pb.WatchRequest(create_request=self._request).SerializeToString()
        )

    async def _broke(self, failure: EtcdError | None) -> None:
        """Switch to the next endpoint and pause after the stream has ended. Raise a failure that no retry can fix."""
        self.close()
        self._channels.leave(self._endpoint)
        if failure is not None and failure.code in (
            Code.UNAUTHENTICATED,
            Code.PERMISSION_DENIED,
            Code.UNIMPLEMENTED,
            Code.INVALID_ARGUMENT,
        ):
            raise failure
        delay = _RESUME.delay(self._failures)
        self._failures += 1
        await asyncio.sleep(delay)
