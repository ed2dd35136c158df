"""Holds the objects that the handlers share: the catalogue, the admission chain, the authorizer and the clock.

They are built in `app.py` and read everywhere.
"""

import asyncio
import random
from collections.abc import Mapping
from dataclasses import dataclass, field

from aiohttp import web

from kubette.api import releases
from kubette.apimachinery import timestamps
from kubette.apimachinery.protobuf import Decoder
from kubette.apimachinery.request_info import RequestInfo
from kubette.component_base import version
from kubette.component_base.feature_gates import FeatureGates
from kubette.component_base.monitoring.metrics import Registry
from kubette.component_base.monitoring.queue_metrics import QueueMetrics
from kubette.kube_apiserver.admission.interfaces import Chain
from kubette.kube_apiserver.allocators.services import Reservation, ServiceAllocators
from kubette.kube_apiserver.audit.auditor import Auditor, NoAuditor
from kubette.kube_apiserver.audit.trail import UNRECORDED, Trail
from kubette.kube_apiserver.auth.interfaces import Authorizer, UserInfo
from kubette.kube_apiserver.batch import ALONE, Batch
from kubette.kube_apiserver.catalogue.definition import Definition
from kubette.kube_apiserver.catalogue.live import Catalogue
from kubette.kube_apiserver.catalogue.snapshot import Snapshot
from kubette.kube_apiserver.config import Config
from kubette.kube_apiserver.filters.negotiation import PLAIN, Form
from kubette.kube_apiserver.identity import Identity
from kubette.kube_apiserver.kinds.strategy import Context
from kubette.kube_apiserver.lister import Lister
from kubette.kube_apiserver.proxying.node_proxy import Dialer
from kubette.kube_apiserver.recent_requests import Entry
from kubette.kube_apiserver.storage.feed import Feed
from kubette.kube_apiserver.storage.staleness import Staleness
from kubette.stdx.clock import Clock

_UUID_FIXED_BITS = 0x00000000_0000_F000_C000_000000000000
_UUID_VERSION_4 = 0x00000000_0000_4000_8000_000000000000


@dataclass(slots=True)
class Core:
    """One API server."""

    config: Config
    catalogue: Catalogue
    chain: Chain
    authorizer: Authorizer
    feed: Feed
    staleness: Staleness
    clock: Clock
    rng: random.Random
    metrics: Registry
    lister: Lister
    identity: Identity
    dialer: Dialer
    features: FeatureGates
    tracks_fields: bool = True
    stopping: asyncio.Event = field(default_factory=asyncio.Event)
    allocators: ServiceAllocators | None = None
    auditor: Auditor | NoAuditor = field(default_factory=NoAuditor)
    requests_under_way: int = 0  # includes those that wait for a seat, but not long-running ones

    _protobuf: Decoder | None = None
    release: releases.Release = field(default_factory=lambda: releases.parse(version.git_version()))
    queues: QueueMetrics = field(init=False)

    def __post_init__(self) -> None:
        self.queues = QueueMetrics(self.metrics, self.clock.monotonic)

    @property
    def protobuf(self) -> Decoder:
        """Return the Protobuf decoder, which is loaded on first use."""
        if self._protobuf is None:
            self._protobuf = Decoder.load()
        return self._protobuf

    @property
    def resources(self) -> Snapshot:
        """Return the current snapshot of served resources. It may be replaced during any await."""
        return self.catalogue.current

    def now(self) -> str:
        """Return the current time in RFC 3339, in whole seconds."""
        return timestamps.format_time(self.clock.wall())

    async def signal_changes(self, group: str, resource: str, changed: asyncio.Event, period_s: float) -> None:
        """Set the event whenever an object of the resource changes, and at least once in each period."""
        found = self.resources.by_group(group, resource)
        while found is not None and found.store is not None:
            await found.store.wait_ready()
            changed.set()
            await found.store.cacher.wait_changed(found.store.cacher.end, asyncio.get_running_loop().time() + period_s)

    def new_uid(self) -> str:
        """Return a random UUID (RFC 9562 §5.4). Every request needs one, and `uuid.UUID` is several times slower."""
        bits = self.rng.getrandbits(128) & ~_UUID_FIXED_BITS | _UUID_VERSION_4
        text = f"{bits:032x}"
        return f"{text[:8]}-{text[8:12]}-{text[12:16]}-{text[16:20]}-{text[20:]}"


@dataclass(slots=True)
class Call:
    """The state of one request, as its verb's handler gets it."""

    core: Core
    request: web.BaseRequest
    info: RequestInfo
    user: UserInfo
    resource: Definition
    audit_id: str
    query: Mapping[str, str]
    form: Form = PLAIN
    warnings: list[str] = field(default_factory=list)
    trail: Trail = UNRECORDED
    recorded: Entry | None = None
    spelling: str = ""  # the source text of the field that is kept verbatim (`verbs/verbatim.py`)
    reservation: Reservation | None = None  # the allocations of a Service's write (`verbs/allocating.py`)
    webhooks_s: float = 0.0  # the time spent waiting for admission webhooks
    has_empty_overhead: bool = False  # A pod came with `overhead: {}`, which admission tells apart from none.
    batch: Batch = ALONE

    def context(self) -> Context:
        """Return the facts about the request that strategies may use."""
        user = self.user
        return Context(
            now=self.core.now(),
            username=user.name,
            uid=user.uid,
            groups=user.groups,
            extra={key: list(values) for key, values in user.extra.items()},
            minor=self.resource.minor,
            features=self.core.features,
            warn=self.warn,
        )

    def warn(self, message: str) -> None:
        """Add a Warning header, unless the response has it already."""
        if message not in self.warnings:
            self.warnings.append(message)
