"""An image has the tags that people really write, and a typing error is none of them."""

import pytest

from kubette.oci import reference
from kubette.runtime.image import image_catalogue, image_commands

CATALOGUE = image_catalogue.entries(image_commands.Host(lambda name: f"/usr/bin/{name}"))

PUBLISHED = [
    "nginx",
    "nginx:1",
    "nginx:1.14.2",
    "nginx:1.16.1",
    "nginx:1.7.9",
    "nginx:1.25",
    "nginx:alpine",
    "nginx:1.27-alpine",
    "nginx:1.25-alpine3.18-slim",
    "nginx:stable-alpine",
    "nginx:mainline",
    "nginx:1.27.3-bookworm-perl",
    "httpd:2.4",
    "httpd:2.4.62-alpine",
    "busybox:1",
    "busybox:1.28",
    "busybox:1.36.1-glibc",
    "busybox:musl",
    "busybox:stable",
    "redis:7-alpine",
    "redis:6.2.6",
    "redis:5.0.4",
    "redis:7.2-bookworm",
    "alpine:3",
    "alpine:3.19",
    "alpine:3.20.1",
    "alpine:edge",
    "debian:12",
    "debian:12.5-slim",
    "debian:bookworm-slim",
    "debian:bookworm-20240211",
    "ubuntu:22.04",
    "ubuntu:20.04",
    "ubuntu:noble",
    "ubuntu:jammy-20240530",
    "python:3",
    "python:3.12-slim",
    "python:3.11.4-alpine3.18",
    "python:3.13.0rc1-slim-bookworm",
    "python:2.7",
    "python:slim",
    "hashicorp/http-echo",
    "hashicorp/http-echo:0.2.3",
    "hashicorp/http-echo:1.0.0",
    "registry.k8s.io/e2e-test-images/agnhost:2.53",
    "registry.k8s.io/e2e-test-images/agnhost:2.39",
    "registry.k8s.io/pause:3.10.1",
    "k8s.gcr.io/pause:3.2",
    "registry.k8s.io/etcd:3.6.4-0",
    "registry.k8s.io/coredns/coredns:v1.11.1",
    "registry.k8s.io/kube-proxy:v1.37.1",
    "registry.k8s.io/build-image/debian-base:bookworm-v1.0.4",
    "registry.k8s.io/nginx-slim:0.21",
    "registry.k8s.io/e2e-test-images/busybox:1.29-4",
    "perl:5.34.0",
    "node:20-alpine",
    "registry.k8s.io/e2e-test-images/jessie-dnsutils:1.7",
    "curlimages/curl",
    "curlimages/curl:8.5.0",
    "node:lts",
]
MISTYPED = [
    "nginx:1.161",
    "nginx:1.91",
    "nginx:1.14.22",
    "nginx:lates",
    "nginx:1.25-apline",
    "nginx:v1.25",
    "nginx:2",
    "nginx:1.25.",
    "busybox:1.366",
    "redis:77",
    "alpine:319",
    "ubuntu:2204",
    "python:312",
    "debian:bokworm",
    "registry.k8s.io/e2e-test-images/agnhost",
    "registry.k8s.io/etcd:latest",
    "registry.k8s.io/coredns/coredns:1.11.1",
    "registry.k8s.io/kube-proxy:v1.37",
]


@pytest.mark.parametrize("name", PUBLISHED)
def test_what_people_write_is_there(name: str) -> None:
    assert image_catalogue.find(CATALOGUE, reference.parse(name)) is not None


@pytest.mark.parametrize("name", MISTYPED)
def test_a_typing_error_is_no_tag(name: str) -> None:
    assert image_catalogue.find(CATALOGUE, reference.parse(name)) is None


def test_the_rule_reads_as_one_line() -> None:
    tags = CATALOGUE["docker.io/library/nginx"].tags
    assert str(tags).startswith("1.7 to 1.")
    assert str(tags).endswith(", latest, stable, mainline")
