"""Pure: reads the flags of a component's command line, and those that etcd takes from variables."""

from collections.abc import Mapping, Sequence

# These flags accumulate when they are repeated. For all others, the last value wins.
_LISTS = (
    "authorization-mode",
    "disable-admission-plugins",
    "enable-admission-plugins",
    "etcd-servers",
    "feature-gates",
    "tls-cipher-suites",
)
_ETCD_SECTIONS = {"client-transport-security": "", "peer-transport-security": "peer-"}


def all_values(command: Sequence[str]) -> dict[str, list[str]]:
    """Return every value of each flag, from `--name=value` and `--name value`. A flag without a value is true."""
    found: dict[str, list[str]] = {}
    words = command[1:]
    for word, following in zip(words, (*words[1:], "-"), strict=False):
        if not word.startswith("-"):
            continue
        name, has_value, value = word.lstrip("-").partition("=")
        if not has_value:
            value = "true" if following.startswith("-") else following
        if not command[0].endswith("etcd"):  # Kubernetes' programs take an underscore for a dash.
            name = name.replace("_", "-")
        found.setdefault(name, []).append(value)
    return found


def flags(command: Sequence[str]) -> dict[str, str]:
    """Return the value that counts for each flag."""
    return {name: ",".join(values) if name in _LISTS else values[-1] for name, values in all_values(command).items()}


def of_etcd_variables(environment: Mapping[str, str]) -> dict[str, str]:
    own = {name.removeprefix("ETCD_"): value for name, value in environment.items() if name.startswith("ETCD_")}
    return {name.lower().replace("_", "-"): value for name, value in own.items()}


def of_etcd_file(document: object) -> dict[str, str]:
    """Return the flags that the fields of etcd's --config-file stand for. With that file, etcd ignores all others."""
    found: dict[str, str] = {}
    for key, value in document.items() if isinstance(document, dict) else ():
        if key in _ETCD_SECTIONS and isinstance(value, dict):
            found |= {f"{_ETCD_SECTIONS[key]}{name}": str(inner or "") for name, inner in value.items()}
        else:
            found[key] = str(value or "")
    return found
