"""Defines the interface between the plugin manager and the handler of one plugin type."""

from dataclasses import dataclass
from typing import Protocol


class PluginError(Exception):
    """A plugin failed, or cannot be used. `code` is gRPC's name for the failure of a call, such as `NotFound`."""

    def __init__(self, message: str, code: str = "") -> None:
        super().__init__(message)
        self.code = code


@dataclass(frozen=True, slots=True)
class Plugin:
    """Holds a plugin's registration info. `endpoint` is the path of the socket on which the plugin serves."""

    type: str
    name: str
    endpoint: str
    versions: tuple[str, ...]


class Handler(Protocol):
    """Takes the plugins of one type: `CSIPlugin`, `DRAPlugin` or `DevicePlugin`."""

    async def register(self, plugin: Plugin) -> None:
        """Validate the plugin and begin to use it. Raises PluginError, and is then called again later."""

    async def deregister(self, plugin: Plugin) -> None:
        """Forget a plugin whose socket was removed or replaced. This also follows a cancelled `register`."""
