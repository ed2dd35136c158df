"""The garbage collector. It deletes objects whose owners are gone, and handles foreground and orphan deletion."""
