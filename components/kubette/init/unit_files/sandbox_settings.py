"""Pure: reads the settings that limit which files a service sees and writes (systemd.exec(5), "Sandboxing")."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from kubette.component_base.node import unit_file
from kubette.init.unit_files.settings_reader import Reader

_HOMES = ("/home", "/root", "/run/user")
_SYSTEM = {"no": (), "yes": ("/usr", "/boot", "/efi"), "full": ("/usr", "/boot", "/efi", "/etc"), "strict": ("/",)}
KEYS = frozenset(
    {
        "PrivateTmp",
        "ProtectSystem",
        "ProtectHome",
        "ReadOnlyPaths",
        "ReadWritePaths",
        "InaccessiblePaths",
        "BindPaths",
        "BindReadOnlyPaths",
        "TemporaryFileSystem",
        "NoNewPrivileges",
    }
)


@dataclass(frozen=True, slots=True)
class Bind:
    """A bind mount."""

    source: str
    target: str
    read_only: bool
    optional: bool


@dataclass(frozen=True, slots=True)
class Sandbox:
    """The sandbox settings of a service. A path with a leading `-` may be missing."""

    private_tmp: bool = False
    no_new_privileges: bool = False
    empty: tuple[str, ...] = ()  # file systems in memory
    binds: tuple[Bind, ...] = ()
    hidden: tuple[str, ...] = ()
    read_only: tuple[str, ...] = ()
    read_write: tuple[str, ...] = ()

    @property
    def has_mounts(self) -> bool:
        return bool(self.private_tmp or self.empty or self.binds or self.hidden or self.read_only)


NONE = Sandbox()


def read(reader: Reader, specifiers: Mapping[str, str]) -> Sandbox:
    """Return the sandbox of a service."""
    system = _level(reader, "ProtectSystem", ("full", "strict"), "protect system value")
    home = _level(reader, "ProtectHome", ("read-only", "tmpfs"), "protect home value")
    homes = tuple(f"-{path}" for path in _HOMES)

    def paths(key: str) -> tuple[str, ...]:
        return tuple(_paths(reader, key, specifiers))

    return Sandbox(
        private_tmp=reader.boolean("PrivateTmp", False),
        no_new_privileges=reader.boolean("NoNewPrivileges", False),
        empty=(*(path.partition(":")[0] for path in paths("TemporaryFileSystem")), *(homes if home == "tmpfs" else ())),
        binds=(*_binds(paths("BindPaths"), read_only=False), *_binds(paths("BindReadOnlyPaths"), read_only=True)),
        hidden=(*paths("InaccessiblePaths"), *(homes if home == "yes" else ())),
        read_only=(
            *(f"-{path}" for path in _SYSTEM[system]),
            *paths("ReadOnlyPaths"),
            *(homes if home == "read-only" else ()),
        ),
        read_write=paths("ReadWritePaths"),
    )


def _level(reader: Reader, key: str, words: tuple[str, ...], what: str) -> str:
    def parse(text: str) -> str:
        return text if text in words else "yes" if unit_file.parse_boolean(text) else "no"

    return reader.value(key, parse, "no", f"Failed to parse {what}, ignoring: {{}}")


def _paths(reader: Reader, key: str, specifiers: Mapping[str, str]) -> Iterator[str]:
    for word in reader.words(key):
        path = (
            unit_file.expand_specifiers(word, specifiers).replace("+", "", 1)
            if word.startswith(("+", "-+"))
            else unit_file.expand_specifiers(word, specifiers)
        )
        if path.removeprefix("-").startswith("/"):
            yield path
        else:
            reader.warn(reader.entries(key)[-1], f"{key}= path is not absolute, ignoring: {path}")


def _binds(paths: tuple[str, ...], read_only: bool) -> Iterator[Bind]:
    """Parse bind mounts of the form `SOURCE[:TARGET[:rbind|norbind]]`."""
    for path in paths:
        source, _, rest = path.removeprefix("-").partition(":")
        yield Bind(source, rest.partition(":")[0] or source, read_only, path.startswith("-"))
