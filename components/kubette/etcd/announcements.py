"""Logs a member's lifecycle events in upstream's words, because operators and their tools look for these lines."""

import contextlib
import glob
import sys
from collections.abc import Iterator

from kubette.component_base import logs
from kubette.component_base.cli.flags import format_duration
from kubette.etcd.options.config import Config
from kubette.stdx import go_urls

log = logs.logger(__name__)


def starting(config: Config, version: str) -> None:
    """Log the version and the options that the server starts with."""
    # pathlib's glob would raise an error for an unreadable directory.
    is_initialized = bool(glob.glob(f"{glob.escape(config.wal_dir)}/*.wal"))
    log.info(
        "starting an etcd server",
        etcd_version=version,
        git_sha="kubette",
        go_version=f"python{sys.version.split()[0]}",
        member_initialized=is_initialized,
        name=config.name,
        data_dir=config.data_dir,
        wal_dir=config.wal_dir,
        force_new_cluster=config.force_new_cluster,
        heartbeat_interval=format_duration(config.heartbeat_s),
        election_timeout=format_duration(config.election_s),
        initial_election_tick_advance=config.tick_advance,
        snapshot_count=config.snapshot_count,
        initial_advertise_peer_urls=config.advertise_peer_urls,
        listen_peer_urls=config.listen_peer_urls,
        advertise_client_urls=config.advertise_client_urls,
        listen_client_urls=config.listen_client_urls,
        listen_metrics_urls=config.listen_metrics_urls,
        cors=config.cors,
        host_whitelist=config.host_whitelist,
        initial_cluster="" if is_initialized else config.initial_cluster,
        initial_cluster_state="new" if config.new_cluster else "existing",
        initial_cluster_token=config.token,
        quota_backend_bytes=config.quota_bytes,
        pre_vote=config.pre_vote,
    )


def started(member: int, cluster: int, committed: int, is_initialized: bool) -> None:
    """Log the member ID and the cluster ID that the member starts or restarts with."""
    who = {"cluster_id": f"{cluster:x}", "local_member_id": f"{member:x}"}
    if is_initialized:
        log.info("restarting local member", **who, commit_index=committed)
    else:
        log.info("starting local member", **who)


def serving_members(url: str) -> None:
    log.info("serving peer traffic", address=go_urls.parse(url).host)


def serving_clients(url: str, traffic: str) -> None:
    how = "securely" if url.startswith(("https:", "unixs:")) else "insecurely; this is strongly discouraged!"
    log.info(f"serving client traffic {how}", traffic=traffic, address=go_urls.parse(url).host)


@contextlib.contextmanager
def closing(config: Config) -> Iterator[None]:
    """Log the beginning and the end of a member's shutdown around the block."""
    whose = {"name": config.name, "data_dir": config.data_dir}
    urls = {"advertise_peer_urls": config.advertise_peer_urls, "advertise_client_urls": config.advertise_client_urls}
    log.info("closing etcd server", **whose, **urls)
    yield
    log.info("closed etcd server", **whose, **urls)
