"""Lets a command handle any text under any locale. Like kubectl, kubette reads and writes UTF-8."""

import codecs
import io
import os
import sys

_HANDLER = "kubette.escape"


def use_utf8() -> None:
    """Prepare this process, which may mean executing it again. So call this before anything that has an effect."""
    if sys.getfilesystemencoding() != "utf-8":
        # Python chooses the encoding of paths, arguments and files when it starts. The variable reaches our daemons.
        command = [sys.executable, "-X", "utf8", *sys.orig_argv[1:]]
        os.execve(sys.executable, command, {**os.environ, "PYTHONUTF8": "1"})
    # The output can still fail, because of PYTHONIOENCODING or a text that is not valid Unicode.
    codecs.register_error(_HANDLER, _escape)
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors=_HANDLER)


def _escape(error: UnicodeError) -> tuple[str | bytes, int]:
    """Keep the bytes of a path that is not UTF-8, so that a script can use it. Escape any other character."""
    assert isinstance(error, UnicodeEncodeError), error  # Only the output has this handler.
    try:
        return codecs.lookup_error("surrogateescape")(error)
    except UnicodeError:
        return codecs.backslashreplace_errors(error)
