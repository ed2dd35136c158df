"""`crictl pull` and `rmi`."""

import getpass
import os

from kubette.cri import api_pb2
from kubette.runtime.crictl import config_files, selection
from kubette.runtime.crictl.client import Client, Failure, doing, for_each, remove_each, warn_of_difference
from kubette.runtime.crictl_options import Options

_PULL_S_MAX = 86400.0
_REMOVAL_S_MAX = 60.0


def pull(client: Client, options: Options) -> str:
    if not options.args:
        raise Failure("image name cannot be empty")
    if options.args[1:]:
        warn_of_difference("pulls nothing if it gets several images")
    with doing("load podSandboxConfig"):
        pod = config_files.pod(options.pod_config) if options.pod_config else None
    annotations = selection.pairs(options.annotation)

    def one(name: str) -> str:
        image = api_pb2.ImageSpec(image=name, annotations=annotations)
        with doing("pulling image"):
            return f"Image is up to date for {pull_image(client, options, image, pod)}"

    return for_each(options.args, one, "unable to pull the image(s)")


def pull_image(client: Client, options: Options, image: api_pb2.ImageSpec, pod: api_pb2.PodSandboxConfig | None) -> str:
    """Pull an image with the credentials of the command line, and return its reference."""
    if options.pull_timeout < 0:
        raise Failure("timeout should be bigger than 0")
    request = api_pb2.PullImageRequest(image=image, auth=_credentials(options), sandbox_config=pod)
    return str(client.call("PullImage", request, timeout_s=options.pull_timeout or _PULL_S_MAX).image_ref)


def ask_password(prompt: str) -> str:
    try:
        return getpass.getpass(prompt)
    except EOFError:
        raise Failure("cannot read the password: the input has ended") from None


def _credentials(options: Options) -> api_pb2.AuthConfig | None:
    creds = options.creds or os.environ.get("CRICTL_CREDS", "")
    auth = options.auth or os.environ.get("CRICTL_AUTH", "")
    if options.username and not os.isatty(0):
        raise Failure("cannot read the password: input is not a terminal")
    if options.username:
        return api_pb2.AuthConfig(username=options.username, password=ask_password("Enter Password:"))
    if creds and auth:
        raise Failure("both `--creds` and `--auth` are specified")
    if creds:
        username, _, password = creds.partition(":")
        if not username:
            raise Failure("username can't be empty")
        return api_pb2.AuthConfig(username=username, password=password)
    return api_pb2.AuthConfig(auth=auth) if auth else None


def rmi(client: Client, options: Options) -> str:
    def one(name: str) -> str:
        image = client.image(name)
        if not image.id:
            raise Failure(f"no such image {name}")
        request = api_pb2.RemoveImageRequest(image=api_pb2.ImageSpec(image=image.id))
        client.call("RemoveImage", request, timeout_s=_REMOVAL_S_MAX)
        return "\n".join(f"Deleted: {tag}" for tag in image.repo_tags or image.repo_digests or [image.id])

    names = options.args
    if options.all or options.prune:
        found = selection.images(client, "", ())
        if options.prune:
            used = {selection.image_id_of(client, container) for container in client.containers()}
            found = [image for image in found if not image.pinned and image.id not in used]
        names = [image.id for image in found]
    return remove_each(names, one, "images", takes_all=options.all or options.prune)
