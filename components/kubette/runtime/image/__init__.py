"""The images of one machine, which come from the host's store or from the catalogue."""
