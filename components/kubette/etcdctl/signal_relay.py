"""Makes sure that the handler of a signal runs, even while the main thread sleeps.

Python runs handlers only in the main thread. If another thread takes the signal, or if the signal arrives just before
the main thread blocks, nothing wakes the main thread. So a thread learns of each signal through a pipe, and wakes it.
"""

import contextlib
import os
import signal
import threading
import time
from collections.abc import Iterator

_WAKE = signal.SIGURG  # It is ignored by default, so it means nothing to anyone else.
_REPEAT_S = 0.05


class _Relay:
    def __init__(self) -> None:
        self._is_awake = True

    def note_awake(self, *_: object) -> None:
        self._is_awake = True

    def follow(self, reader: int, main_thread: int) -> None:
        """Wake the main thread after each signal, until the pipe is closed."""
        with open(reader, "rb", buffering=0) as pipe:
            while number := pipe.read(1):
                if number[0] != _WAKE:
                    self._wake(main_thread)

    def _wake(self, main_thread: int) -> None:
        self._is_awake = False
        # This signal, too, can arrive just before the main thread blocks.
        while not self._is_awake:
            signal.pthread_kill(main_thread, _WAKE)
            time.sleep(_REPEAT_S)


@contextlib.contextmanager
def running() -> Iterator[None]:
    """Relay signals to the calling thread, which must be the main thread."""
    relay = _Relay()
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    signal.signal(_WAKE, relay.note_awake)
    previous = signal.set_wakeup_fd(writer, warn_on_full_buffer=False)
    try:
        with contextlib.suppress(RuntimeError):  # Where no thread can start, the main thread takes every signal.
            threading.Thread(target=relay.follow, args=(reader, threading.get_ident()), daemon=True).start()
        yield
    finally:
        signal.set_wakeup_fd(previous)
        os.close(writer)
