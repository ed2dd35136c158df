"""Which Corefiles and which versions of etcd an upgrade accepts."""

import itertools
import re

from kubette.api.releases import Release
from kubette.kubeadm.upgrade import corefile_migration, etcd_policy


def test_each_release_on_the_way_names_what_it_cannot_migrate():
    for body, unknown in {
        '# whoami\n"log" whoami': [],
        "cache {\nsuccess 1\n}\nready": [],
        "whoami {\nodd\n}": ["whoami 1.11.4", "whoami 1.12.0"],
        "hosts {\n2001:db8::1 a\nodd\n}": ["odd 1.11.4", "odd 1.12.0"],
        "cache {\nnext\n}": ["next 1.11.4", "next 1.12.0"],
        "forward . a {\nnext\nfail_fast\n}": ["fail_fast 1.12.0"],
    }.items():
        found = corefile_migration.findings(f".:53 {{\n{body}\n}}", ["v1.11.3"], "v1.12.0", Release(1, 34, 0))
        named = re.findall(r'(?:Plugin|Option) "(\w+)".*? tool in (\d+\.\d+\.\d+)', str(found))
        assert [" ".join(pair) for pair in named] == unknown


def test_etcd_only_moves_forward_in_the_order_of_semantic_versions():
    tags = ["3.5.9", "3.5.10-2", "3.5.10-10", "3.5.10-alpha", "3.5.10-alpha.1", "v3.5.10_build", "3.6.0-0"]
    for desired, current in itertools.product(tags, tags):
        is_allowed = etcd_policy.reason_to_skip(desired, current) is None
        assert is_allowed == (tags.index(desired) >= tags.index(current)), (desired, current)
