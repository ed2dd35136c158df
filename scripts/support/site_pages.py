"""Hooks for MkDocs that make the site from the whole checkout, so that links work there and in the repository alike.

MkDocs reads only one directory, but the manual also has pages at the top and beside the code.
"""

import logging
import posixpath
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
LINK = re.compile(r"\]\(([^)#:]+)[#)]")
# Without a blank line before it, a list or a table becomes part of the paragraph above.
SWALLOWED = re.compile(r"<p>(?:(?!</p>).)*?\n(?:- |\d+\. |\|-)", re.DOTALL)
log = logging.getLogger("mkdocs.hooks")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Replace the files of `docs_dir` by the pages of the navigation, all that they link to, and the style sheets."""
    kept = [file for file in files if file.src_dir != config.docs_dir]
    pages = list(_pages(config.nav))
    linked = {target for page in pages for target in _links(page) if not target.endswith(".md")}
    for path in ROOT.glob("docs/*.md"):
        if f"docs/{path.name}" not in pages:
            log.warning("docs/%s is not in the navigation of mkdocs.yml", path.name)
    paths = [*pages, *sorted(linked), *config.extra_css]
    made = [File(path, str(ROOT), config.site_dir, config.use_directory_urls) for path in paths]
    return Files([*kept, *made])


def on_page_content(html: str, page: Page, **_: object) -> None:
    if found := SWALLOWED.search(html):
        log.warning("%s needs a blank line before a list or table, after: %s", page.file.src_uri, found[0][-80:])


def _pages(entry: Any) -> Iterator[str]:
    if isinstance(entry, str):
        yield entry
        return
    for child in entry.values() if isinstance(entry, dict) else entry:
        yield from _pages(child)


def _links(page: str) -> Iterator[str]:
    """Yield the files that a page links to. MkDocs reports those that are missing."""
    for link in LINK.findall((ROOT / page).read_text()):
        target = posixpath.normpath(posixpath.join(posixpath.dirname(page), link))
        if (ROOT / target).is_file():
            yield target
