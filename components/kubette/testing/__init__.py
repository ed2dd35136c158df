"""Clusters for other people's tests: the pytest plugin (`plugin.py`), and what its fixtures hand out (`cluster.py`).

Tests in other languages get the same through commands, whose requests the `spawner` serves.

Every pytest of an environment that has kubette imports this package, so it imports nothing. pytest's process starts no
machine itself: `library/keeper/` does, and outlives it just long enough to remove them.
"""

CAVEATS_ATTRIBUTE = "kubette_caveats"  # A report of pytest has it if its test has met a caveat.
