"""Pure: the types for code that handles objects of any kind. Code that knows the kind uses the types of `k8s`."""

from collections.abc import Mapping
from typing import Any, TypeVar

Object = dict[str, Any]
"""A Kubernetes object or a part of one, as decoded from JSON. Keys keep their upstream names."""

Kind = TypeVar("Kind", bound=Mapping[str, Any])
"""The caller's own type of object, which is a type of `k8s` or `Object`."""
