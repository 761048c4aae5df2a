"""Url: a remote file, folder or glob pattern that a file source reads.

A web address (http, https) is fetched by this package's own client, with retries. All other schemes, such as s3, go
through the library fsspec, which also chains URLs with "::": "zip://a.csv::s3://bucket/b.zip" is a file inside an
archive inside a bucket. Each part of such a chain is a *layer*.

A URL and its options may have credentials. They must never appear in `str(url)` or in an error, so all network access
runs inside `explain_errors`.
"""

from __future__ import annotations

import glob
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from copy import copy
from pathlib import Path
from tempfile import NamedTemporaryFile
from threading import Event
from typing import IO, TYPE_CHECKING, Any, NamedTuple
from urllib.parse import unquote

from streamweave_lab.config.secrets import revealed, with_masks
from streamweave_lab.connectors.files.compression import SIGNATURE_BYTES, compression_of, is_hidden
from streamweave_lab.connectors.files.lake_folders import LakeFolder, remote_table_around
from streamweave_lab.connectors.files.web.errors import DownloadError
from streamweave_lab.connectors.files.web.pages import linked_files, refuse_web_page
from streamweave_lab.connectors.files.web.retries import RETRY_SECONDS, Retries
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.installation import install_command

if TYPE_CHECKING:
    from streamweave_lab.connectors.files.web.download import Download

_SCHEME = re.compile(r"(?:\w+::)*[A-Za-z][A-Za-z0-9+.-]+://")
_USER_INFO = re.compile(r"(?<=://)(?:[^/?#:@\[]*:(?!:|\d+(?:[/?#]|$))[^@]*@(?:[^/?#]*@)?|[^/?#]*@)")
"""The user and password of a URL, also if the password has a "/", "?" or "@" that is not escaped."""
_QUERY = re.compile(r"(https?://[^?#\s]*|://[^?\s]*(?=\?[^/\s]*=))([?#]\S*)")
"""The query of a URL. Outside HTTP, a "?" without a "=" after it belongs to a pattern."""
_PACKAGES = {"s3": "s3fs", "s3a": "s3fs", "gs": "gcsfs", "gcs": "gcsfs", "az": "adlfs", "abfs": "adlfs"}
"""The package that fsspec needs for each scheme."""
_WEB_ARCHIVE = re.compile(r"((?:zip|tar)://(?:(?!::).)*)::((https?)://.*)")
"""An archive on the web. The groups are the layer inside the archive, the web address, and its scheme."""
_MAX_PAGE_BYTES = 64 * 2**20
"""The limit for a web page that lists the files of a folder."""
_BLOCK_BYTES = 4 * 2**20
"""How many bytes fsspec fetches at a time."""
_SHORTEST_SECRET = 4
"""Masking shorter texts would garble every message."""


def is_url(path: object) -> bool:
    """Return whether `path` is a text such as "s3://bucket/file"."""
    return isinstance(path, str) and _SCHEME.match(path) is not None


def warn_nobody(event: str, message: str) -> None:
    """Ignore a warning. This is the default wherever a `warn` function may be given."""


class _Hooks(NamedTuple):
    """The caller's hooks for network access: `stop` ends a wait, and `warn(event, message)` reports each retry."""

    stop: Event
    warn: Callable[[str, str], None]


class Url:
    """A file, folder or pattern. `find`, `open` and `download` wait for the network; nothing else does."""

    def __init__(self, text: str, options: Mapping[str, Any] | None = None) -> None:
        inside, chained, archive = text.rpartition("::")
        if chained and text.startswith(("zip://", "tar://")) and not is_url(archive):
            text = f"{inside}::{Path(archive).expanduser().absolute()}"  # a worker has another working directory
        self._text = text
        """The full URL, with its credentials."""
        self._options = dict(options or {})
        # A query ends at white space, so spaces are replaced by NUL while it is removed.
        self._shown = _QUERY.sub(r"\1", _USER_INFO.sub("", text).replace(" ", "\0")).replace("\0", " ")
        """The URL without user, password and query."""
        self.is_web = text.startswith(("http://", "https://"))
        self._listed_path: str | None = None
        """For a result of `find`, its path in the file system, or its web address."""
        self.name = self._shown.rpartition("/")[2]
        """The name of the file; for a result of `find`, its path from the folder that has all results."""
        self.version = ""
        """A text from the listing that changes when the file does."""

    def __str__(self) -> str:
        return self._shown

    def __repr__(self) -> str:
        return f"Url({self._shown!r})"

    @property
    def is_multi_file(self) -> bool:
        """Whether this is a pattern, or a folder, which ends in "/". A web address is a pattern only with a "*"."""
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
        """Return the files that this folder or pattern means now, in the order of their names, except hidden ones.

        With `deep`, a folder also means the files of its subfolders. A part of the path that exists under its very
        name, such as "data [old]", is not a pattern. `stop` and `warn` are as for `download`. Raises: OSError.
        """
        hooks = _Hooks(stop or Event(), warn)
        with self.explain_errors(), ExitStack() as stack:
            if self.is_web:
                root, pattern, listed = self._list_links(hooks)
            else:
                root, pattern, listed = _list_path(*self._connect(stack, hooks), deep=deep)
        found = sorted((path, details) for path, details in listed.items() if details["type"] == "file")
        files = [self._listed_file(path, root, pattern, details) for path, details in found]
        return [file for file in files if not is_hidden(file.name)]

    def table_around(
        self, files: Sequence[Url], stop: Event | None, warn: Callable[[str, str], None]
    ) -> LakeFolder | None:
        """Return a Delta or Iceberg table in which one of these results of `find` lies. The web is not searched."""
        if not files or self.is_web or _WEB_ARCHIVE.match(self._text):
            return None
        paths = [file._listed_path or "" for file in files]
        top = paths[0].removesuffix(files[0].name)
        with self.explain_errors(), ExitStack() as stack:
            system, _ = self._connect(stack, _Hooks(stop or Event(), warn))
            folders = dict.fromkeys(path.rpartition("/")[0] for path in paths)
            table = remote_table_around(system, top.rstrip("/"), folders)
        if table is None:
            return None
        # Spell its folder as a URL: take that of a file in it, without the path from the table to the file.
        file, path = next(each for each in zip(files, paths, strict=True) if each[1].startswith(f"{table.root}/"))
        before, _, after = str(file).rpartition(path.removeprefix(table.root))
        return table._replace(root=before + after)

    def _list_links(self, hooks: _Hooks) -> tuple[str, str, dict[str, Any]]:
        """List the files of a web pattern by following the links of index pages. The result is as for `_list_path`."""

        def read(address: str) -> bytes:
            page = bytearray()
            with self._download(address, hooks) as download, closing(download.chunks()) as chunks:
                for chunk in chunks:
                    page += chunk
                    if len(page) > _MAX_PAGE_BYTES:
                        raise DownloadError(f"the page of a folder has more than {_MAX_PAGE_BYTES >> 20} MiB")
            return bytes(page)

        user = _USER_INFO.search(self._text)
        star = self._text.index("*", user.end() if user else 0)  # a password may have a "*" too
        root = self._text[: self._text.rindex("/", 0, star) + 1]
        pattern = self._text.removeprefix(root)
        matches = _matcher(pattern)
        links = linked_files(root, _depth(pattern), read)
        paths = [link for link in links if matches(link) or matches(link.partition("?")[0])]
        return root, pattern, {root + path: {"type": "file", "size": None} for path in paths}

    def _listed_file(self, path: str, root: str, pattern: str, details: Mapping[str, Any]) -> Url:
        """Return the Url of one listed file. `details` is its entry in the listing, with its size and more."""
        file = copy(self)
        file._listed_path = path
        file.name = path.removeprefix(root)
        file.version = ":".join(str(details[key]) for key in ("size", "ETag", "etag", "mtime", "CRC") if key in details)
        if self.is_web:
            file.name, pattern = file.name.partition("?")[0], pattern.partition("?")[0]
        # In the shown URL, put the name of the file in place of the pattern, which is in the first layer with a path.
        layers = self._shown.split("::")
        index = next(index for index, layer in enumerate(layers) if "://" in layer)
        if pattern:
            layers[index] = layers[index].rstrip("/").removesuffix(pattern)
        layers[index] += file.name
        file._shown = "::".join(layers)
        return file

    @contextmanager
    def download(self, stop: Event, warn: Callable[[str, str], None] = warn_nobody) -> Iterator[Download]:
        """Give the download of a web address. Read it inside `explain_errors`. Raises: OSError.

        `stop` ends every wait. `warn(event, message)` is called when a request has failed and is tried again.
        """
        with ExitStack() as stack:
            with self.explain_errors():
                download = stack.enter_context(self._download(self._listed_path or self._text, _Hooks(stop, warn)))
            yield download

    @contextmanager
    def _download(self, address: str, hooks: _Hooks) -> Iterator[Download]:
        from streamweave_lab.connectors.files.web.client import Client
        from streamweave_lab.connectors.files.web.download import Download

        options = plain_options(self._options)
        seconds = options.pop("retry_seconds", RETRY_SECONDS)
        retries = Retries(seconds, hooks.stop, lambda message: hooks.warn("source.retrying", f"{self}: {message}"))
        with (
            closing(Client(self._text, options, hooks.stop)) as client,
            closing(Download(client, address, retries)) as download,
        ):
            yield download

    @contextmanager
    def open(self, stop: Event, warn: Callable[[str, str], None] = warn_nobody) -> Iterator[tuple[IO[bytes], bool]]:
        """Give an open file that is not on the web, and whether it can seek. Otherwise as `download`."""
        with ExitStack() as stack:
            with self.explain_errors():
                system, path = self._connect(stack, _Hooks(stop, warn))
                if self._listed_path is None and system.info(path)["type"] == "directory":
                    raise IsADirectoryError('it is a folder; end its URL with "/" to read all its files')
                file = stack.enter_context(system.open(self._listed_path or path, "rb", block_size=_BLOCK_BYTES))
            can_seek = "::" not in self._shown  # a file in a chain of layers is read only forwards
            yield file, can_seek  # `system` must live as long as the file, because an archive closes with it

    def _connect(self, stack: ExitStack, hooks: _Hooks) -> tuple[Any, str]:
        """Return fsspec's file system, with its cached listings cleared, and the path in it."""
        import fsspec

        text, options = self._text, plain_options(self._options)
        retry_options = {"retry_seconds": options.pop("retry_seconds", RETRY_SECONDS)}
        if on_web := _WEB_ARCHIVE.fullmatch(text):
            text, address, scheme = on_web.groups()
            archive = Url(address, retry_options | options.pop(scheme, {}))
            options["fo"] = archive._open_archive(stack, hooks)  # "fo" is fsspec's name for the archive's file object
            if text.startswith("tar://"):  # fsspec would look at the name of the file
                options["tar"] = {
                    "compression": compression_of(options["fo"].read(SIGNATURE_BYTES)),
                    **options.get("tar", {}),
                }
                options["fo"].seek(0)
        elif is_url(last := text.rpartition("::")[2]):
            scheme = last.partition("://")[0]
            # fsspec caches file systems, with their listings. Allow that only for a cloud, whose session is slow to
            # make, and only if it is the outermost layer, whose listings can be cleared below.
            if last != text or not fsspec.get_filesystem_class(scheme).async_impl:
                options[scheme] = {"skip_instance_cache": True, **options.get(scheme, {})}
        system, path = fsspec.core.url_to_fs(text, **options)
        layer = system
        while isinstance(layer, fsspec.AbstractFileSystem):
            layer.invalidate_cache()
            layer.dircache.clear()  # by default, invalidate_cache does nothing
            layer = vars(layer).get("fs")  # the file system that this one wraps, if any
        return system, path

    def _open_archive(self, stack: ExitStack, hooks: _Hooks) -> IO[bytes]:
        """Open this web address as a file that can seek: by range requests if possible, or else as a temporary copy."""
        download = stack.enter_context(self._download(self._text, hooks))
        # HTML may be a web page in place of the archive. The copy below checks that.
        if download.can_seek and "html" not in download.headers.get("Content-Type", ""):
            return stack.enter_context(download.as_file())
        file = stack.enter_context(NamedTemporaryFile())  # noqa: SIM115 - fsspec needs the name of a tar file
        with closing(download.chunks()) as chunks:
            file.writelines(refuse_web_page(download, chunks, str(self), wants_data=True))
        file.seek(0)
        # gzip takes its mode from the file. On Python 3.15 it would open this one for writing.
        file.mode = "rb"  # type: ignore[misc]  # the stubs say read-only, but the temporary file's wrapper allows it
        return file

    @contextmanager
    def explain_errors(self) -> Iterator[None]:
        """Turn errors inside this block into an OSError that names this URL and has no credentials."""
        try:
            yield
        except Exception as raised:
            # zipfile takes each OSError for a damaged archive, and so hides a failed download behind its own error.
            hides_download_error = not isinstance(raised, OSError) and isinstance(raised.__context__, DownloadError)
            error = raised.__context__ if hides_download_error else raised
            status = getattr(error, "status", None)  # of HTTP
            is_ours = isinstance(error, DownloadError)  # its message has no credentials
            if status in (404, 410) or isinstance(error, FileNotFoundError):
                remedy = "; check the address, and the credentials if the file is private" if status else ""
                raise FileNotFoundError(f"there is no file {self}{remedy}") from None
            if is_ours:
                reason = str(error)
            elif status:
                reason = f"the server answered {status}"
            else:
                reason = self._mask_secrets(str(error)) or type(error).__name__
            if status in (401, 403) or isinstance(error, PermissionError) or "Credentials" in type(error).__name__:
                remedy = "check the credentials in the URL or in storage_options="
                expired = ", and whether a signed address has expired" if is_ours and "?" in self._text else ""
                raise PermissionError(f"{self} cannot be read: {reason}; {remedy}{expired}") from None
            raise OSError(f"{self} cannot be read: {reason}") from None

    def _mask_secrets(self, message: str) -> str:
        """Return a library's error message with the credentials of this URL and its options masked."""
        message = _QUERY.sub(r"\1", _USER_INFO.sub("", message.replace(self._text, self._shown)))
        in_url = [part for user in _USER_INFO.findall(self._text) for part in re.split("[:/@?#]", user)]
        in_url += [pair.split("=", 1)[-1] for _, query in _QUERY.findall(self._text) for pair in query[1:].split("&")]
        secrets = {*in_url, *map(unquote, in_url), *_strings_in(plain_options(self._options))}
        return with_masks(message, secrets, _SHORTEST_SECRET)


def _list_path(system: Any, path: str, *, deep: bool) -> tuple[str, str, dict[str, Any]]:
    """List the files at `path` in an fsspec file system. With `deep`, a folder includes its subfolders.

    Return the folder that has all results, the pattern from there ("" for all), and fsspec's details of each path.
    """
    root = ""
    parts = path.rstrip("/").split("/") if path else []
    # Move parts to the root up to the first real wildcard. An existing folder such as "data [old]" is none.
    while parts and (not glob.has_magic(parts[0]) or ("*" not in parts[0] and system.isdir(root + parts[0]))):
        root += f"{parts.pop(0)}/"
    pattern = "/".join(parts)
    if len(parts) == 1 and "*" not in pattern and system.isfile(root + pattern):
        return root, pattern, {root + pattern: system.info(root + pattern)}
    wanted = pattern or ("**" if deep else "*")
    if not glob.has_magic(root):
        return root, pattern, system.glob(root + wanted, detail=True)
    # The root has characters that fsspec's glob would take for wildcards, so list everything and match it here.
    matches = _matcher(wanted)
    listed = system.find(root, maxdepth=_depth(wanted), detail=True)
    return root, pattern, {path: details for path, details in listed.items() if matches(path.removeprefix(root))}


def _matcher(pattern: str) -> Callable[[str], object]:
    from fsspec.utils import glob_translate

    return re.compile(glob_translate(pattern)).match


def _depth(pattern: str) -> int | None:
    """Return how many levels of folders a pattern reaches; None for any number."""
    return None if "**" in pattern else pattern.count("/") + 1


def plain_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """Return nested options with the real value of each secret, as libraries need them."""
    return {
        name: plain_options(each) if isinstance(each, Mapping) else revealed(each) for name, each in options.items()
    }


def _strings_in(value: Any) -> Iterator[str]:
    """Yield all strings in nested options. Each of them may be a secret."""
    if isinstance(value, str):
        yield from (value, *value.split()[-1:])  # also the token of "Bearer …"
    elif isinstance(value, dict):
        yield from _strings_in(list(value.values()))
    elif isinstance(value, list | tuple):
        for each in value:
            yield from _strings_in(each)
