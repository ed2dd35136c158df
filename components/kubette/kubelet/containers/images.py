"""Pulls a container's image as its policy asks, with back-off, limits and events (upstream: kubelet/images)."""

import asyncio
import base64
import contextlib
import json
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from kubette.api.caveats import Reason
from kubette.apimachinery import k8s
from kubette.component_base import logs
from kubette.cri import api_pb2, services
from kubette.kubelet.containers import event_texts
from kubette.kubelet.containers.backoff import KeyedBackoff
from kubette.kubelet.containers.pull_records import PullRecords
from kubette.kubelet.credential_providers import node_logins
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.decisions import image_access
from kubette.kubelet.decisions.image_access import Login, Source
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder
from kubette.kubelet.pods.start_error import StartError
from kubette.oci import credentials, errors, reference, store_client
from kubette.stdx import cluster_time, derived, system_errors
from kubette.stdx.clock import Clock
from kubette.stdx.token_bucket import TokenBucket

log = logs.logger(__name__)
PULLS_UNLIMITED = 64  # This limit applies if maxParallelImagePulls is unset.

ProvidedCredentials = Callable[[k8s.Pod, str], Awaitable[list[Login]]]


@dataclass(frozen=True, slots=True)
class ImageInfo:
    """Holds what a container's configuration needs to know about its image."""

    ref: str
    uid: int | None
    user: str
    stand_in: str = ""  # what runs instead of the real image, if anything
    needs_more_memory: bool = False  # The runtime raises a low memory limit for this stand-in.


class ImageManager:
    """Makes sure that the image of a container is present.

    `secret` returns a pull secret of a namespace, or None. `provided` asks the image credential providers.
    `login_directories` are searched for the node's config.json. Without `records`, every pod may use every image that
    the node has.
    """

    def __init__(
        self,
        cri: CriClient,
        recorder: EventRecorder,
        clock: Clock,
        release: tuple[int, int],
        pulls_max: int,
        limit: TokenBucket,
        secret: Callable[[k8s.Pod, str], Awaitable[k8s.ConfigMap | k8s.Secret | None]],
        provided: ProvidedCredentials | None,
        login_directories: Sequence[Path],
        records: PullRecords | None,
    ) -> None:
        self._records = records
        self._login_directories = login_directories
        self._provided = provided
        self._cri = cri
        self._recorder = recorder
        self._clock = clock
        self._release = release
        self._secret = secret
        self._backoff = KeyedBackoff()
        self._errors = derived.Dict[str, str]()
        self._limit = limit
        self._turn = asyncio.Semaphore(pulls_max or PULLS_UNLIMITED)

    async def ensure(self, pod: k8s.Pod, container: k8s.Container, sandbox: api_pb2.PodSandboxConfig) -> ImageInfo:
        """Return the container's image, and pull it first if the pull policy requires that. Raises StartError."""
        wanted = container["image"]
        name = container["name"]
        try:
            reference.parse(wanted)
        except reference.InvalidReference as error:
            text = f'Failed to apply default image tag "{wanted}": couldn\'t parse image name "{wanted}": {error}'
            self._recorder.pod(pod, WARNING, "InspectFailed", text, name)
            raise StartError("InvalidImageName", text) from error
        try:
            if self._records is not None:
                await self._records.settle_unfinished()
            image = await self._cri.image(with_tag(wanted))
        except CriError as error:
            text = f'Failed to inspect image "{wanted}": {error}'
            self._recorder.pod(pod, WARNING, "InspectFailed", text, name)
            raise StartError("ImageInspectError", text) from error
        policy = container.get("imagePullPolicy") or "IfNotPresent"
        if image is not None and policy != "Always" and not await self._must_pull(pod, wanted, image, policy):
            text = event_texts.already_present(wanted, is_verified=self._records is not None)
            self._recorder.pod(pod, NORMAL, "Pulled", _with_origin(text, image), name)
            return _info(image, image.id)
        if policy == "Never":  # The message does not reveal that the node has an image which the pod may not use.
            text = event_texts.never_present(wanted)
            self._recorder.pod(pod, WARNING, "ErrImageNeverPull", text, name)
            raise StartError("ErrImageNeverPull", text)
        ref = await self._pull(pod, container, sandbox)
        image = await self._cri.image(ref) or await self._cri.image(with_tag(wanted))
        return _info(image, ref) if image is not None else ImageInfo(ref, None, "")

    async def _must_pull(self, pod: k8s.Pod, wanted: str, present: api_pb2.Image, policy: str) -> bool:
        async def logins() -> list[Login]:
            return (await self._logins(pod, wanted))[0]

        if await _must_give_way(present, wanted, policy):
            return True
        return self._records is not None and await self._records.must_pull(wanted, present.id, logins)

    async def _pull(self, pod: k8s.Pod, container: k8s.Container, sandbox: api_pb2.PodSandboxConfig) -> str:
        wanted = container["image"]
        name = container["name"]
        key = f"{pod_spec.uid(pod)}_{wanted}"
        remaining_s = self._backoff.remaining_since_update_s(key, self._clock.monotonic() + cluster_time.lead_s())
        if remaining_s > 0:
            text = event_texts.pull_back_off(self._release, wanted, self._errors.get(key, ""))
            self._recorder.pod(pod, NORMAL, "BackOff", event_texts.pull_back_off(self._release, wanted, ""), name)
            raise StartError("ImagePullBackOff", text, remaining_s)
        self._recorder.pod(pod, NORMAL, "Pulling", f'Pulling image "{wanted}"', name)
        asked_at = self._clock.monotonic()
        async with self._turn:
            began_at = self._clock.monotonic()
            try:
                if not self._limit.accepts(began_at):
                    raise CriError("ResourceExhausted", "pull QPS exceeded")
                ref, image = await self._pull_and_record(pod, wanted, sandbox)
            except CriError as error:
                self._backoff.next(key, self._clock.monotonic() + cluster_time.lead_s())
                self._errors[key] = str(error)
                log.error("PullImage from image service failed", err=str(error), image=wanted)
                self._recorder.pod(pod, WARNING, "Failed", event_texts.failed_to_pull(wanted, str(error)), name)
                raise StartError("ErrImagePull", str(error)) from error
        now = self._clock.monotonic()
        self._backoff.forget(key)
        self._errors.pop(key, None)
        if self._cri.measures is not None:
            self._cri.measures.pulled(now - asked_at, image.size if image else 0)
        text = event_texts.pulled(self._release, wanted, now - began_at, now - asked_at, image.size if image else 0)
        self._recorder.pod(pod, NORMAL, "Pulled", _with_origin(text, image), name)
        if image is not None:
            self._report_caveats(pod, container, image)
        return ref

    async def _pull_and_record(
        self, pod: k8s.Pod, wanted: str, sandbox: api_pb2.PodSandboxConfig
    ) -> tuple[str, api_pb2.Image | None]:
        """Return the runtime's reference to the image, and the image. Raises CriError or StartError."""
        with contextlib.ExitStack() as stack:
            if self._records is not None:
                try:
                    stack.enter_context(self._records.intending(wanted))
                except OSError as error:
                    cause = f"failed to record image pull intent: {system_errors.of_transfer(error)}"
                    text = f'Failed to record image pull intent for container image "{wanted}": {cause}'
                    raise StartError(cause, text) from error
            ref, login = await self._pull_with_secrets(pod, with_tag(wanted), sandbox)
            if self._records is not None:
                self._records.record(wanted, ref, login.access())
            return ref, await self._cri.image(ref)

    def _report_caveats(self, pod: k8s.Pod, container: k8s.Container, image: api_pb2.Image) -> None:
        """Say so if a pull has succeeded only with the host's help."""
        wanted = container["image"]
        if services.HOST_LOGIN in image.spec.annotations:
            message = (
                f'Image "{wanted}" was pulled with your computer\'s login, which a real node lacks. {_advice(pod)}'
            )
            self._recorder.caveat(pod, Reason.HOST_LOGIN, message, container["name"])
        if services.NOT_PULLED in image.spec.annotations:
            message = (
                f'Image "{wanted}" is the one that you have loaded, because the cluster is offline. With '
                f"imagePullPolicy {container.get('imagePullPolicy')}, a real node runs the one from its registry."
            )
            self._recorder.caveat(pod, Reason.IMAGE_NOT_PULLED, message, container["name"])

    async def _logins(self, pod: k8s.Pod, image: str) -> tuple[list[Login], list[str]]:
        """Return the logins that fit the repository, and the names of the pull secrets that are missing."""
        fitting: list[Login] = []
        missing = []
        repository = reference.parse(image).repository
        for entry in pod["spec"].get("imagePullSecrets") or []:
            secret = await self._secret(pod, entry["name"])
            if secret is None:
                missing.append(entry["name"])
                log.warning("Image pull secret was not found", pod=pod_spec.key(pod), secrets=f"[{entry['name']}]")
                continue
            fitting += _logins_of(secret, repository)
        fitting += map(Login, node_logins.lookup(self._login_directories, repository))
        if self._provided is not None:
            fitting += await self._provided(pod, repository)
        return fitting, missing

    async def _pull_with_secrets(
        self, pod: k8s.Pod, image: str, sandbox: api_pb2.PodSandboxConfig
    ) -> tuple[str, Login]:
        """Try every login that fits the repository, and return the one that has worked too. The last error counts."""
        fitting, missing = await self._logins(pod, image)
        reports_only_failures = self._release >= (1, 37)
        if not reports_only_failures:
            self._report_missing_secrets(pod, missing)
        failure: CriError | None = None
        for login in fitting or [Login()]:
            auth = api_pb2.AuthConfig(**asdict(login.credentials)) if login.credentials else None
            try:
                return await self._cri.pull(image, auth, sandbox), login
            except CriError as error:
                failure = error
        assert failure is not None
        if reports_only_failures:
            self._report_missing_secrets(pod, missing)
        raise failure

    def _report_missing_secrets(self, pod: k8s.Pod, names: list[str]) -> None:
        if names:
            problem = f"Unable to retrieve some image pull secrets ({', '.join(names)})"
            text = f"{problem}; attempting to pull the image may not succeed."
            self._recorder.pod(pod, WARNING, "FailedToRetrieveImagePullSecret", text)

    def forget(self, uid: str) -> None:
        self._backoff.forget(f"{uid}_")
        for key in [k for k in self._errors if k.startswith(f"{uid}_")]:
            del self._errors[key]


def _advice(pod: k8s.Pod) -> str:
    if names := [entry.get("name", "") for entry in pod["spec"].get("imagePullSecrets") or ()]:
        return f"The pod's pull secrets ({', '.join(names)}) do not exist, or have no valid login for it."
    return "The pod needs a pull secret."


async def _must_give_way(image: api_pb2.Image, wanted: str, policy: str) -> bool:
    """Return whether the image is a stand-in to replace. It counts only while the real image is unavailable."""
    if services.STAND_IN not in image.spec.annotations:
        return False
    return not await store_client.why_stand_in(None if policy == "Never" else reference.parse(with_tag(wanted)))


def _info(image: api_pb2.Image, ref: str) -> ImageInfo:
    uid = image.uid.value if image.HasField("uid") else None
    annotations = image.spec.annotations
    stand_in = annotations.get(services.STAND_IN, "")
    return ImageInfo(ref or image.id, uid, image.username, stand_in, services.NEEDS_MORE_MEMORY in annotations)


def with_tag(image: str) -> str:
    """Add the default tag, so that `nginx` becomes `nginx:latest`. A short name stays short."""
    return image if "@" in image or ":" in image.rsplit("/", 1)[-1] else f"{image}:latest"


def _with_origin(text: str, image: api_pb2.Image | None) -> str:
    """Append the image's origin, as kubette's runtime reports it, to upstream's message."""
    origin = "" if image is None else image.spec.annotations.get(services.PROVIDED_BY, "")
    return f"{text.removesuffix('.')}. {origin[0].upper()}{origin[1:]}." if origin else text


def _logins_of(secret: k8s.ConfigMap | k8s.Secret, repository: str) -> list[Login]:
    """Return a pull secret's logins for a repository, the most specific first."""
    data = secret.get("data") or {}
    try:
        content = json.loads(base64.b64decode(data.get(".dockerconfigjson") or data.get(".dockercfg") or ""))
        found = credentials.matching(content if ".dockerconfigjson" in data else {"auths": content}, repository)
    except (ValueError, errors.ImageError) as error:
        log.warning("Image pull secret was not understood", secret=secret["metadata"]["name"], err=error)
        return []
    metadata = secret["metadata"]
    source = Source(uid=metadata["uid"], namespace=metadata["namespace"], name=metadata["name"])
    return [Login(one, secret={**source, "credentialHash": image_access.credential_hash(one)}) for one in found]
