"""The files and programs that a machine finds in its root directory."""
