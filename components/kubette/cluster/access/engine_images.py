"""Gets images out of Docker or Podman, by running its `save` command."""

import contextlib
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO

from kubette.cluster.access import launcher
from kubette.cluster.errors import CommandError
from kubette.oci import reference

ENGINES = ("docker", "podman")
_IMAGE_ID = re.compile(r"(sha256:)?[0-9a-f]{12,64}")


class SaveError(CommandError):
    """The engine ran, but did not save the image. `output` is its explanation."""

    def __init__(self, engine: str, image: str, output: str) -> None:
        super().__init__(f'cannot get image "{image}" from {engine}: {output}')
        self.image = image
        self.output = output


@dataclass(frozen=True, slots=True)
class Saved:
    """An image in a temporary archive. `name` is the name it was asked for by, or None if that was its id."""

    archive: IO[bytes]
    typed: str
    name: reference.Reference | None


@contextlib.contextmanager
def saved(engine: str, images: Sequence[str], scratch: Path) -> Iterator[list[Saved]]:
    """Save each image into a nameless file in `scratch`.

    All are saved before the first is loaded: loading enters a user namespace, where a rootless engine does not work.
    """
    if shutil.which(engine) is None and not launcher.is_present():
        raise CommandError(f"cannot run {engine}: it is not installed, or not on the PATH")
    with contextlib.ExitStack() as stack:
        results = []
        # Podman would take further arguments as additional tags of the first image, so each gets its own call.
        for image in dict.fromkeys(images):
            name = _name(image)
            try:
                if launcher.is_present():
                    archive = stack.enter_context(_saved_by_launcher(engine, image, _argument(image, name)))
                else:
                    archive = stack.enter_context(tempfile.TemporaryFile(dir=scratch))
                    _save(engine, image, _argument(image, name), archive)
            except OSError as error:
                raise CommandError(f'cannot get image "{image}" from {engine}: {error.strerror}') from error
            results.append(Saved(archive, image, name))
        yield results


def _name(image: str) -> reference.Reference | None:
    if _IMAGE_ID.fullmatch(image):
        return None
    try:
        return reference.parse(image)
    except reference.InvalidReference as error:
        raise CommandError(f'invalid image name "{image}": {error}') from None


def _argument(image: str, name: reference.Reference | None) -> str:
    """Return the image's name for `docker save`, which would save every tag of the repository if none were given."""
    if name is None or name.digest or image.endswith(f":{name.tag}"):
        return image
    return f"{image}:{name.tag}"


def _saved_by_launcher(engine: str, image: str, argument: str) -> IO[bytes]:
    """Ask the launcher to save an image, because the engine is outside the container in which we run."""
    answer = launcher.ask("save", f"{engine} {argument}")
    if answer.has_failed:
        raise SaveError(engine, image, answer.output.strip())
    return launcher.take_archive()


def _save(engine: str, image: str, argument: str, archive: IO[bytes]) -> None:
    # The output is a pipe, because a confined engine (Docker's snap) may not write to our files.
    with tempfile.TemporaryFile() as errors:
        command = [engine, "save", argument]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=errors) as process:
            assert process.stdout is not None
            shutil.copyfileobj(process.stdout, archive)
        if process.returncode:
            errors.seek(0)
            output = errors.read().decode(errors="replace").strip()
            raise SaveError(engine, image, output or f"exit code {process.returncode}")
    archive.seek(0)
