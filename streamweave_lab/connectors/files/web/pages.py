"""Two things that the file sources do with HTML pages.

- `refuse_web_page` refuses a page that a server has sent in the place of a data file, such as a login form.
- `linked_files` lists a folder on a web server by following the links of its index page.
"""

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

_HEAD_BYTES = 64 * 1024
"""How much of a download is inspected to tell whether it is a page."""
_LEADING_BLANKS = b"\xef\xbb\xbf \t\r\n"
"""The byte order mark of UTF-8, and white space."""
_MAY_BEGIN_PAGE = re.compile(rb"<(?!\d)|$")
"""The start of a tag, or nothing yet. Data may begin with "<" too, as the "<34>" of syslog does."""
_PAGE_TYPES = ("", "text/html", "application/xhtml+xml")
"""The values of Content-Type that a page may have; "" if the header is missing."""
_HTML_DOCUMENT = re.compile(rb"(?:<\?xml[^>]*>\s*)?(?:<!--.*?-->\s*)?<(?:!doctype\s+html|html)\b", re.I | re.DOTALL)
_HTML_FRAGMENT = re.compile(
    rb"<(?:!--|(?:a|body|br|center|div|form|h1|head|iframe|link|meta|p|script|title)[\s>/])", re.I
)
_PASSWORD_FIELD = re.compile(rb"""type\s*=\s*["']?password""", re.I)
_LOGIN_ADDRESS = re.compile(r"log[-_]?[io]n|sign[-_]?[io]n|\b(?:o?auth(?:orize|enticate)?2?|sso|saml2?)\b", re.I)
_DATA_SUFFIX = re.compile(r"\.(?:[ct]sv|te?xt|log|out|dat|(?:nd|geo)?jsonl?|xlsx?|parquet|arrow|gz|bz2|xz|zst|zip|tar)")
_LINK = re.compile(r"""<a\s(?:[^<>]*?\s)?href=(?:"([^"]+)|'([^']+))|(https?://[-\w@:%+.~#?&/=]+)""", re.I)
"""The address in `<a href="…">`, in `<a href='…'>`, or a bare URL: one group for each."""
_MAX_DEPTH = 32
"""A server may answer each path with the same page, whose links then lead ever deeper."""


def refuse_web_page(download: Download, blocks: Iterator[bytes], url: str, *, wants_data: bool) -> Iterator[bytes]:
    """Return the same blocks of a download, after checking that they are not an unwanted web page.

    `wants_data` says that the reader can never use HTML. Other readers, such as that of plain lines, get a page
    unless it seems to be a login form, or `url` names a data file.

    Raises: ValueError for an unwanted page.
    """
    content_type = download.headers.get("Content-Type", "").partition(";")[0].strip().lower()
    may_be_page = content_type in _PAGE_TYPES  # many servers call each answer HTML, so the text decides
    head = next(blocks, b"")
    # Read on only while the beginning looks like a page.
    while may_be_page and len(head) < _HEAD_BYTES and _MAY_BEGIN_PAGE.match(head.lstrip(_LEADING_BLANKS)):
        block = next(blocks, b"")
        if not block:
            break
        head += block

    text = head.lstrip(_LEADING_BLANKS)
    is_declared_html = may_be_page and content_type != ""
    if _HTML_DOCUMENT.match(text) or (is_declared_html and _HTML_FRAGMENT.match(text)):
        suffix = PurePosixPath(urlsplit(url).path).suffix.lower()
        is_login = _is_login_page(text, url, suffix, download.redirected_to)
        is_unrequested_html = may_be_page and "html" not in download.accept  # the Accept header of the request
        if wants_data or (is_unrequested_html and (is_login or _DATA_SUFFIX.fullmatch(suffix))):
            as_page = '; for the page itself, give storage_options={"headers": {"Accept": "text/html"}}'
            raise ValueError(
                f"{url} is a {'login' if is_login else 'web'} page, not a file of data; check the credentials in the "
                f"URL or in storage_options=, or look for the address of the file itself{'' if wants_data else as_page}"
            )
    return chain([head] if head else [], blocks)


def _is_login_page(html: bytes, url: str, suffix: str, redirected_to: str | None) -> bool:
    """Return whether a page seems to be a login form that the user did not ask for."""
    if _LOGIN_ADDRESS.search(redirected_to or "") and not _LOGIN_ADDRESS.search(url):
        return True
    was_requested_by_name = suffix in (".html", ".htm", ".xhtml") and redirected_to is None
    return _PASSWORD_FIELD.search(html) is not None and not was_requested_by_name


def linked_files(folder: str, depth: int | None, read: Callable[[str], bytes]) -> Iterator[str]:
    """Yield the files that a folder's page links to, as paths from that folder. Links that lead out of it are ignored.

    `folder` is an address that ends in "/", and `read` returns the page at an address. Subfolders are followed down to
    `depth` levels; None means all.
    """
    base = urlsplit(folder)
    seen_paths = {""}
    unread_folders = [""]
    while unread_folders:
        page = folder + unread_folders.pop()
        for match in _LINK.finditer(read(page).decode(errors="ignore")):
            try:
                link = urlsplit(urljoin(page, unescape(match[1] or match[2] or match[3])))
            except ValueError:
                continue
            is_same_host = link.netloc.rpartition("@")[2] == base.netloc.rpartition("@")[2]
            path = link.path.removeprefix(base.path)
            if is_same_host and link.path.startswith(base.path) and path not in seen_paths:
                seen_paths.add(path)
                if not path.endswith("/"):
                    yield f"{path}?{link.query}" if link.query else path
                elif path.count("/") < (depth or _MAX_DEPTH):
                    unread_folders.append(path)
                elif depth is None:
                    raise OSError(f'its folders are more than {_MAX_DEPTH} deep; write "*/" for each level, not "**"')
