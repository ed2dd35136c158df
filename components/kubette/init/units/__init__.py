"""The states of loaded units, and the jobs that change them."""
