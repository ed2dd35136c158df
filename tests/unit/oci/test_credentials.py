"""Which login is for which image: the examples of Kubernetes' documentation, and Docker Hub's many names."""

import pytest

from kubette.oci import credentials
from kubette.oci.errors import ImageError


@pytest.mark.parametrize(
    ("address", "repository", "fits"),
    [
        ("https://index.docker.io/v1/", "docker.io/library/nginx", True),
        ("docker.io", "registry-1.docker.io/me/app", True),
        ("*.kubernetes.io", "abc.kubernetes.io/a", True),
        ("*.kubernetes.io", "kubernetes.io/a", False),
        ("*.kubernetes.io", "abc.def.kubernetes.io/a", False),
        ("*-good.kubernetes.io", "prefix-good.kubernetes.io/a", True),
        ("my-registry.io/images", "my-registry.io/images/a", True),
        ("my-registry.io/images", "my-registry.io/other", False),
        ("localhost:5000", "localhost:5001/a", False),
    ],
)
def test_an_entry_covers(address: str, repository: str, fits: bool) -> None:
    assert credentials.covers(address, repository) == fits


def test_the_most_specific_entry_comes_first_and_an_empty_one_not_at_all() -> None:
    auths = {"https://a.io": {"username": "all"}, "a.io/team": {"auth": "dGVhbTpwOnc"}, "a.io/team/app": {}}
    assert credentials.matching({"auths": auths}, "a.io/team/app") == [
        credentials.Credentials("team", "p:w"),
        credentials.Credentials("all"),
    ]


def test_a_login_may_end_in_a_line_break_but_has_no_other_stray_character() -> None:
    assert credentials.of_entry({"auth": "dGVhbTpwOnc=\n"}) == credentials.Credentials("team", "p:w")
    with pytest.raises(ImageError, match="illegal base64 data at input byte 4"):
        credentials.of_entry({"auth": "dGVh bTpwOnc="})
