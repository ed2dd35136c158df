"""Pure: tells whether a container is the same program as one that has failed in the original."""

import hashlib

import orjson

from kubette.apimachinery import k8s

# The variables are left out, because webhooks give each pod its own.
_FIELDS = ("image", "command", "args", "readinessProbe", "livenessProbe", "startupProbe")


def of(container: k8s.Container) -> str:
    """Return a text that changes when the user repairs a container's image, command or probes."""
    parts = [container.get(field) or None for field in _FIELDS]
    return hashlib.sha256(orjson.dumps(parts, option=orjson.OPT_SORT_KEYS)).hexdigest()[:16]
