"""Pure: the former names of `parser`, kept for programs that import them."""

from typing import TypeVar

from kubette.api.cel.parser import DEPTH_MAX, parse

__all__ = ["DEPTH_MAX", "T", "descend", "parse"]

T = TypeVar("T")
descend = parse
