"""Pure: which paths of the user's computer a command line may name, and which of them the container cannot show."""

import itertools
import posixpath
from collections.abc import Sequence

# A directory of the user's appears at its own path, so it must not cover one of these.
_RESERVED = ("/", "/etc", "/opt", "/run", "/var", "/var/lib")
_RESERVED_TREES = ("/bin", "/dev", "/kubette", "/lib", "/lib64", "/opt/kubette-image", "/proc", "/sbin", "/sys", "/usr")
# These commands write to a directory that the command line need not name.
_DEFAULT_OUTPUTS = {"explore": "explore-report", "scale-test": "scale-report"}
# The value of this flag is a path on a machine.
_MACHINE_PATH_FLAG = "--path"


def is_reserved(directory: str) -> bool:
    directory = posixpath.normpath(directory)
    return directory in _RESERVED or any(f"{directory}/".startswith(f"{tree}/") for tree in _RESERVED_TREES)


def with_home(words: Sequence[str], home: str) -> list[str]:
    """Expand `--flag=~/path`, which the shell leaves alone. The container has another home directory."""
    expanded: list[str] = []
    for index, word in enumerate(words):
        if word == "--":
            return [*expanded, *words[index:]]
        flag, _, value = word.partition("=")
        is_in_home = flag.startswith("-") and value.startswith("~/")
        expanded.append(f"{flag}={home}{value[1:]}" if is_in_home else word)
    return expanded


def config_of(words: Sequence[str]) -> str:
    """Return the configuration file of `up` or `config check`. A pipe can be read only once, so it does not count."""
    found = words[2] if len(words) == 3 and words[1] == "check" else ""
    for word, following in itertools.pairwise([*words, ""]):
        flag, has_value, value = word.partition("=")
        if flag == "--config":
            found = value if has_value else following
    return "" if found == "-" or found.startswith("/dev/") else found


def named(words: Sequence[str]) -> list[str]:
    """Return the arguments and values of flags that could be paths. Most of them are not."""
    if not words or words[0] == "ssh":
        return []
    found = [_DEFAULT_OUTPUTS[words[0]]] if words[0] in _DEFAULT_OUTPUTS else []
    previous = ""
    for word in words[1:]:
        if word == "--":
            break
        is_flag = word.startswith("-")
        flag, _, value = word.partition("=") if is_flag else (previous, "", word)
        previous = "" if value else word
        # A mount's source is shared when the cluster starts. A slash alone separates the sides of a partition.
        if value not in ("", "/") and ":/" not in value and flag != _MACHINE_PATH_FLAG:
            found.append(value)
    return found
