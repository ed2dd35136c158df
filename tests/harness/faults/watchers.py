"""Watches the ConfigMap `watched` in every way that the API offers, with aiohttp as the client."""

import asyncio
import base64
import contextlib
import itertools
import time
from concurrent.futures import Future, ThreadPoolExecutor

import aiohttp
import yaml

from harness.processes.eventually import eventually

SILENCE_S = 0.5
_PROTOBUF = "application/vnd.kubernetes.protobuf"
_METADATA = ";as=PartialObjectMetadata;g=meta.k8s.io;v=v1"
# Each Accept header has something that only its responses contain.
FORMATS = {
    "application/json": b'"ConfigMap"',
    "application/cbor,application/json": b'"ConfigMap"',
    "application/json;as=Table;g=meta.k8s.io;v=v1": b'"cells"',
    f"application/json{_METADATA}": b'"PartialObjectMetadata"',
    _PROTOBUF: b"\x09ConfigMap",
    f"{_PROTOBUF}{_METADATA}": b"\x15PartialObjectMetadata",
}
_TARGETS = (
    "namespaces/%s/configmaps?watch=1&watch=false&",
    "namespaces/%s/configmaps?watch&",
    "namespaces/%s/configmaps?watch=True&sendInitialEvents=1&allowWatchBookmarks=1&resourceVersionMatch=NotOlderThan&",
    "watch/namespaces/%s/configmaps?",
    "watch/namespaces/%s/configmaps/watched?",
)


class Watches:
    def __init__(self):
        self.received = dict.fromkeys(itertools.product(_TARGETS, FORMATS, ("plain", "websocket")), b"")

    def wait_for(self, text):
        def lacking():
            return {way: data[-200:] for way, data in self.received.items() if text not in data}

        eventually(lacking, lambda found: not found)
        assert not [way for way, data in self.received.items() if FORMATS[way[1]] not in data]

    def having(self, text):
        time.sleep(SILENCE_S)  # No event says that nothing will come.
        return [way for way, data in self.received.items() if text in data]


@contextlib.contextmanager
def of_every_kind(kubeconfig, token, namespace):
    server = yaml.safe_load(kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
    secret = "base64url.bearer.authorization.k8s.io." + base64.urlsafe_b64encode(token.encode()).decode().rstrip("=")
    watches = Watches()
    over = Future()

    async def watch(session, way):
        target, accept, transport = way
        url = f"{server}/api/v1/{target % namespace}resourceVersion=0"
        headers = {"Accept": accept, "Accept-Encoding": "gzip", "Origin": server}
        if transport == "plain":
            async with session.get(url, headers={**headers, "Authorization": f"Bearer {token}"}) as response:
                async for piece in response.content.iter_any():
                    watches.received[way] += piece
            return
        async with session.ws_connect(url, headers=headers, protocols=[secret, "other"], compress=15) as socket:
            assert socket.protocol == "other"
            async for message in socket:
                watches.received[way] += message.data if _PROTOBUF in accept else message.data.encode()

    async def watch_all():
        session = aiohttp.ClientSession(connector=aiohttp.TCPConnector(ssl=False))
        async with session, asyncio.TaskGroup() as group:
            tasks = [group.create_task(watch(session, way)) for way in watches.received]
            await asyncio.wrap_future(over)
            for task in tasks:
                task.cancel()

    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(asyncio.run, watch_all())
        try:
            yield watches
        finally:
            if not over.done():
                over.set_result(None)
            running.result()
