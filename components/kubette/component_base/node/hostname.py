"""Pure: validates host names (hostname(5)), and derives them from free text."""

import re

LENGTH_MAX = 64  # the kernel's limit
_LABEL = re.compile(r"[A-Za-z0-9_](?:[A-Za-z0-9_-]*[A-Za-z0-9_])?")


def is_valid(name: str) -> bool:
    """Return whether a name consists of dot-separated labels of letters, digits and hyphens."""
    return len(name) <= LENGTH_MAX and all(_LABEL.fullmatch(label) for label in name.split("."))


def simplified(text: str) -> str:
    """Turn a free text such as `Ada's laptop` into a host name such as `Adaslaptop`."""
    labels = (re.sub(r"[^A-Za-z0-9_-]", "", label).strip("-") for label in text.split("."))
    return ".".join(label for label in labels if label)[:LENGTH_MAX].rstrip("-.")


def of_file(text: str) -> str:
    """Return the name in the text of /etc/hostname, or an empty string if it has no usable one."""
    lines = (line.strip() for line in text.splitlines())
    name = next((line for line in lines if line and not line.startswith("#")), "")
    return name if is_valid(name) else ""
