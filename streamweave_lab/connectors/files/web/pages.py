"""Web pages: tell one that was sent instead of a file, and find the files that a page of a folder links to."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from html import unescape
from itertools import chain
from pathlib import PurePosixPath
from typing import TYPE_CHECKING
from urllib.parse import urljoin, urlsplit

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.web.download import Download

_HEAD = 64 * 1024
_BLANK = b"\xef\xbb\xbf \t\r\n"
_PAGE_TYPES = ("", "text/html", "application/xhtml+xml")
_DOCUMENT = re.compile(rb"(?:<\?xml[^>]*>\s*)?(?:<!--.*?-->\s*)?<(?:!doctype\s+html|html)\b", re.I | re.DOTALL)
_FRAGMENT = re.compile(rb"<(?:!--|(?:a|body|br|center|div|form|h1|head|iframe|link|meta|p|script|title)[\s>/])", re.I)
_PASSWORD = re.compile(rb"""type\s*=\s*["']?password""", re.I)
_LOGIN = re.compile(r"log[-_]?[io]n|sign[-_]?[io]n|\b(?:o?auth(?:orize|enticate)?2?|sso|saml2?)\b", re.I)
_DATA_SUFFIX = re.compile(r"\.(?:[ct]sv|te?xt|log|out|dat|(?:nd|geo)?jsonl?|xlsx?|parquet|arrow|gz|bz2|xz|zst|zip|tar)")
_LINK = re.compile(r"""<a\s(?:[^<>]*?\s)?href=(?:"([^"]+)|'([^']+))|(https?://[-\w@:%+.~#?&/=]+)""", re.I)
_DEEPEST = 32
"""A server may answer each path with the same page, whose links then lead ever deeper."""


def unless_page(download: Download, pieces: Iterator[bytes], url: str, *, wants_data: bool) -> Iterator[bytes]:
    """Return the pieces of a download. Raises: ValueError for a web page, unless `url` was meant to be one."""
    kind = download.headers.get("Content-Type", "").partition(";")[0].strip().lower()
    head = next(pieces, b"")
    if kind in _PAGE_TYPES:  # many servers call each answer HTML, so the text decides
        while len(head) < _HEAD and re.match(rb"<(?!\d)|$", head.lstrip(_BLANK)) and (more := next(pieces, b"")):
            head += more
    text, suffix = head.lstrip(_BLANK), PurePosixPath(urlsplit(url).path).suffix.lower()
    if _DOCUMENT.match(text) or (kind and kind in _PAGE_TYPES and _FRAGMENT.match(text)):
        is_sent_to_login = _LOGIN.search(download.redirected_to or "") and not _LOGIN.search(url)
        is_named_page = suffix in (".html", ".htm", ".xhtml") and download.redirected_to is None
        is_login = is_sent_to_login or (_PASSWORD.search(text) and not is_named_page)
        is_unasked = kind in _PAGE_TYPES and "html" not in download.accept
        if wants_data or (is_unasked and (is_login or _DATA_SUFFIX.fullmatch(suffix))):
            as_page = '; for the page itself, give storage_options={"headers": {"Accept": "text/html"}}'
            raise ValueError(
                f"{url} is a {'login' if is_login else 'web'} page, not a file of data; check the credentials in the "
                f"URL or in storage_options=, or look for the address of the file itself{'' if wants_data else as_page}"
            )
    return chain([head] if head else [], pieces)


def linked_files(folder: str, depth: int | None, read: Callable[[str], bytes]) -> Iterator[str]:
    """Yield the links of a folder's page that lead into it, as paths from there, down to `depth` levels.

    `folder` ends in "/", and `read` returns the page at an address.
    """
    base = urlsplit(folder)
    seen, todo = {""}, [""]
    while todo:
        page = folder + todo.pop()
        for found in _LINK.finditer(read(page).decode(errors="ignore")):
            try:
                link = urlsplit(urljoin(page, unescape(found[1] or found[2] or found[3])))
            except ValueError:
                continue
            is_inside = link.netloc.rpartition("@")[2] == base.netloc.rpartition("@")[2]
            path = link.path.removeprefix(base.path)
            if is_inside and link.path.startswith(base.path) and path not in seen:
                seen.add(path)
                if not path.endswith("/"):
                    yield path + (link.query and f"?{link.query}")
                elif path.count("/") < (depth or _DEEPEST):
                    todo.append(path)
                elif depth is None:
                    raise OSError(f'its folders are more than {_DEEPEST} deep; write "*/" for each level, not "**"')


__all__ = ["linked_files", "unless_page"]
