"""Takes the steps of an installation. Its arguments are SOURCE [run] [dev].

`run` is kubette with its dependencies, and `dev` is what the tests and the linters need besides.
"""

import contextlib
import os
import signal
import sys
from collections.abc import Collection, Iterator
from pathlib import Path
from types import FrameType

from installing import children, packages
from installing.installer import InstallationError, Installer
from kubette.cluster.progress import Progress


class Interrupted(BaseException):
    """A signal has come. Its number is the argument."""


def install(source: Path, parts: Collection[str]) -> None:
    locks = source / "requirements"
    cores = len(os.sched_getaffinity(0))
    pip_arguments = os.environ.get("KUBETTE_PIP_ARGS", "").split()
    progress = Progress()
    installer = Installer(progress, [word for word in pip_arguments if word != "--no-compile"])

    @contextlib.contextmanager
    def step(title: str) -> Iterator[None]:
        try:
            with progress.phase(title):
                yield
        finally:
            installer.explain_choice()

    with contextlib.ExitStack() as compilers:
        if "run" in parts:
            # An editor's lock file is a link to nowhere.
            own_modules = [path for path in source.glob("components/**/*.py") if path.exists()]
            # The first steps mostly use one core, or wait for the network.
            compilers.enter_context(children.compiling(own_modules, max(1, cores - 1)))
        with step("Preparing the installer"):
            installer.prepare(locks / "installer.txt")
        # The developers' lock includes the other one.
        lock = locks / ("dev.txt" if "dev" in parts else "run.txt")
        with step("Fetching and unpacking the packages"):
            installer.install_lock(lock)
        with step("Installing kubette and compiling the modules" if "run" in parts else "Compiling the modules"):
            if "--no-compile" not in pip_arguments:
                compilers.enter_context(children.compiling(_modules_for_clusters(locks / "run.txt"), cores))
            if "run" in parts:
                installer.install_source(source)
            installer.clean_up()
            compilers.close()  # This waits for them.


def _modules_for_clusters(lock: Path) -> list[Path]:
    """Return the dependencies' modules that must be compiled now, because machines cannot write their bytecode."""
    modules = packages.modules(packages.locked_names(lock))
    return [packages.DIRECTORY / module for module in modules if packages.is_for_clusters(module)]


def _interrupt(number: int, frame: FrameType | None) -> None:
    raise Interrupted(number)


def main(source: str, *parts: str) -> int:
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        if signal.getsignal(number) != signal.SIG_IGN:  # nohup must keep its effect.
            signal.signal(number, _interrupt)
    # pip and setuptools run several times, and would compile their modules each time.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    try:
        install(Path(source), parts)
    except InstallationError:
        return 1
    except OSError as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    except Interrupted as interruption:
        # The calling shell stops only if this process dies of the signal.
        signal.signal(interruption.args[0], signal.SIG_DFL)
        signal.raise_signal(interruption.args[0])
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
