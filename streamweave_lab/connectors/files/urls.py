"""Url: a file, folder or pattern on the web or where fsspec reads. Its text and errors have no credentials."""

from __future__ import annotations

import glob
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from copy import copy
from pathlib import Path
from tempfile import NamedTemporaryFile
from threading import Event
from typing import IO, TYPE_CHECKING, Any, NamedTuple
from urllib.parse import unquote

from pydantic import SecretStr

from streamweave_lab.config.secrets import MASK
from streamweave_lab.connectors.files.compression import HEAD, compression_of, is_hidden
from streamweave_lab.connectors.files.web.errors import DownloadError
from streamweave_lab.connectors.files.web.pages import linked_files, unless_page
from streamweave_lab.connectors.files.web.retries import RETRY_SECONDS, Retries
from streamweave_lab.extras import needing
from streamweave_lab.installation import install_command

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.web.download import Download

_SCHEME = re.compile(r"(?:\w+::)*[A-Za-z][A-Za-z0-9+.-]+://")
_USER = re.compile(r"(?<=://)(?:[^/?#:@\[]*:(?!:|\d+(?:[/?#]|$))[^@]*@(?:[^/?#]*@)?|[^/?#]*@)")
"""The user and password of a URL, also if the password has a "/", "?" or "@" that is not escaped."""
_QUERY = re.compile(r"(https?://[^?#\s]*|://[^?\s]*(?=\?[^/\s]*=))([?#]\S*)")
"""The query of a URL. Outside HTTP, a "?" without a "=" after it belongs to a pattern."""
_PACKAGES = {"s3": "s3fs", "s3a": "s3fs", "gs": "gcsfs", "gcs": "gcsfs", "az": "adlfs", "abfs": "adlfs"}
_WEB_ARCHIVE = re.compile(r"((?:zip|tar)://(?:(?!::).)*)::((https?)://.*)")
_LONGEST_PAGE = 64 * 2**20
_BLOCK = 4 * 2**20
_SHORTEST_SECRET = 4
"""Masking shorter texts would garble every message."""


def is_url(path: object) -> bool:
    """Return whether `path` is a text such as "s3://bucket/file"."""
    return isinstance(path, str) and _SCHEME.match(path) is not None


def warn_nobody(event: str, message: str) -> None:
    """Drop a warning."""


class _Reader(NamedTuple):
    """Who waits for the network: `stop` ends the wait, and `warn(event, message)` hears of each retry."""

    stop: Event
    warn: Callable[[str, str], None]


class Url:
    """A file, folder or pattern. `find`, `open` and `download` wait for the network; nothing else does."""

    def __init__(self, text: str, options: Mapping[str, Any] | None = None) -> None:
        inside, chained, archive = text.rpartition("::")
        if chained and text.startswith(("zip://", "tar://")) and not is_url(archive):
            text = f"{inside}::{Path(archive).expanduser().absolute()}"  # a worker has another working directory
        self._text, self._options = text, dict(options or {})
        self._shown = _QUERY.sub(r"\1", _USER.sub("", text).replace(" ", "\0")).replace("\0", " ")
        self.is_web = text.startswith(("http://", "https://"))
        self._found: str | None = None
        self.name = self._shown.rpartition("/")[2]
        """The name of the file; for a result of `find`, from the folder that has all results."""
        self.size: int | None = None
        """How many bytes the file had when `find` listed it, if that is known."""
        self.version = ""
        """A text from the listing that changes when the file does."""

    def __str__(self) -> str:
        return self._shown

    def __repr__(self) -> str:
        return f"Url({self._shown!r})"

    @property
    def means_several(self) -> bool:
        """Whether this is a pattern, or a folder, which ends in "/". A web address is a pattern only with a "*"."""
        if self._found is not None:
            return False
        path = next(part for part in self._shown.split("::") if "://" in part)
        return "*" in path if self.is_web else path.endswith("/") or glob.has_magic(path)

    def check(self) -> None:
        """Check that the packages for this kind of URL are installed. Raises: ImportError; ValueError."""
        with needing(f"reading {self}", "files"):
            import fsspec

            if self.is_web or _WEB_ARCHIVE.match(self._text):
                import aiohttp  # noqa: F401 - fsspec's own message would not name the extra
        seconds = self._options.get("retry_seconds", 0)
        if isinstance(seconds, bool) or not isinstance(seconds, int | float) or not seconds >= 0:
            raise ValueError(f'{self}: "retry_seconds" in storage_options= must be a number, 0 or more')
        for scheme in re.findall(r"(?:^|::)([\w+.-]+)://", self._shown):
            try:
                fsspec.get_filesystem_class(scheme)
            except ImportError as error:
                remedy = install_command(_PACKAGES[scheme]) if scheme in _PACKAGES else error
                raise ImportError(f"reading {self} needs a package that is not installed: {remedy}") from error
            except ValueError:
                raise ValueError(f"{self}: fsspec does not know {scheme}://; check its spelling") from None

    def find(
        self, *, deep: bool = False, stop: Event | None = None, warn: Callable[[str, str], None] = warn_nobody
    ) -> list[Url]:
        """Return the files that this means now, in the order of their names, except hidden ones.

        With `deep`, a folder also means the files of its subfolders. A part of the path that exists under its very
        name, such as "data [old]", is not a pattern. `stop` and `warn` are as for `download`. Raises: OSError.
        """
        if not self.means_several:
            return [self]
        reader = _Reader(stop or Event(), warn)
        with self.explain_errors(), ExitStack() as stack:
            if self.is_web:
                root, pattern, listed = self._list_links(reader)
            else:
                root, pattern, listed = _list(*self._connect(stack, reader), deep=deep)
        found = sorted((path, facts) for path, facts in listed.items() if facts["type"] == "file")
        files = [self._file(path, root, pattern, facts) for path, facts in found]
        return [file for file in files if not is_hidden(file.name)]

    def _list_links(self, reader: _Reader) -> tuple[str, str, dict[str, Any]]:
        def read(address: str) -> bytes:
            page = bytearray()
            with self._download(address, reader) as download, closing(download.pieces()) as pieces:
                for piece in pieces:
                    page += piece
                    if len(page) > _LONGEST_PAGE:
                        raise DownloadError(f"the page of a folder has more than {_LONGEST_PAGE >> 20} MiB")
            return bytes(page)

        star = self._text.index("*", user.end() if (user := _USER.search(self._text)) else 0)
        root = self._text[: self._text.rindex("/", 0, star) + 1]
        pattern = self._text.removeprefix(root)
        matches = _matcher(pattern)
        links = linked_files(root, _depth(pattern), read)
        paths = [link for link in links if matches(link) or matches(link.partition("?")[0])]
        return root, pattern, {root + path: {"type": "file", "size": None} for path in paths}

    def _file(self, path: str, root: str, pattern: str, facts: Mapping[str, Any]) -> Url:
        file = copy(self)
        file._found, file.size, file.name = path, facts.get("size"), path.removeprefix(root)
        file.version = ":".join(str(facts[fact]) for fact in ("size", "ETag", "etag", "mtime", "CRC") if fact in facts)
        if self.is_web:
            file.name, pattern = file.name.partition("?")[0], pattern.partition("?")[0]
        layers = self._shown.split("::")
        at = next(at for at, layer in enumerate(layers) if "://" in layer)
        layers[at] = (layers[at].rstrip("/") if pattern else layers[at]).removesuffix(pattern) + file.name
        file._shown = "::".join(layers)
        return file

    @contextmanager
    def download(self, stop: Event, warn: Callable[[str, str], None] = warn_nobody) -> Iterator[Download]:
        """Give the download of a web address. Read it inside `explain_errors`. Raises: OSError.

        `stop` ends every wait. `warn(event, message)` is called when a request has failed and is tried again.
        """
        with ExitStack() as stack:
            with self.explain_errors():
                download = stack.enter_context(self._download(self._found or self._text, _Reader(stop, warn)))
            yield download

    @contextmanager
    def _download(self, address: str, reader: _Reader) -> Iterator[Download]:
        from streamweave_lab.connectors.files.web.client import Client
        from streamweave_lab.connectors.files.web.download import Download

        options = _revealed(self._options)
        seconds = options.pop("retry_seconds", RETRY_SECONDS)
        retries = Retries(seconds, reader.stop, lambda said: reader.warn("source.retrying", f"{self}: {said}"))
        with (
            closing(Client(self._text, options, reader.stop)) as client,
            closing(Download(client, address, retries)) as download,
        ):
            yield download

    @contextmanager
    def open(self, stop: Event, warn: Callable[[str, str], None] = warn_nobody) -> Iterator[tuple[IO[bytes], bool]]:
        """Give an open file that is not on the web, and whether it can seek. Otherwise as `download`."""
        with ExitStack() as stack:
            with self.explain_errors():
                system, path = self._connect(stack, _Reader(stop, warn))
                if self._found is None and system.info(path)["type"] == "directory":
                    raise IsADirectoryError('it is a folder; end its URL with "/" to read all its files')
                file = stack.enter_context(system.open(self._found or path, "rb", block_size=_BLOCK))
            yield file, "::" not in self._shown  # `system` must live as long, because an archive closes with it

    def _connect(self, stack: ExitStack, reader: _Reader) -> tuple[Any, str]:
        """Return fsspec's file system, which remembers no earlier listing, and the path in it."""
        import fsspec

        text, options = self._text, _revealed(self._options)
        retrying = {"retry_seconds": options.pop("retry_seconds", RETRY_SECONDS)}
        if on_web := _WEB_ARCHIVE.fullmatch(text):
            archive = Url(on_web[2], retrying | options.pop(on_web[3], {}))
            text, options["fo"] = on_web[1], archive._as_archive(stack, reader)
            if text.startswith("tar://"):  # fsspec would look at the name of the file
                options["tar"] = {"compression": compression_of(options["fo"].read(HEAD)), **options.get("tar", {})}
                options["fo"].seek(0)
        elif is_url(last := text.rpartition("::")[2]):
            scheme = last.partition("://")[0]
            # A session with a cloud is slow to make, so it is kept, unless it is out of reach behind another layer.
            if last != text or not fsspec.get_filesystem_class(scheme).async_impl:
                options[scheme] = {"skip_instance_cache": True, **options.get(scheme, {})}
        system, path = fsspec.core.url_to_fs(text, **options)
        layer = system
        while isinstance(layer, fsspec.AbstractFileSystem):
            layer.invalidate_cache()
            layer.dircache.clear()  # by default, invalidate_cache does nothing
            layer = vars(layer).get("fs")
        return system, path

    def _as_archive(self, stack: ExitStack, reader: _Reader) -> IO[bytes]:
        download = stack.enter_context(self._download(self._text, reader))
        if download.can_seek and "html" not in download.headers.get("Content-Type", ""):
            return stack.enter_context(download.as_file())
        file = stack.enter_context(NamedTemporaryFile())  # noqa: SIM115 - fsspec needs the name of a tar file
        with closing(download.pieces()) as pieces:
            file.writelines(unless_page(download, pieces, str(self), wants_data=True))
        file.seek(0)
        return file

    @contextmanager
    def explain_errors(self) -> Iterator[None]:
        """Turn errors inside this block into an OSError that names this URL and has no credentials."""
        try:
            yield
        except Exception as raised:
            # zipfile takes each OSError for a damaged archive.
            is_masked = not isinstance(raised, OSError) and isinstance(raised.__context__, DownloadError)
            error = raised.__context__ if is_masked else raised
            status, is_ours = getattr(error, "status", None), isinstance(error, DownloadError)
            if status in (404, 410) or isinstance(error, FileNotFoundError):
                remedy = "; check the address, and the credentials if the file is private" if status else ""
                raise FileNotFoundError(f"there is no file {self}{remedy}") from None
            if is_ours:
                reason = str(error)
            else:
                reason = f"the server answered {status}" if status else self._hide(str(error)) or type(error).__name__
            if status in (401, 403) or isinstance(error, PermissionError) or "Credentials" in type(error).__name__:
                remedy = "check the credentials in the URL or in storage_options="
                expired = ", and whether a signed address has expired" if is_ours and "?" in self._text else ""
                raise PermissionError(f"{self} cannot be read: {reason}; {remedy}{expired}") from None
            raise OSError(f"{self} cannot be read: {reason}") from None

    def _hide(self, message: str) -> str:
        message = _QUERY.sub(r"\1", _USER.sub("", message.replace(self._text, self._shown)))
        in_url = [part for user in _USER.findall(self._text) for part in re.split("[:/@?#]", user)]
        in_url += [pair.split("=", 1)[-1] for _, query in _QUERY.findall(self._text) for pair in query[1:].split("&")]
        secrets = {*in_url, *map(unquote, in_url), *_texts(_revealed(self._options))}
        for secret in sorted(secrets, key=len, reverse=True):
            if len(secret) >= _SHORTEST_SECRET:
                message = message.replace(secret, MASK)
        return message


def _list(system: Any, path: str, *, deep: bool) -> tuple[str, str, dict[str, Any]]:
    """Return the folder that has all results, the pattern from there ("" for all), and the facts of each result."""
    root, parts = "", path.rstrip("/").split("/") if path else []
    while parts and (not glob.has_magic(parts[0]) or ("*" not in parts[0] and system.isdir(root + parts[0]))):
        root += f"{parts.pop(0)}/"
    pattern = "/".join(parts)
    if len(parts) == 1 and "*" not in pattern and system.isfile(root + pattern):
        return root, pattern, {root + pattern: system.info(root + pattern)}
    wanted = pattern or ("**" if deep else "*")
    if not glob.has_magic(root):
        return root, pattern, system.glob(root + wanted, detail=True)
    matches, listed = _matcher(wanted), system.find(root, maxdepth=_depth(wanted), detail=True)
    return root, pattern, {path: facts for path, facts in listed.items() if matches(path.removeprefix(root))}


def _matcher(pattern: str) -> Callable[[str], object]:
    from fsspec.utils import glob_translate

    return re.compile(glob_translate(pattern)).match


def _depth(pattern: str) -> int | None:
    return None if "**" in pattern else pattern.count("/") + 1


def _revealed(value: Any) -> Any:
    if isinstance(value, Mapping):
        return {name: _revealed(each) for name, each in value.items()}
    return value.get_secret_value() if isinstance(value, SecretStr) else value


def _texts(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield from (value, *value.split()[-1:])  # also the token of "Bearer …"
    elif isinstance(value, dict | list | tuple):
        for each in value.values() if isinstance(value, dict) else value:
            yield from _texts(each)


__all__ = ["Url", "is_hidden", "is_url", "warn_nobody"]
