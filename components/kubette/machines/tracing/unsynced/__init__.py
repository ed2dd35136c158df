"""Makes a power cut lose what was not synced.

Programs write to their real files as always. Just before each change, the tracer notes how to undo it, and a sync drops
those notes. When the machine has lost power, the tracer undoes whatever is still noted.

- `losing_disk.py` says what each system call means, and `extents.py` finds the bytes that it changes.
- `undo_log.py` holds the notes of one machine, within limits, and carries them out.
- `contents.py` has the synced content of a file.
- `changes.py` knows which changes of names a sync makes durable, and `entries.py` undoes one on the disk.

A real disk may keep any unsynced write. So it is always safe to keep a change, and that is what happens when anything
goes wrong: a change that we have not seen, a limit, an error, or the tracer's death. The changes of names are undone
from the newest to the oldest, and no step leaves a synced file without a name. An interrupted cut therefore only loses
less, and needs no journal or recovery of its own.
"""
