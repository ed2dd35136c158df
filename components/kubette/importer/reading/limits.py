"""Pure: the limits of the inputs."""

from kubette.importer.reading.errors import too_large

INPUT_BYTES_MAX = 2 << 30  # of one file as it is given. This is etcd's default quota.
UNPACKED_BYTES_MAX = 2 << 30  # of all inputs together, once they are unpacked
OBJECT_BYTES_MAX = 16 << 20  # of the text of one object. etcd takes 1.5 MiB, but indentation multiplies that.
NESTING_MAX = 6  # archives and compressions within each other. A .tar.gz counts twice.
# YAML's aliases may make a document this many times as large, or any document as large as the second limit.
EXPANSION_FACTOR_MAX = 50
EXPANSION_BYTES_FREE = 1 << 16
FILES_MAX = 1_000_000
OBJECTS_MAX = 1_000_000


def shown(size: int) -> str:
    """Return a limit in its largest whole unit, such as `2 GiB`."""
    for unit, shift in (("GiB", 30), ("MiB", 20), ("KiB", 10)):
        if size % (1 << shift) == 0:
            return f"{size >> shift} {unit}"
    return f"{size} bytes"


class Budget:
    """Counts what all inputs have used. Each method raises InputError at its limit, and blames the named file."""

    def __init__(self) -> None:
        self._unpacked_bytes = 0
        self._archive_bytes = 0
        self._object_bytes = 0
        self._files = 0
        self._objects = 0

    def check_room(self, name: str, size: int) -> None:
        if self._unpacked_bytes + size > UNPACKED_BYTES_MAX:
            raise too_large(name, f"the inputs unpack to more than the limit of {shown(UNPACKED_BYTES_MAX)}")

    def add_bytes(self, name: str, size: int) -> None:
        self.check_room(name, size)
        self._unpacked_bytes += size

    def add_archive(self, name: str, size: int) -> None:
        """Count an archive or a compressed file. These have a sum of their own, as their files are counted too."""
        self._archive_bytes += size
        if self._archive_bytes > UNPACKED_BYTES_MAX:
            raise too_large(name, f"the archives are larger than the limit of {shown(UNPACKED_BYTES_MAX)}")

    def add_file(self, name: str, size: int) -> None:
        self.add_bytes(name, size)
        self._files += 1
        if self._files > FILES_MAX:
            raise too_large(name, f"the inputs have more than the limit of {FILES_MAX:,} files")

    def add_object(self, name: str, size: int) -> None:
        """Count an object. Aliases can make the objects of a YAML file far larger than the file."""
        self._object_bytes += size
        self._objects += 1
        if self._object_bytes > UNPACKED_BYTES_MAX:
            raise too_large(name, f"the objects expand to more than the limit of {shown(UNPACKED_BYTES_MAX)}")
        if self._objects > OBJECTS_MAX:
            raise too_large(name, f"the inputs have more than the limit of {OBJECTS_MAX:,} objects")
