"""A file that is parsed has a limit on its bytes, also after its aliases are expanded."""

import pytest

from kubette.cluster import config_file as cluster_file
from kubette.cluster.access import kubeconfig_file
from kubette.cluster.errors import CommandError, ConfigError
from kubette.component_base.configuration import config_file
from kubette.stdx import go_yaml, input_files, saved_text


def test_a_file_at_the_limit_is_read_whole(tmp_path):
    content = b"0123456789abcdef" * (saved_text.BYTES_MAX // 16)
    (tmp_path / "file").write_bytes(content)
    assert input_files.read(tmp_path / "file") == content


@pytest.mark.parametrize(
    ("read", "error"),
    [
        (config_file.read_document, config_file.ConfigFileError),
        (config_file.read_text, config_file.ConfigFileError),
        (lambda path: cluster_file.load(str(path)), ConfigError),
        (kubeconfig_file.read, CommandError),
    ],
)
def test_a_file_without_an_end_is_refused_by_name(read, error, tmp_path):
    (tmp_path / "endless").symlink_to("/dev/zero")
    with pytest.raises(error, match="endless: .*larger than the limit of 16,777,216 bytes"):
        read(tmp_path / "endless")


@pytest.mark.parametrize(
    "text",
    [
        f"a: &long {'x' * 100_000}\nb: [{'*long, ' * 200}]",
        f"a: &long {'x' * 100_000}\nb: [{'{*long : 1}, ' * 200}]",
        f"a: &long {{c: {'x' * 100_000}}}\nb: [{'{<<: *long}, ' * 200}]",
        f"---\na: &long {'x' * 100_000}\nb: [{'*long, ' * 50}]\n" * 4,
    ],
    ids=["values", "keys", "merges", "documents"],
)
def test_aliases_of_a_long_text_are_refused(text):
    with pytest.raises(go_yaml.YamlError, match="excessive aliasing"):
        go_yaml.load_all(text)
