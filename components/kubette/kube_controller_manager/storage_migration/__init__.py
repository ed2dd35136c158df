"""Carries out StorageVersionMigrations (upstream's storageversionmigrator).

Each object gets a patch that changes nothing. The API server then writes it again if its stored version or its
encryption key is outdated. Upstream has three controllers and reads the garbage collector's caches. Here one controller
lists the objects itself.
"""
