"""Pure: the type of a Kubernetes object in its wire form."""

from typing import Any

Object = dict[str, Any]
"""A Kubernetes object or a part of one, as decoded from JSON. Keys keep their upstream names."""
