"""Makes a power cut lose what was not synced, and leave a state that ext4 can leave.

Programs write to their real files as always. Just before each change, the tracer notes how to undo it, and a sync drops
those notes. When the machine has lost power, the tracer undoes whatever is still noted.

ext4 treats data and metadata differently. A file's data becomes durable with a sync of that file. Names, sizes and
attributes go into one journal, in their order, and a *commit* makes all of them durable. Most syncs cause a commit.

- `losing_disk.py` says what each system call means. `extents.py` finds the bytes that it changes, and
  `asynchronous.py` the requests of Linux AIO and io_uring. `unlisted.py` finds those that the kernel does not list.
- `undo_log.py` holds the notes of one machine, within limits, and carries them out.
- `transaction.py` knows which syncs cause a commit.
- `contents.py` has the synced content of a file.
- `changes.py` has the changes of names and attributes, and `entries.py` undoes one on the disk.

Linux may write any data and commit at any moment. So it is always safe to keep a change with all earlier names, and
that is what happens when anything goes wrong: a change that we cannot follow, a limit, an error, or the tracer's death.
The changes of names are undone from the newest to the oldest, and no step leaves a synced file without a name. An
interrupted cut therefore only loses less, and needs no journal or recovery of its own.
"""
