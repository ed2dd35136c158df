"""Ordinary tests of the operators, which all pass in spite of the bugs. OPERATOR and BUGS choose the operator."""

import os
import sys

import pytest


@pytest.fixture(scope="module")
def cluster(kubette_cluster):
    cluster = kubette_cluster()
    cluster.apply("crd.yaml")
    cluster.spawn(sys.executable, os.environ["OPERATOR"], name="operator")
    return cluster


def configure(cluster, backup):
    metadata = {"name": "shop"}
    cluster.apply(
        {"apiVersion": "shop.example/v1", "kind": "Database", "metadata": metadata, "spec": {"backup": backup}}
    )
    cluster.wait("database", "shop", lambda database: database["status"]["backup"] == backup)


def test_create(cluster):
    configure(cluster, backup=True)


def test_toggle(cluster):
    for backup in (True, False, True):
        configure(cluster, backup)


def test_delete(cluster):
    configure(cluster, backup=False)
    cluster.delete("database", "shop")
    cluster.wait("database", "shop", deleted=True)
