"""Pure: the backup that `microk8s dbctl backup` writes (k8s-dqlite's pkg/migrator/migrator.go).

It is a directory with two files for each key of the database, `N.key` and `N.data`, where N counts from 0.
A restore stops at the first number that is missing.
"""

import re
from collections.abc import Mapping

from kubette.importer.reading import keyspace
from kubette.importer.reading.contents import Defect, Flaw

MEMBER = re.compile(r"(?s).*/(0|[1-9][0-9]{0,8})\.(key|data)")


def read(directory: str, files: Mapping[str, bytes]) -> keyspace.Database | None:
    """Return the objects, or None if the files only have such names. `files` are by base name. Raises InputError."""
    if not any(name.endswith(".key") and content.startswith(b"/") for name, content in files.items()):
        return None
    numbers = sorted({int(name.partition(".")[0]) for name in files})
    live: dict[bytes, bytes] = {}
    problems = []
    for expected, number in enumerate(numbers):
        key = files.get(f"{number}.key")
        value = files.get(f"{number}.data")
        if number != expected:
            problems.append(f"{expected}.key is missing")
        if key is None or value is None:
            problems.append(f"{number}.{'key' if key is None else 'data'} is missing")
        elif not key or key in live:
            problems.append(f"{number}.key is empty, or repeats another key")
        else:
            live[key] = value
    database = keyspace.database(directory, "a MicroK8s backup", live)
    if problems:
        cause = f"{directory} is damaged: {problems[0]}."
        database.flaws.append(Flaw(Defect.DAMAGED_BACKUP, directory, cause, hides_objects=True))
    return database
