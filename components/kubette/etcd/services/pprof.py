"""Serves `/debug/pprof/` (`--enable-pprof`), with those of Go's profiles that make sense in Python."""

import asyncio
import io
import sys
import traceback
from urllib.parse import parse_qs

from kubette.etcd.serving.http1 import Request, Response
from kubette.kernel import process_title

_ROOT = "/debug/pprof"
_TEXT = {"Content-Type": "text/plain; charset=utf-8", "X-Content-Type-Options": "nosniff"}
_INDEX = """/debug/pprof/

cmdline: the command line of the process
goroutine: the stacks of all tasks and threads
profile: where the time goes; ?seconds=N (30)
"""
MAX_SECONDS = 300


async def handle(request: Request) -> Response | None:
    """Serve a profiling request. Return None if the path belongs to another handler."""
    if request.path != _ROOT and not request.path.startswith(_ROOT + "/"):
        return None
    name = request.path.removeprefix(_ROOT).strip("/")
    if name == "":
        return Response(body=_INDEX.encode(), headers=_TEXT)
    if name == "cmdline":
        return Response(body="\0".join(process_title.command_line()).encode(), headers=_TEXT)
    if name == "goroutine":
        return Response(body=stacks().encode(), headers=_TEXT)
    if name == "profile":
        text = parse_qs(request.query).get("seconds", ["30"])[0]
        if not text.isdigit() or not 1 <= int(text) <= MAX_SECONDS:
            return Response(400, b"profile duration is not a number of seconds up to 300\n", _TEXT)
        return Response(body=(await profile(int(text))).encode(), headers=_TEXT)
    return Response(404, b"Unknown profile\n", _TEXT)


def stacks() -> str:
    """Return the stack traces of all tasks and threads."""
    out = io.StringIO()
    for task in sorted(asyncio.all_tasks(), key=lambda each: each.get_name()):
        task.print_stack(file=out)
    for thread, frame in sys._current_frames().items():  # noqa: SLF001
        out.write(f"\nthread {thread}\n" + "".join(traceback.format_stack(frame)))
    return out.getvalue()


async def profile(seconds: int) -> str:
    """Profile the event loop's thread for `seconds`, and list the functions that took the most time."""
    import cProfile
    import pstats

    profiler = cProfile.Profile()
    profiler.enable()
    try:
        await asyncio.sleep(seconds)
    finally:
        profiler.disable()
    out = io.StringIO()
    pstats.Stats(profiler, stream=out).sort_stats("tottime").print_stats(60)
    return out.getvalue()
