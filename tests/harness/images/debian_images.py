"""Images of Debian's programs, laid out and started as their namesakes on Docker Hub are.

scripts/test unpacks the packages into `PROGRAMS` and does not install them: the catalogue would take an installed nginx
for its own.
"""

import functools
import os
import re
import struct
import subprocess
import tarfile
from collections.abc import Iterable, Sequence
from pathlib import Path

import pytest

from harness.images.oci_images import Entry, Layout, directory, entry, file, hardlink, layer, symlink
from harness.session import judges

PROGRAMS = judges.CACHE / "image-programs"
NET_RAW = struct.pack("<5I", 0x02000001, 1 << 13, 0, 0, 0)  # security.capability: permitted and effective
FAR_OWNER = 1_000_660_000  # beyond any ordinary user's range

_PASSWD = """root:x:0:0::/root:/bin/sh
nginx:x:101:101::/nonexistent:/bin/false
redis:x:998:998::/data:/bin/sh
postgres:x:999:999::/var/lib/postgresql:/bin/sh
"""
_GROUP = "root:x:0:\nnginx:x:101:\nssl-cert:x:102:postgres,redis\nredis:x:998:\npostgres:x:999:\n"
_NGINX = """user nginx;
pid /var/run/nginx.pid;
error_log /var/log/nginx/error.log notice;
events {}
http { access_log /var/log/nginx/access.log; server { listen 80; root /usr/share/nginx/html; } }
"""
_POSTGRES_DATA = "/var/lib/postgresql/data"
_POSTGRES = """#!/bin/sh
set -e
if [ "$(id -u)" = 0 ]; then
    chown -R postgres "$PGDATA"
    chmod 700 "$PGDATA"
    exec gosu postgres "$0" "$@"
fi
echo "${POSTGRES_PASSWORD:?}" >/tmp/password
initdb --no-sync --pwfile=/tmp/password --auth-host=scram-sha-256 --auth-local=trust
exec "$@"
"""


def find(pattern: str) -> Path:
    """apt leaves out what the host has already."""
    found = [path for root in (PROGRAMS, Path("/")) for path in sorted(root.glob(pattern))] if PROGRAMS.exists() else []
    if not found:
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(
            f"not on this machine: {pattern} (scripts/test --judges fetches it, as root with apt)"
        )
    return found[0]


def _name(path: Path) -> str:
    return str(path).removeprefix(str(PROGRAMS)).lstrip("/")


def _entries(paths: Iterable[Path]) -> list[Entry]:
    return [file(_name(path), path.read_bytes(), 0o755) for path in sorted(set(paths))]


def _libraries(programs: Sequence[Path]) -> list[Path]:
    search = ":".join(str(folder) for pattern in ("lib/*-gnu", "usr/lib/*-gnu") for folder in PROGRAMS.glob(pattern))
    listed = subprocess.run(
        ["ldd", *programs], env={**os.environ, "LD_LIBRARY_PATH": search}, capture_output=True, text=True, check=False
    )
    return [Path(os.path.normpath(path)) for path in re.findall(r"(/\S+) \(0x", listed.stdout)]


def libraries_of(*programs: Path) -> list[Entry]:
    return _entries(_libraries(programs))


def with_libraries(*programs: Path) -> list[Entry]:
    return _entries([*programs, *_libraries(programs)])


def busybox_program() -> Path:
    return find("bin/busybox" if (PROGRAMS / "bin/busybox").exists() else "usr/bin/busybox")


@functools.cache
def base() -> bytes:
    """The layer of busybox, which the others share."""
    applets = subprocess.run([busybox_program(), "--list"], capture_output=True, text=True, check=True).stdout.split()
    return layer(
        file("bin/busybox", busybox_program().read_bytes(), 0o755),
        *(hardlink(f"bin/{name}", "bin/busybox", 0o755) for name in applets if name != "busybox"),
        *(file("etc/passwd", _PASSWD), file("etc/group", _GROUP)),
        *(
            directory("tmp", 0o1777),
            directory("run"),
            symlink("var/run", "/run"),
            symlink("dev/initctl", "/run/initctl"),
        ),
    )


def busybox(layout: Layout) -> str:
    return layout.add("busybox", [base()], Cmd=["sh"])


def app(layout: Layout, says: str) -> str:
    """Like a distroless image: one program, no shell, no /etc, not root."""
    return layout.add(
        "app",
        [layer(file("echo", busybox_program().read_bytes(), 0o755))],
        Entrypoint=["/echo"],
        Cmd=[says],
        User="65532:65532",
    )


def nginx(layout: Layout) -> str:
    settings = layer(
        *(
            file("etc/nginx/nginx.conf", _NGINX),
            file("usr/share/nginx/html/index.html", "from the image\n"),
            directory("var/lib/nginx"),
        ),
        *(symlink("var/log/nginx/access.log", "/dev/stdout"), symlink("var/log/nginx/error.log", "/dev/stderr")),
    )
    program = layer(*with_libraries(find("usr/sbin/nginx")))
    return layout.add("nginx", [base(), program, settings], Cmd=["nginx", "-g", "daemon off;"], StopSignal="SIGQUIT")


def redis_layer() -> bytes:
    programs = with_libraries(find("usr/bin/redis-check-rdb"), find("usr/bin/redis-cli"))
    return layer(*programs, symlink("usr/bin/redis-server", "redis-check-rdb"))


def redis(layout: Layout) -> str:
    return layout.add(
        "redis",
        [base(), redis_layer(), layer(directory("data", owner=998))],
        Cmd=["redis-server", "--logfile", "/dev/stdout"],
        User="redis",
        WorkingDir="/data",
        Volumes={"/data": {}},
    )


def etcd(layout: Layout) -> str:
    programs = with_libraries(find("usr/bin/etcd"), find("usr/bin/etcdctl"))
    return layout.add("etcd", [base(), layer(*programs)], Cmd=["etcd"])


def nats(layout: Layout) -> str:
    programs = with_libraries(find("usr/sbin/nats-server"))
    return layout.add("nats", [layer(*programs)], Entrypoint=["/usr/sbin/nats-server"])


def mariadb(layout: Layout) -> str:
    programs = with_libraries(find("usr/sbin/mariadbd"), find("usr/bin/mariadb"))
    return layout.add("mariadb", [base(), layer(*programs, directory("run/mysqld"))], Cmd=["mariadbd"])


def postgres_layers() -> list[bytes]:
    server = find("usr/lib/postgresql/*/bin/postgres")
    home = server.parents[1]
    parts = ("bin/initdb", "bin/psql", "bin/pgbench", "lib/plpgsql.so", "lib/dict_snowball.so")
    programs = with_libraries(
        server, find("usr/sbin/gosu"), find("usr/bin/setpriv"), *(find(_name(home / part)) for part in parts)
    )
    shared = find(f"usr/share/postgresql/{home.name}/postgres.bki").parent
    own = layer(
        *(
            file(_name(path), path.read_bytes())
            for path in sorted(shared.rglob("*"))
            if path.is_file() and "man" not in path.parts
        ),
        *(
            directory("usr/share/zoneinfo"),
            directory("run/postgresql", 0o3777, owner=999),
            directory(_POSTGRES_DATA, 0o1777, owner=999),
        ),
        file("usr/bin/locale", "#!/bin/sh\necho C\n", 0o755),
        file("docker-entrypoint.sh", _POSTGRES, 0o755),
    )
    return [layer(*programs), own]


def postgres(layout: Layout) -> str:
    home = find("usr/lib/postgresql/*/bin/postgres").parents[1]
    settings = {
        "Env": [f"PATH=/{_name(home)}/bin:/usr/sbin:/usr/bin:/bin", f"PGDATA={_POSTGRES_DATA}"],
        "Volumes": {_POSTGRES_DATA: {}},
        "StopSignal": "SIGINT",
    }
    layers = [base(), *postgres_layers()]
    return layout.add("postgres", layers, Entrypoint=["/docker-entrypoint.sh"], Cmd=["postgres"], **settings)


def layered(layout: Layout) -> str:
    """Twenty layers that add, replace and remove below /t."""
    again = layer(file("t/twice", "again"))
    layers = [
        base(),
        layer(
            *(
                file(f"t/{name}", "old")
                for name in ("gone/a", "emptied/a", "emptied/deep/a", "becomes-file/a", "becomes-folder", "reborn/a")
            )
        ),
        again,
        layer(
            file("t/.wh.gone"),
            file("t/emptied/-early", "new"),
            file("t/emptied/.wh..wh..opq"),
            file("t/.wh.twice"),
            file("t/.wh.reborn"),
        ),
        layer(
            file("t/becomes-file", "new"),
            directory("t/becomes-folder"),
            file("t/reborn/b", "new"),
            directory("t/sticky", 0o1777),
        ),
        layer(
            directory("t/closed", 0o555),
            file("t/closed/a", "a", 0o400),
            hardlink("t/b", "t/closed/a", 0o400),
            symlink("t/nowhere", "/no/such"),
        ),
        layer(
            file("t/sticky/a"),
            file(f"t/{'long' * 50}/{'ü' * 60}", "long"),
            entry("t/pipe", tarfile.FIFOTYPE),
            file("t/setuid", "x", 0o6755),
        ),
        *(layer(file(f"t/step{number}", str(number)), file(f"t/.wh.step{number - 2}")) for number in range(12)),
        again,
    ]
    return layout.add("layered", layers, Cmd=["sleep", "3600"])


def odd(layout: Layout) -> str:
    own = layer(
        file("capable/grep", busybox_program().read_bytes(), 0o755, {"security.capability": NET_RAW}),
        *(file("owned/near", "near", 0o600, owner=4242), file("owned/far", "far", 0o600, owner=FAR_OWNER)),
        entry("owned/null", tarfile.CHRTYPE, devmajor=1, devminor=3),
    )
    return layout.add(
        "odd",
        [base(), own],
        Cmd=["sleep", "3600"],
        User=f"{FAR_OWNER}:{FAR_OWNER}",
        StopSignal="SIGRTMIN+3",
        Volumes={"/tmp/": {}},
    )
