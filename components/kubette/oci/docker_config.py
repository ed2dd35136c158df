"""Reads the host's `docker login` credentials from config.json and from the credential helpers that it names."""

import json
import os
import subprocess
from pathlib import Path

from kubette.oci import credentials, manifests
from kubette.oci.credentials import Credentials
from kubette.oci.errors import ImageError
from kubette.stdx import input_files, system_errors

HELPER_TIMEOUT_S = 30.0
_DOCKER_HUB = "https://index.docker.io/v1/"  # the name under which Docker files it


def lookup(repository: str) -> Credentials:
    """Return a repository's credentials. They are not cached, so a new login works at once. Raises ImageError."""
    path = Path(os.environ.get("DOCKER_CONFIG") or Path.home() / ".docker") / "config.json"
    try:
        config = json.loads(input_files.read(path))
        own = [
            name
            for address, name in manifests.member(config, "credHelpers", dict).items()
            if credentials.covers(address, repository)
        ]
        helper = own[0] if own else manifests.member(config, "credsStore", str)
        written = next(iter(credentials.matching(config, repository)), Credentials())
    except FileNotFoundError:
        return Credentials()
    except (OSError, ValueError, ImageError) as error:
        raise ImageError(f"cannot read {path}: {system_errors.of_transfer(error)}") from error
    server = _DOCKER_HUB if credentials.covers(_DOCKER_HUB, repository) else repository.partition("/")[0]
    return (_ask(f"docker-credential-{helper}", server) if helper else None) or written


def _ask(program: str, server: str) -> Credentials:
    try:
        done = subprocess.run(
            [program, "get"], input=server, capture_output=True, text=True, timeout=HELPER_TIMEOUT_S, check=False
        )
        if done.returncode and "credentials not found" in done.stdout:
            return Credentials()
        if done.returncode:
            raise ImageError((done.stderr or done.stdout).strip()[:200] or f"exit status {done.returncode}")
        answer = json.loads(done.stdout)
        username = manifests.member(answer, "Username", str)
        secret = manifests.member(answer, "Secret", str)
    except (OSError, ValueError, ImageError, subprocess.TimeoutExpired) as error:
        raise ImageError(f"error getting credentials from {program}: {system_errors.of_transfer(error)}") from error
    return Credentials(identity_token=secret) if username == "<token>" else Credentials(username, secret)
