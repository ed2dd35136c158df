"""Pure: what a component is started with, and where its machine has the paths that it names."""

import posixpath
from collections.abc import Mapping, Sequence
from typing import NamedTuple

from kubette.program_options.definitions import command_lines


class Volume(NamedTuple):
    """A mount of a static pod. `host_path` includes the `subPath`, and is empty if the volume is no `hostPath`."""

    name: str
    host_path: str
    mount_path: str
    path_type: str = ""
    is_read_only: bool = False

    def covers(self, path: str) -> bool:
        return f"{path}/".startswith(self.mount_path.rstrip("/") + "/")


class Definition:
    """A component's command line with its surroundings. It is false if nothing starts the component.

    `files` are a unit with its drop-ins, or the manifests of one pod, of which the kubelet runs the last. `text` is
    what they say without comments, for whoever searches for a word such as an address.
    """

    is_pod = False

    def __init__(
        self,
        command: Sequence[str] = (),
        environment: Mapping[str, str] | None = None,
        files: Sequence[str] = (),
        text: str = "",
    ) -> None:
        self.command = tuple(command)
        self.environment = environment or {}
        self.files = tuple(files)
        self.text = text
        self.flags = command_lines.flags(command)

    def __bool__(self) -> bool:
        return bool(self.command or self.text)

    @property
    def image(self) -> str:
        return ""

    @property
    def volumes(self) -> Sequence[Volume]:
        return ()

    def flag(self, name: str) -> str:
        return self.flags.get(name, "")

    def values(self, name: str) -> list[str]:
        """Return every value of a flag that may be repeated."""
        return command_lines.all_values(self.command).get(name, [])

    def volume_at(self, path: str) -> Volume | None:
        """Return the volume in which a path of the component lies. A mount hides those above it."""
        covering = [volume for volume in self.volumes if volume.covers(posixpath.normpath(path))]
        return max(covering, key=lambda volume: len(volume.mount_path), default=None)

    def on_machine(self, path: str) -> str | None:
        """Return the machine's path for a path of the component, or None if only its pod has that path."""
        if not self.is_pod:
            return path and posixpath.normpath(path)
        volume = self.volume_at(path)
        if volume is None or not volume.host_path:
            return None
        return posixpath.normpath(f"{volume.host_path.rstrip('/')}/{posixpath.relpath(path, volume.mount_path)}")

    def host_path(self, path: str) -> str:
        """Like `on_machine`, but take the path as it is if no volume leads to it. The manifest may be broken."""
        return self.on_machine(path) or path

    def file(self, flag: str) -> str:
        """Return the machine's path of the file that a flag names, or nothing if the flag is not set."""
        return self.host_path(self.flag(flag))
