"""Pure: reads and writes containerd's configuration as a flat mapping from each setting's keys to its value."""

import json
import re
from collections.abc import Iterator, Mapping

from kubette.stdx import nesting, unusable_text

Keys = tuple[str, ...]
Values = dict[Keys, object]

VERSION = 3
IMAGES = ("plugins", "io.containerd.cri.v1.images")
RUNTIME = ("plugins", "io.containerd.cri.v1.runtime")
SERVER = ("plugins", "io.containerd.grpc.v1.cri")
HANDLERS = (*RUNTIME, "containerd", "runtimes")
REGISTRY = (*IMAGES, "registry")

# Before version 3, all settings of CRI belonged to one plugin. These say where each went.
_OF_IMAGES = {
    "registry", "image_decryption", "max_concurrent_downloads", "image_pull_progress_timeout",
    "image_pull_with_sync_fs", "stats_collect_period",
}  # fmt: skip
_OF_SNAPSHOTS = {"snapshotter", "disable_snapshot_annotations", "discard_unpacked_layers"}
_OF_SERVER = {
    "disable_tcp_service", "stream_server_address", "stream_server_port", "stream_idle_timeout",
    "enable_tls_streaming", "x509_key_pair_streaming",
}  # fmt: skip


def parse(text: str) -> Values:
    """Return a file's settings under their names of version 3. Raises ValueError."""
    values = flattened(text)
    for keys, value in values.items():
        if problem := unusable_text.nul_problem(value, dotted(keys)):
            raise ValueError(problem)
    version = values.get(("version",), 1)
    if not isinstance(version, int) or version > VERSION:
        raise ValueError(f"expected containerd config version equal to or less than `{VERSION}`, got `{version}`")
    for key in ("disabled_plugins", "required_plugins"):
        names = values.get((key,))
        if isinstance(names, list):
            values[key,] = [_plugin(str(name), key, version) for name in names]
    if version < VERSION:
        values = {_migrated(keys, version): value for keys, value in values.items()}
    return values | {("version",): VERSION}


def flattened(text: str) -> Values:
    """Return a file's settings as they are written. Raises ValueError."""
    import tomllib

    try:
        table = tomllib.loads(text)
    except RecursionError:
        raise ValueError(f"the text is {nesting.TOO_DEEP}") from None
    # The caller may have raised Python's recursion limit, and then the parser accepts a much deeper file.
    if nesting.is_too_deep(table):
        raise ValueError(f"the text is {nesting.TOO_DEEP}")
    return dict(_leaves(table, ()))


def _leaves(table: Mapping[str, object], keys: Keys) -> Iterator[tuple[Keys, object]]:
    for key, value in table.items():
        if isinstance(value, dict):
            yield from _leaves(value, (*keys, key))
        else:
            yield (*keys, key), value


def _plugin(name: str, key: str, version: int) -> str:
    if version <= 1:
        return SERVER[1] if name == "cri" else name
    if name.count(".") < 3:
        raise ValueError(f'invalid {key.removesuffix("_plugins")} plugin URI "{name}" expect io.containerd.x.vx')
    return name


def _migrated(keys: Keys, version: int) -> Keys:
    is_short_name = version <= 1 and keys[:2] == ("plugins", "cri")
    if len(keys) < 3 or not (keys[:2] == SERVER or is_short_name):
        return keys
    rest = keys[2:]
    if rest == ("sandbox_image",):
        return (*IMAGES, "pinned_images", "sandbox")
    if rest[0] in _OF_IMAGES:
        return (*IMAGES, *rest)
    if rest[:-1] == ("containerd",) and rest[-1] in _OF_SNAPSHOTS:
        return (*IMAGES, rest[-1])
    return (*SERVER, *rest) if rest[0] in _OF_SERVER else (*RUNTIME, *rest)


def below(values: Values, table: Keys) -> Values:
    """Return the settings of a table, by their keys inside it."""
    size = len(table)
    return {keys[size:]: value for keys, value in values.items() if keys[:size] == table and keys[size:]}


def names_in(values: Values, table: Keys) -> list[str]:
    """Return the names of the tables directly inside a table."""
    return list(dict.fromkeys(keys[0] for keys in below(values, table) if len(keys) > 1))


def text(values: Values) -> str:
    """Format settings with containerd's quotes and indentation, on which the `sed` commands of guides rely."""
    return "\n".join(_lines(values, ())) + "\n"


def _lines(values: Values, table: Keys) -> Iterator[str]:
    indent = "  " * len(table)
    for keys, value in below(values, table).items():
        if len(keys) == 1:
            yield f"{indent}{dotted(keys)} = {literal(value)}"
    for name in names_in(values, table):
        yield f"\n{indent}[{dotted((*table, name))}]"
        yield from _lines(values, (*table, name))


def dotted(keys: Keys) -> str:
    return ".".join(key if re.fullmatch(r"[\w-]+", key, re.ASCII) else literal(key) for key in keys)


def literal(value: object) -> str:
    if isinstance(value, list):
        return f"[{', '.join(map(literal, value))}]"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{dotted((key,))} = {literal(item)}" for key, item in value.items()) + "}"
    if isinstance(value, str) and value.isprintable() and "'" not in value:
        return f"'{value}'"
    return json.dumps(value, default=str, ensure_ascii=False)
