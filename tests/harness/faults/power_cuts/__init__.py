"""Compares what the fault `lose-unsynced` leaves of some files with what ext4 leaves after a forced shutdown."""
