"""The signals that a new Python interpreter ignores, for a fork that has reset its signals and goes on in Python."""

import signal


def ignore() -> None:
    """Make a write to a closed connection, or beyond the file size limit, raise OSError instead of ending the process.

    An ignored signal stays ignored across exec. `subprocess` restores these two, and a caller of `os.exec` must too.
    """
    signal.signal(signal.SIGPIPE, signal.SIG_IGN)
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)


def restore() -> None:
    """Give these signals their default actions again. Call this right before `os.exec` of a foreign program."""
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
