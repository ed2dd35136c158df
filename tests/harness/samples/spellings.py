"""One file as different people save it: each spelling means what the clean file means."""

import json
from typing import Any

import yaml


def of_text(text: str) -> dict[str, bytes]:
    """What editors and systems do to any text file."""
    return {
        "clean": text.encode(),
        "byte order mark": b"\xef\xbb\xbf" + text.encode(),
        "UTF-16, little end first": b"\xff\xfe" + text.encode("utf-16-le"),
        "UTF-16, big end first": b"\xfe\xff" + text.encode("utf-16-be"),
        "UTF-16 without a mark": text.encode("utf-16-le"),
        "Windows line ends": text.replace("\n", "\r\n").encode(),
        "a mark and Windows line ends": b"\xef\xbb\xbf" + text.replace("\n", "\r\n").encode(),
        "no last line end": text.rstrip("\n").encode(),
        "blank lines": f"\n\n{text}\n  \n".encode(),
        "spaces at line ends": text.replace("\n", "  \n").encode(),
        "a comment above": f"# Größe: 3 µm\n\n{text}".encode(),
    }


def of_yaml(text: str) -> dict[str, bytes]:
    """The same, and what YAML allows besides."""
    document: Any = yaml.safe_load(text)
    return of_text(text) | {
        "a separator behind": f"{text}---\n".encode(),
        "separators with Windows line ends": ("---\r\n" + text.replace("\n", "\r\n") + "---\r\n").encode(),
        "empty documents around": f"---\n---\n# nothing\n---\n{text}---\n\n---\n# no more\n".encode(),
        "a comment above its separator": f"# Copyright\n\n---\n{text}...\n".encode(),
        "JSON": json.dumps(document, indent=2).encode(),
        "JSON with tabs and a mark": b"\xef\xbb\xbf" + json.dumps(document, indent="\t").encode(),
        "a tab before values": text.replace(": ", ":\t").encode(),
    }
