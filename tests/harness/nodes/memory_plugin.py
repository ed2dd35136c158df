"""The part that all fake plugins of an in-process kubelet share: their registration."""

from kubette.kubelet.plugins import registration_pb2


class MemoryPlugin:
    def __init__(self, kind, name, version):
        self.info = registration_pb2.PluginInfo(type=kind, name=name, supported_versions=[version])
        self.failures = {}
        self.verdicts = []  # what the kubelet has said about each attempt to register

    def install(self, node, name="plugin.sock"):
        self.socket = node.root / "plugins_registry" / name
        self.socket.parent.mkdir(exist_ok=True)
        self.listener = node.serve_grpc(self.socket, self)
        return self

    async def GetInfo(self, request, context):
        return self.info

    async def NotifyRegistrationStatus(self, request, context):
        self.verdicts.append("registered" if request.plugin_registered else request.error)
        return registration_pb2.RegistrationStatusResponse()
