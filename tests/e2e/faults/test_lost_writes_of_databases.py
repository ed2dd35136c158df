"""Real databases judge the power cut: those that sync lose no acknowledged write, and the others do."""

import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest

from harness.images import debian_images
from harness.images.oci_images import Layout, skopeo
from harness.processes.eventually import eventually

pytestmark = pytest.mark.needs("skopeo")

EXAMPLES = Path(__file__).parents[3] / "manifests/examples"
WRITES_MIN = 20
LOADING_CONFTEST = """
import pytest

@pytest.fixture
def kubette_cluster(kubette_cluster):
    def start(**settings):
        cluster = kubette_cluster(**settings)
        cluster.load({image!r})
        return cluster
    return start
"""


class Database(NamedTuple):
    """Shell commands for one pod. `write` prints the number of rows after each commit, until the power is cut."""

    image: str
    serve: str
    count: str
    write: str


def sqlite(pragmas):
    opened = "import sqlite3; db = sqlite3.connect('/data/db', isolation_level=None); "
    opened += f"db.executescript('{pragmas}; create table if not exists t (n)')"
    count = "print(db.execute('select count(*) from t').fetchone()[0])"
    insert = "db.execute('insert into t values (randomblob(99))')"
    write = f'python3 -uc "{opened}\nwhile True: {insert}; {count}"'
    return Database("python", "sleep 9999", f'python3 -c "{opened}; {count}"', write)


def postgres(flags):
    serve = "[ -d /data/pg ] || gosu postgres initdb --no-sync /data/pg; "
    serve += f"exec gosu postgres postgres -D /data/pg {flags}"
    psql = "psql -qAt -U postgres"
    count = f"{psql} -c 'create table if not exists t (n int)' -c 'select count(*) from t'"
    return Database("pg:1", serve, count, f"yes 'insert into t select count(*) + 1 from t returning n;' | {psql}")


def mariadb(flags):
    server = "mariadbd --user=root --datadir=/data --skip-grant-tables --innodb-log-file-size=8M"
    serve = f"[ -e /data/ibdata1 ] || {server} --bootstrap </dev/null; exec {server} {flags}"
    client = "mariadb --skip-column-names --unbuffered"
    table = "create database if not exists d; create table if not exists d.t (n int)"
    count = "select count(*) from d.t"
    write = f"yes 'insert into d.t values (1); {count};' | {client}"
    return Database("maria:1", serve, f"{client} -e '{table}; {count}'", write)


def redis(policy):
    serve = f"exec redis-server --save '' --appendonly yes --appendfsync {policy}"
    return Database("kv:1", serve, "redis-cli llen t", "redis-cli -r -1 rpush t row")


CAREFUL = {
    "sqlite-full": sqlite("pragma journal_mode=WAL; pragma synchronous=FULL"),
    "postgres-default": postgres(""),
    "redis-always": redis("always"),
    # The second flag makes it write its tables at once, which it does asynchronously.
    "mariadb-1": mariadb("--innodb-flush-log-at-trx-commit=1 --innodb-max-dirty-pages-pct-lwm=0.001"),
}
CARELESS = {
    "sqlite-off": sqlite("pragma synchronous=OFF"),
    "postgres-off": postgres("-c fsync=off"),
    "redis-no": redis("no"),
    # By default it would sync every second, and a cut just after that loses nothing.
    "mariadb-2": mariadb("--innodb-flush-log-at-trx-commit=2 --innodb-flush-log-at-timeout=2700"),
}


def archive(folder, build, name):
    path = folder / f"{build.__name__}.tar"
    skopeo("copy", build(Layout(folder / build.__name__)), f"docker-archive:{path}:{name}")
    return str(path)


@pytest.fixture(scope="module")
def own(new_cluster, tmp_path_factory):
    made = new_cluster("databases")
    made.up("--workers=1")
    folder = tmp_path_factory.mktemp("images")
    made("load", archive(folder, debian_images.postgres, "pg:1"))
    made("load", archive(folder, debian_images.redis, "kv:1"))
    made("load", archive(folder, debian_images.mariadb, "maria:1"))
    made.typed("node01", "mkdir -m 777 /var/log/acks")  # The fault spares /var/log.
    made.kubectl.wait("create", "serviceaccount/default")
    yield made
    made.remove()


def deploy(own, databases):
    for name, database in databases.items():
        head = {"apiVersion": "v1", "metadata": {"name": name}}
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        volumes = [
            {"name": "data", "persistentVolumeClaim": {"claimName": name}},
            {"name": "acks", "hostPath": {"path": "/var/log/acks"}},
        ]
        container = {"name": "main", "image": database.image, "command": ["sh", "-c", database.serve]}
        container["volumeMounts"] = [{"name": each["name"], "mountPath": f"/{each['name']}"} for each in volumes]
        pod = {"containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 0}
        own.kubectl.apply(head | {"kind": "PersistentVolumeClaim", "spec": claim}, head | {"kind": "Pod", "spec": pod})
        stored(own, name, database)


def stored(own, name, database):
    def count():
        return own.kubectl.run("exec", name, "--", "sh", "-c", database.count)

    return int(eventually(count, lambda done: done.stdout.strip().isdigit(), timeout_s=180).stdout)


def acknowledged(own, name):
    lines = (own.home / own.name / "machines/node01/var/log/acks" / name).read_text().split("\n")
    return [int(line) for line in lines[:-1] if line.isdigit()]


def losers_of_a_cut(own, databases):
    """Cut the power in the middle of the writes, and return the databases that lack an acknowledged one."""
    own("chaos", "disk", "w1", "lose-unsynced")
    for name, database in databases.items():
        own.kubectl.exec(name, f"exec > /acks/{name} 2>&1; ({database.write}) &")
    eventually(lambda: all(len(acknowledged(own, name)) >= WRITES_MIN for name in databases))
    proof = own("chaos", "kill", "w1")
    assert "node01 lost" in proof
    assert "were kept" not in proof, proof
    own("chaos", "heal")
    return {name for name, database in databases.items() if stored(own, name, database) < acknowledged(own, name)[-1]}


def test_only_the_databases_that_do_not_sync_lose_acknowledged_writes(own):
    deploy(own, CAREFUL | CARELESS)
    assert losers_of_a_cut(own, CAREFUL | CARELESS) == set(CARELESS)
    own.kubectl("delete", "pods", *CARELESS)


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_the_databases_that_sync_lose_nothing_in_twenty_cuts(own):
    deploy(own, CAREFUL)
    for _ in range(20):
        assert losers_of_a_cut(own, CAREFUL) == set()


def test_the_example_shows_that_jetstream_loses_acknowledged_messages(own, tmp_path):
    # Debian's release stands in for the one that the example pulls.
    image = archive(tmp_path, debian_images.nats, "nats:2.12.1")
    (tmp_path / "conftest.py").write_text(LOADING_CONFTEST.format(image=image))
    for name in ("test_jetstream.py", "jetstream.yaml"):
        shutil.copy(EXAMPLES / name, tmp_path)
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", "test_jetstream.py"]
    done = subprocess.run(command, cwd=tmp_path, env=own.environment, capture_output=True, text=True, check=False)
    assert re.search(r"AssertionError: JetStream has \d+ of \d+ acknowledged messages", done.stdout), done.stdout
    for worker in ("node01", "node02", "node03"):
        assert re.search(rf"{worker} lost [^;]*/streams/orders/msgs/1.blk", done.stdout)
