"""Pure: the image catalogue: which programs of the machine stand in for an image.

It is for the cluster's own images and for work without a network (`images` has the rule). An entry says what the
image's configuration would say (entrypoint, command, environment, stop signal, user) and which programs are at which
paths of its tree. A program is one of three: ours by name (a console script: `ours`), the machine's own (`host`), or a
stand-in for a program the machine does not have. `described` says in words which; the words travel in the image's
annotations, so that the kubelet's Pulled event can repeat them. Nothing pretends to be what it is not. An image has the
tags that its makers publish, by the rules of `image_tags`.

Digests are the SHA-256 of the entry with its tag: stable over machines, restarts and pulls, as upstream's are over
registries.
"""

import hashlib
import json
from dataclasses import asdict, dataclass, replace

from kubette.oci.reference import Reference
from kubette.runtime.image import component_contents, image_commands, image_tags
from kubette.runtime.image.component_contents import Contents
from kubette.runtime.image.image_commands import Commands, Host
from kubette.runtime.image.image_tags import Tags

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
VERSION_VARIABLE = "KUBETTE_KUBERNETES_VERSION"
_WHOLE_SYSTEM = Contents(tools=None)


@dataclass(frozen=True, slots=True)
class Image:
    """Holds the `config` of an OCI image, and the files and programs that stand in for its layers."""

    repository: str
    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()
    env: tuple[tuple[str, str], ...] = (("PATH", PATH),)
    working_dir: str = ""
    user: str = ""
    stop_signal: str = "SIGTERM"
    # Paths in the image's tree: `ours:NAME` a program of ours, `module:function` a stand-in.
    programs: tuple[tuple[str, str], ...] = ()
    # Text files of the image, path -> content; a directory ends in a slash.
    files: tuple[tuple[str, str], ...] = ()
    # Symbolic links of the image, path -> target.
    links: tuple[tuple[str, str], ...] = ()
    size: int = 0
    kubernetes: bool = False  # the tag is the Kubernetes release the program runs as
    version_variable: str = ""  # where the program reads its tag
    tags: Tags | None = None  # the tags that exist; Kubernetes' images have those of its releases
    described: str = "the catalogue"
    pinned: bool = False
    contents: Contents = _WHOLE_SYSTEM

    @property
    def component(self) -> str:
        return self.repository.rpartition("/")[2]

    def at(self, tag: str) -> "Image":
        """Return this image with what it has under a tag."""
        return self._with(component_contents.of(self.component, tag)) if _follows_upstream(self) else self

    def variants(self) -> list["Image"]:
        """Return every image that `at` can return."""
        if not _follows_upstream(self):
            return [self]
        return [self._with(contents) for contents in component_contents.variants(self.component)]

    def _with(self, contents: Contents) -> "Image":
        programs = tuple(one for one in self.programs if one[1].removeprefix("ours:") not in contents.without)
        return replace(self, programs=programs, contents=contents)

    def digest(self, tag: str) -> str:
        """Return the `sha256:…` digest of this image at a tag."""
        # The set of other tags must not affect this tag's digest.
        content = json.dumps({**asdict(self), "tags": [], "tag": tag}, sort_keys=True).encode()
        return "sha256:" + hashlib.sha256(content).hexdigest()

    def having(self, commands: Commands) -> "Image":
        """Return this image with more commands."""
        return replace(
            self,
            programs=self.programs + commands.programs,
            files=self.files + commands.files,
            links=self.links + commands.links,
        )

    def id(self, tag: str) -> str:
        """Return the image's ID. As upstream, it differs from the digest of the manifest."""
        return "sha256:" + hashlib.sha256(b"config " + self.digest(tag).encode()).hexdigest()

    def environment(self, tag: str) -> dict[str, str]:
        """Return the image's environment, which tells a program the release that its tag names."""
        return {
            **dict(self.env),
            **({self.version_variable: tag} if self.version_variable and tag[:1] in "v0123456789" else {}),
        }


_WELCOME = """<!DOCTYPE html>
<html>
<head>
<title>Welcome to nginx!</title>
<style>
html { color-scheme: light dark; }
body { width: 35em; margin: 0 auto;
font-family: Tahoma, Verdana, Arial, sans-serif; }
</style>
</head>
<body>
<h1>Welcome to nginx!</h1>
<p>This page is served from the image catalogue of kubette, in nginx's place.</p>
</body>
</html>
"""
_HTTPD_PAGE = "<html><body><h1>It works!</h1></body></html>\n"
_WEB = "kubette.runtime.stand_ins.web_server"
_AGNHOST = "kubette.runtime.stand_ins.agnhost:main"


def _kubernetes(name: str, size: int) -> Image:
    return Image(
        f"registry.k8s.io/{name}",
        command=(name,),
        programs=((f"/usr/local/bin/{name}", f"ours:{name}"),),
        size=size,
        kubernetes=True,
        version_variable=VERSION_VARIABLE,
        described=f"the catalogue (kubette's {name})",
    )


def _shell(repository: str, tags: Tags, command: str, size: int) -> Image:
    name = repository.rpartition("/")[2]
    return Image(
        repository,
        command=(command,),
        size=size,
        tags=tags,
        described=f"the catalogue (the machine's own shell and tools in place of {name}'s)",
    )


def _web(repository: str, tags: Tags, host: Host) -> Image:
    if repository.endswith("/httpd"):
        return Image(
            repository,
            command=("httpd-foreground",),
            env=(("PATH", f"/usr/local/apache2/bin:{PATH}"), ("HTTPD_PREFIX", "/usr/local/apache2")),
            working_dir="/usr/local/apache2",
            stop_signal="SIGWINCH",
            programs=(
                ("/usr/local/apache2/bin/httpd", f"{_WEB}:httpd"),
                ("/usr/local/bin/httpd-foreground", f"{_WEB}:httpd_foreground"),
            ),
            files=(("/usr/local/apache2/htdocs/index.html", _HTTPD_PAGE), ("/usr/local/apache2/logs/", "")),
            size=57_800_000,
            tags=tags,
            described="the catalogue (a stand-in web server in place of httpd)",
        )
    real = host.which("nginx")
    return Image(
        repository,
        entrypoint=("/docker-entrypoint.sh",),
        command=("nginx", "-g", "daemon off;"),
        env=(("PATH", PATH), ("NGINX_VERSION", "1.27.3")),
        stop_signal="SIGQUIT",
        programs=() if real else (("/usr/sbin/nginx", f"{_WEB}:nginx"),),
        files=(
            ("/docker-entrypoint.sh", '#!/bin/sh\nset -e\nexec "$@"\n'),
            ("/usr/share/nginx/html/index.html", _WELCOME),
            (
                "/usr/share/nginx/html/50x.html",
                (
                    "<!DOCTYPE html>\n<html><head><title>Error</title></head><body><h1>An error "
                    "occurred.</h1></body></html>\n"
                ),
            ),
            ("/etc/nginx/conf.d/default.conf", _NGINX_DEFAULT),
            ("/etc/nginx/nginx.conf", _NGINX_CONF),
            ("/var/log/nginx/", ""),
            ("/var/cache/nginx/", ""),
        ),
        size=72_100_000,
        tags=tags,
        described="the catalogue (the machine's nginx)"
        if real
        else "the catalogue (a stand-in web server in place of nginx)",
    )


_NGINX_CONF = """user  root;
worker_processes  auto;
error_log  /dev/stderr notice;
pid        /run/nginx.pid;
events { worker_connections  1024; }
http {
    include       /etc/mime.types*;
    default_type  application/octet-stream;
    access_log  /dev/stdout combined;
    sendfile        on;
    keepalive_timeout  65;
    include /etc/nginx/conf.d/*.conf;
}
"""
_NGINX_DEFAULT = """server {
    listen       80;
    server_name  localhost;
    location / {
        root   /usr/share/nginx/html;
        index  index.html index.htm;
    }
}
"""


def _of_the_machine() -> list[Image]:
    """Return the images that run one of the machine's own programs, which is the first word of their command."""
    images = [
        Image("docker.io/library/redis", command=("redis-server",), size=45_900_000, tags=image_tags.REDIS),
        Image("docker.io/library/perl", command=("perl", "-de0"), size=340_000_000, tags=image_tags.PERL),
        Image("docker.io/library/node", command=("node",), size=385_000_000, tags=image_tags.NODE),
    ]
    return [replace(image, described=f"the catalogue (the machine's {image.command[0]})") for image in images]


def _curl(host: Host) -> Image:
    program = "the machine's curl" if host.which("curl") else "a stand-in for curl"
    return Image(
        "docker.io/curlimages/curl",
        entrypoint=("/entrypoint.sh",),
        command=("curl",),
        files=(("/entrypoint.sh", '#!/bin/sh\ncommand -v "$1" >/dev/null 2>&1 || set -- curl "$@"\nexec "$@"\n'),),
        size=9_900_000,
        tags=image_tags.CURL,
        described=f"the catalogue ({program})",
    )


def _commands(repository: str, host: Host) -> Commands:
    """Return the real image's commands that the machine lacks, or whose version on the machine will not do."""
    match repository.rpartition("/")[2]:
        case "busybox" | "alpine":
            return image_commands.of_busybox(host)
        # These two are built on Alpine.
        case "curl":
            return image_commands.of_busybox(host) + image_commands.missing(host, "curl")
        case "agnhost":
            return image_commands.of_busybox(host) + image_commands.missing(host, "curl", "dig")
        case "jessie-dnsutils":
            return image_commands.missing(host, "dig", "hostname", "ip", "ping", "ps")
        case "nginx" | "httpd":  # Their Alpine variants have wget.
            return image_commands.missing(host, "curl", "hostname", "wget")
        case "python":
            return image_commands.of_python(host) + image_commands.missing(host, "curl", "hostname", "ps", "wget")
        case "fedora":
            return image_commands.bash_as_sh(host) + image_commands.missing(host, "curl")
        case "debian" | "ubuntu":
            return image_commands.missing(host, "hostname", "which")
    return Commands()


def _of_the_task_pages() -> list[Image]:
    """Return the small images that the task pages of Kubernetes' documentation use."""
    return [
        _shell("docker.io/library/fedora", image_tags.FEDORA, "/bin/bash", 59_000_000),
        _shell("gcr.io/google-containers/busybox", image_tags.BUSYBOX, "sh", 1_150_000),
        _shell("gcr.io/google_containers/busybox", image_tags.BUSYBOX, "sh", 1_150_000),
        _pause("gcr.io/google-containers/pause"),
        _pause("gcr.io/google_containers/pause"),
        Image(
            "registry.k8s.io/serve_hostname",
            entrypoint=("/agnhost", "serve-hostname"),
            programs=(("/agnhost", _AGNHOST),),
            size=1_800_000,
            tags=image_tags.SERVE_HOSTNAME,
            described="the catalogue (a stand-in for serve_hostname)",
        ),
        Image(
            "gcr.io/google-samples/hello-app",
            command=("/hello-app",),
            programs=(("/hello-app", "kubette.runtime.stand_ins.hello_app:main"),),
            size=13_000_000,
            version_variable="KUBETTE_HELLO_APP_VERSION",
            tags=image_tags.HELLO_APP,
            described="the catalogue (a stand-in for hello-app)",
        ),
        Image(
            "docker.io/polinux/stress",
            command=("bash",),
            programs=(("/usr/local/bin/stress", "kubette.runtime.stand_ins.stress:main"),),
            size=4_000_000,
            tags=image_tags.STRESS,
            described="the catalogue (a stand-in for stress)",
        ),
        Image(
            "docker.io/vish/stress",
            entrypoint=("/stress",),
            programs=(("/stress", "kubette.runtime.stand_ins.stress:vish"),),
            size=1_600_000,
            tags=image_tags.LATEST_ONLY,
            described="the catalogue (a stand-in for stress)",
        ),
    ]


def _pause(repository: str) -> Image:
    return Image(
        repository,
        entrypoint=("/pause",),
        programs=(("/pause", "kubette.runtime.stand_ins.pause:main"),),
        size=320_000,
        tags=image_tags.PAUSE,
    )


def _of_the_cluster() -> list[Image]:
    return [
        _kubernetes("kube-apiserver", 27_100_000),
        _kubernetes("kube-controller-manager", 22_800_000),
        _kubernetes("kube-scheduler", 17_400_000),
        _kubernetes("kube-proxy", 26_000_000),
        Image(
            "registry.k8s.io/etcd",
            command=("etcd",),
            programs=tuple((f"/usr/local/bin/{name}", f"ours:{name}") for name in ("etcd", "etcdctl", "etcdutl")),
            size=22_900_000,
            version_variable="KUBETTE_ETCD_VERSION",
            tags=image_tags.ETCD,
            described="the catalogue (kubette's etcd)",
        ),
        Image(
            "registry.k8s.io/coredns/coredns",
            entrypoint=("/coredns",),
            programs=(("/coredns", "ours:coredns"),),
            size=22_400_000,
            version_variable="KUBETTE_COREDNS_VERSION",
            tags=image_tags.COREDNS,
            described="the catalogue (kubette's cluster DNS in place of CoreDNS)",
        ),
        replace(_pause("registry.k8s.io/pause"), pinned=True),
    ]


def entries(host: Host) -> dict[str, Image]:
    """Return the catalogue of a machine, by repository."""
    images = [
        *_of_the_cluster(),
        _shell("docker.io/library/busybox", image_tags.BUSYBOX, "sh", 2_160_000),
        _shell("docker.io/library/alpine", image_tags.ALPINE, "/bin/sh", 3_640_000),
        _shell("docker.io/library/debian", image_tags.DEBIAN, "bash", 49_300_000),
        _shell("registry.k8s.io/build-image/debian-base", image_tags.DEBIAN_BASE, "bash", 32_100_000),
        # The images of upstream's own tutorials and tests.
        _shell("registry.k8s.io/busybox", image_tags.BUSYBOX, "sh", 1_150_000),
        _shell("registry.k8s.io/e2e-test-images/busybox", image_tags.TEST_IMAGE, "sh", 730_000),
        _shell("registry.k8s.io/e2e-test-images/jessie-dnsutils", image_tags.TEST_IMAGE, "sh", 112_000_000),
        _web("registry.k8s.io/nginx-slim", image_tags.NGINX_SLIM, host),
        _web("registry.k8s.io/e2e-test-images/nginx", image_tags.TEST_IMAGE, host),
        _web("registry.k8s.io/e2e-test-images/httpd", image_tags.TEST_IMAGE, host),
        _shell("docker.io/library/ubuntu", image_tags.UBUNTU, "/bin/bash", 29_700_000),
        Image(
            "docker.io/library/python",
            command=("python3",),
            size=362_000_000,
            tags=image_tags.PYTHON,
            described="the catalogue (the machine's own Python)",
        ),
        _curl(host),
        _web("docker.io/library/nginx", image_tags.NGINX, host),
        _web("docker.io/library/httpd", image_tags.HTTPD, host),
        Image(
            "registry.k8s.io/e2e-test-images/agnhost",
            entrypoint=("/agnhost",),
            command=("pause",),
            programs=(("/agnhost", _AGNHOST),),
            size=52_000_000,
            tags=image_tags.AGNHOST,
            described="the catalogue (a stand-in for agnhost)",
        ),
        Image(
            "docker.io/hashicorp/http-echo",
            entrypoint=("/http-echo",),
            programs=(("/http-echo", "kubette.runtime.stand_ins.http_echo:main"),),
            size=4_600_000,
            tags=image_tags.HTTP_ECHO,
            described="the catalogue (a stand-in for http-echo)",
        ),
    ]
    images += _of_the_task_pages()
    images += [image for image in _of_the_machine() if host.which(image.command[0])]
    found = {image.repository: image.having(_commands(image.repository, host)) for image in images}
    # The names the same images go by elsewhere.
    for old, new in (("k8s.gcr.io", "registry.k8s.io"),):
        found.update({r.replace(new, old, 1): i for r, i in list(found.items()) if r.startswith(new)})
    return found


def find(catalogue: dict[str, Image], reference: Reference) -> Image | None:
    """Return the entry of a reference, or None if there is no such image, tag or digest."""
    image = catalogue.get(reference.repository)
    if image is None:
        return None
    if image.kubernetes and reference.tag and not _is_release(reference.tag):
        return None
    if reference.tag and image.tags is not None and reference.tag not in image.tags:
        return None
    return image.at(reference.tag)


def is_the_clusters_own(image: Image) -> bool:
    """Return whether our programs replace this image even where the real one could be pulled."""
    return image.pinned or any(program.startswith("ours:") for _, program in image.programs)


def _follows_upstream(image: Image) -> bool:
    """Return whether the image has only the tools of the real one. Other stand-ins have all of the machine's."""
    return is_the_clusters_own(image) or image.component == "pause"


def _is_release(tag: str) -> bool:
    """Return whether the tag names a release, such as `v1.31.0`. Kubernetes' images have no tags like `latest`."""
    parts = tag.removeprefix("v").split("-")[0].split(".")
    return tag.startswith("v") and len(parts) == 3 and all(p.isdigit() for p in parts)
