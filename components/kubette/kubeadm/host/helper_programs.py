"""Runs the programs that kubeadm asks for help, such as `systemctl`.

The kubeadm of a boot is a fork of the warm parent, and has our `systemctl` in memory. It calls that, because a new
interpreter would take longer to start than the kubelet does.
"""

import asyncio
import concurrent.futures
import contextlib
import io
import shutil
import sys
import threading
from collections.abc import Callable, Sequence

from kubette.component_base.installation import programs

Main = Callable[[Sequence[str]], int]


async def run(name: str, *arguments: str) -> tuple[int, str]:
    """Return the exit code of a program on the PATH, and all that it printed. Nothing else may print meanwhile."""
    if main := _loaded_main(name):
        return await _call(main, arguments)
    process = await asyncio.create_subprocess_exec(
        name, *arguments, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.STDOUT
    )
    output, _ = await process.communicate()
    return await process.wait(), output.decode(errors="replace")


def _loaded_main(name: str) -> Main | None:
    """Return the function that the program would call, if it is one of ours and already imported."""
    module, _, function = programs.PROGRAMS.get(name, "").partition(":")
    if module not in sys.modules or not is_ours(name):
        return None
    main: Main = getattr(sys.modules[module], function)
    return main


def is_ours(name: str) -> bool:
    """Return whether the PATH leads to kubette's program of this name."""
    path = shutil.which(name)
    if path is None:
        return False
    with contextlib.suppress(OSError), open(path, "rb") as file:
        return programs.is_script_of(file.read(programs.HEAD_BYTES), programs.PROGRAMS[name])
    return False


async def _call(main: Main, arguments: Sequence[str]) -> tuple[int, str]:
    ended: concurrent.futures.Future[int] = concurrent.futures.Future()
    ended.set_running_or_notify_cancel()

    def work() -> None:
        try:
            ended.set_result(main(arguments))
        except Exception as error:
            ended.set_exception(error)

    output = io.StringIO()
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(output):
        # After a timeout, an executor's thread would keep kubeadm from exiting.
        threading.Thread(target=work, daemon=True).start()
        code = await asyncio.wrap_future(ended)
    return code, output.getvalue()
