"""A file that a person gives to a program is read however it was saved, or refused by file, line and cause."""

from pathlib import Path

import pytest

from harness.samples import spellings
from kubette.component_base.configuration import config_file
from kubette.component_base.configuration.config_file import ConfigFileError


@pytest.mark.parametrize("how", spellings.of_yaml("a: 1\n"))
def test_a_file_is_read_however_it_was_saved(tmp_path: Path, how: str) -> None:
    path = tmp_path / "x.yaml"
    path.write_bytes(spellings.of_yaml("kind: Policy\nrules:\n- level: None\n")[how])
    assert config_file.read_document(path) == {"kind": "Policy", "rules": [{"level": "None"}]}


def test_what_cannot_be_read_is_refused_by_file_line_and_cause(tmp_path: Path) -> None:
    path = tmp_path / "x.yaml"
    with pytest.raises(ConfigFileError, match=f"^open {path}: no such file or directory$"):
        config_file.read_document(path)
    path.write_text("kind: Policy\nrules:\n\t- level: None\n")
    with pytest.raises(ConfigFileError, match=f"^{path}: yaml: line 3: found character that cannot start any token$"):
        config_file.read_document(path)
    path.write_text("```yaml\nkind: Policy\n```\n")
    with pytest.raises(ConfigFileError, match=f"^{path}: yaml: line 1: found character that cannot start any token$"):
        config_file.read_document(path)
    path.write_bytes("# first\n# café\n".encode("latin-1"))
    with pytest.raises(ConfigFileError, match=f"^{path}: line 2: invalid UTF-8: byte 0xe9$"):
        config_file.read_text(path)


def test_what_is_left_out_is_told(tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    path = tmp_path / "x.yaml"
    path.write_text("a: 1\na: 2\n---\nb: 1\n")
    assert config_file.read_document(path) == {"a": 2}
    said = capfd.readouterr().err
    assert '"Using lenient decoding as strict decoding failed"' in said
    assert 'line 2: key \\"a\\" already set in map' in said
    assert f'"Only the first document of the file is used" path="{path}" next_document_line=4' in said
    with pytest.raises(ConfigFileError, match='line 2: key "a" already set in map'):
        config_file.read_document(path, strict=True)
