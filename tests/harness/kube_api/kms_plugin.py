"""A KMS plugin of both versions for tests: encrypts with the key that `key_id` names, by exclusive or,
and counts what it is asked.
"""

from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import grpc

from kubette.kube_apiserver.encryption import kms_pb2 as pb

SERVICE = "v2.KeyManagementService"


class KmsPlugin:
    """What it answers may be changed at any time."""

    def __init__(self) -> None:
        self.key_id, self.healthz = "key-1", "ok"
        self.asked: Counter[str] = Counter()

    def _crypt(self, data: bytes, key_id: str) -> bytes:
        return bytes(byte ^ sum(key_id.encode()) % 256 for byte in data)

    def status(self, request: pb.StatusRequest, context: Any) -> pb.StatusResponse:
        self.asked["Status"] += 1
        return pb.StatusResponse(version="v2", healthz=self.healthz, key_id=self.key_id)

    def encrypt(self, request: pb.EncryptRequest, context: Any) -> pb.EncryptResponse:
        self.asked["Encrypt"] += 1
        return pb.EncryptResponse(
            ciphertext=self._crypt(request.plaintext, self.key_id),
            key_id=self.key_id,
            annotations={"version.example.com": b"1"},
        )

    def decrypt(self, request: pb.DecryptRequest, context: Any) -> pb.DecryptResponse:
        self.asked["Decrypt"] += 1
        return pb.DecryptResponse(plaintext=self._crypt(request.ciphertext, request.key_id))

    def handler_v1(self, method: str) -> grpc.RpcMethodHandler:
        def respond(request: bytes, context: Any) -> bytes:
            data = self._crypt(pb.V1Request.FromString(request).data, self.key_id)
            return pb.V1Response(data=b"v1beta1" if method == "Version" else data).SerializeToString()

        return grpc.unary_unary_rpc_method_handler(respond)


@contextmanager
def serving(plugin: KmsPlugin, socket: Path) -> Iterator[str]:
    """The plugin at a socket; its endpoint."""
    methods = {
        name: grpc.unary_unary_rpc_method_handler(
            answer, request_deserializer=request.FromString, response_serializer=response.SerializeToString
        )
        for name, answer, request, response in (
            ("Status", plugin.status, pb.StatusRequest, pb.StatusResponse),
            ("Encrypt", plugin.encrypt, pb.EncryptRequest, pb.EncryptResponse),
            ("Decrypt", plugin.decrypt, pb.DecryptRequest, pb.DecryptResponse),
        )
    }
    server = grpc.server(ThreadPoolExecutor(2))
    old = {name: plugin.handler_v1(name) for name in ("Version", "Encrypt", "Decrypt")}
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler("v1beta1.KeyManagementService", old),))
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(SERVICE, methods),))
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    try:
        yield f"unix://{socket}"
    finally:
        server.stop(None).wait()
