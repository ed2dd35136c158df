"""Tools that work on an existing cluster: faults, checks, diagnosis, exercises, snapshots and the web page."""
