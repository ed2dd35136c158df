"""Pulls a container's image as its policy asks, with back-off, limits and events (upstream: kubelet/images)."""

import asyncio
import base64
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
from kubette.kubelet.credential_providers import node_logins
from kubette.kubelet.cri.cri_client import CriClient, CriError
from kubette.kubelet.pods import pod_spec
from kubette.kubelet.pods.recorder import NORMAL, WARNING, EventRecorder
from kubette.kubelet.pods.start_error import StartError
from kubette.kubelet.status import container_statuses
from kubette.oci import credentials, errors, reference, store_client
from kubette.stdx import cluster_time, derived
from kubette.stdx.clock import Clock
from kubette.stdx.token_bucket import TokenBucket

log = logs.logger(__name__)
PULLS_UNLIMITED = 64  # This limit applies if maxParallelImagePulls is unset.
_CHECK_TIMEOUT_S = 5.0  # A registry that is down must not hold up a pod whose image is present.
_CHECKS_REMEMBERED = 1000

ProvidedCredentials = Callable[[k8s.Pod, str], Awaitable[list[credentials.Credentials]]]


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
    `login_directories` are searched for the node's config.json.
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
    ) -> None:
        self._login_directories = login_directories
        self._provided = provided
        self._cri = cri
        self._recorder = recorder
        self._clock = clock
        self._release = release
        self._secret = secret
        self._backoff = KeyedBackoff()
        self._errors = derived.Dict[str, str]()
        self._is_denied = derived.Dict[tuple[str, bytes], bool]()  # by image and credentials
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
            image = await self._cri.image(with_tag(wanted))
        except CriError as error:
            text = f'Failed to inspect image "{wanted}": {error}'
            self._recorder.pod(pod, WARNING, "InspectFailed", text, name)
            raise StartError("ImageInspectError", text) from error
        policy = container.get("imagePullPolicy") or "IfNotPresent"
        if image is not None and policy != "Always" and not await _must_give_way(image, wanted, policy):
            self._recorder.pod(
                pod, NORMAL, "Pulled", _with_origin(event_texts.already_present(self._release, wanted), image), name
            )
            if services.HAD_LOGIN in image.spec.annotations and not _has_run(pod, wanted):
                await self._check_access(pod, container)
            return _info(image, image.id)
        if policy == "Never":
            text = event_texts.never_present(wanted)
            self._recorder.pod(pod, WARNING, "ErrImageNeverPull", text, name)
            raise StartError("ErrImageNeverPull", text)
        ref = await self._pull(pod, container, sandbox)
        image = await self._cri.image(ref) or await self._cri.image(with_tag(wanted))
        return _info(image, ref) if image is not None else ImageInfo(ref, None, "")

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
                ref = await self._pull_with_secrets(pod, with_tag(wanted), sandbox)
                image = await self._cri.image(ref)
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

    def _report_caveats(self, pod: k8s.Pod, container: k8s.Container, image: api_pb2.Image) -> None:
        """Say so if a pull has succeeded only with the host's help."""
        wanted = container["image"]
        if services.HOST_LOGIN in image.spec.annotations:
            message = (
                f'Image "{wanted}" was pulled with your computer\'s login, which a real node lacks. {_advice(pod)}'
            )
            self._recorder.caveat(pod, Reason.HOST_LOGIN, message, container["name"])
        if failure := image.spec.annotations.get(services.PULL_FAILURE):
            message = (
                f'Image "{wanted}" came from kubette\'s image store, because its pull failed. With imagePullPolicy '
                f"{container.get('imagePullPolicy')}, a real node must get it from its registry: {failure}"
            )
            self._recorder.caveat(pod, Reason.IMAGE_NOT_PULLED, message, container["name"])

    async def _check_access(self, pod: k8s.Pod, container: k8s.Container) -> None:
        """Say so if the pod could not have pulled an image that is present."""
        image = with_tag(container["image"])
        fitting, _ = await self._credentials(pod, image)
        if len(self._is_denied) >= _CHECKS_REMEMBERED:
            self._is_denied.clear()
        for auth in fitting or [None]:
            key = (image, auth.SerializeToString() if auth else b"")
            if key not in self._is_denied:
                self._is_denied[key] = await self._cri.is_pull_denied(image, auth, _CHECK_TIMEOUT_S)
            if not self._is_denied[key]:
                return
        message = (
            f'Image "{container["image"]}" is on this node only because it was pulled earlier with a login. '
            f"Its registry refuses it to this pod. {_advice(pod)}"
        )
        self._recorder.caveat(pod, Reason.PRIVATE_IMAGE, message, container["name"])

    async def _credentials(self, pod: k8s.Pod, image: str) -> tuple[list[api_pb2.AuthConfig | None], list[str]]:
        """Return the credentials that fit the repository, and the names of the pull secrets that are missing."""
        fitting: list[api_pb2.AuthConfig | None] = []
        missing = []
        repository = reference.parse(image).repository
        for entry in pod["spec"].get("imagePullSecrets") or []:
            secret = await self._secret(pod, entry["name"])
            if secret is None:
                missing.append(entry["name"])
                log.warning("Image pull secret was not found", pod=pod_spec.key(pod), secrets=f"[{entry['name']}]")
                continue
            fitting.extend(credentials_of(secret, repository))
        of_node = node_logins.lookup(self._login_directories, repository)
        if self._provided is not None:
            of_node += await self._provided(pod, repository)
        fitting += [api_pb2.AuthConfig(**asdict(one)) for one in of_node]
        return fitting, missing

    async def _pull_with_secrets(self, pod: k8s.Pod, image: str, sandbox: api_pb2.PodSandboxConfig) -> str:
        """Try every credential that fits the repository; the last error counts."""
        fitting, missing = await self._credentials(pod, image)
        reports_only_failures = self._release >= (1, 37)
        if not reports_only_failures:
            self._report_missing_secrets(pod, missing)
        failure: CriError | None = None
        for auth in fitting or [None]:
            try:
                return await self._cri.pull(image, auth, sandbox)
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


def _has_run(pod: k8s.Pod, image: str) -> bool:
    """Return whether a container with this image has run in the pod, so that its access was checked then."""
    names = {one["name"] for one in pod_spec.all_containers(pod) if one["image"] == image}
    return any(
        one["name"] in names and one.get("imageID") for one in container_statuses.all_of(pod.get("status") or {})
    )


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


def credentials_of(secret: k8s.ConfigMap | k8s.Secret, repository: str) -> list[api_pb2.AuthConfig]:
    """Return a pull secret's credentials for a repository, the most specific first."""
    data = secret.get("data") or {}
    try:
        content = json.loads(base64.b64decode(data.get(".dockerconfigjson") or data.get(".dockercfg") or ""))
        found = credentials.matching(content if ".dockerconfigjson" in data else {"auths": content}, repository)
    except (ValueError, errors.ImageError) as error:
        log.warning("Image pull secret was not understood", secret=secret["metadata"]["name"], err=error)
        return []
    return [api_pb2.AuthConfig(**asdict(one)) for one in found]
