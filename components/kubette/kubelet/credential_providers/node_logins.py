"""The registry logins in a node's own config.json, which all its pods get (upstream: pkg/credentialprovider/config.go).

Upstream remembers the file for five minutes. We read it for each pull.
"""

import json
import os
from collections.abc import Sequence
from pathlib import Path

from kubette.component_base import logs
from kubette.oci import credentials
from kubette.oci.credentials import Credentials
from kubette.oci.errors import ImageError
from kubette.stdx import input_files

log = logs.logger(__name__)


def search_path(root_dir: str) -> list[Path]:
    return [Path(root_dir), Path(), Path(os.environ.get("HOME", ""), ".docker"), Path("/.docker")]


def lookup(directories: Sequence[Path], repository: str) -> list[Credentials]:
    """Return a repository's credentials from the first file that can be read, the most specific first."""
    for directory in directories:
        path = directory / "config.json"
        try:
            return credentials.matching(json.loads(input_files.read(path)), repository)
        except FileNotFoundError:
            continue
        except (OSError, ValueError, ImageError) as error:
            log.warning("Registry logins of the node were not read", path=str(path), err=error)
    return []
