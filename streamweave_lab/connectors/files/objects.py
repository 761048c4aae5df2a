"""ObjectFolder: a folder in an object store such as S3, or on a local disk, in which whole files are put and deleted.

All access goes through fsspec. A request that fails raises AwayError if trying again may help, and otherwise
ServerError. Neither has a credential in it. The clients do not retry for long, because the run does, and shows why.
"""

from __future__ import annotations

import os
import re
import shutil
from base64 import b64encode
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from hashlib import file_digest, md5
from math import inf
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

from pydantic import SecretStr

from streamweave_lab.config.secrets import SHORTEST, secrets_in, with_masks
from streamweave_lab.connectors.files.urls import Url, is_url, plain_options
from streamweave_lab.errors import AwayError, GraphError, ServerError
from streamweave_lab.helpers.clock import SYSTEM_CLOCK
from streamweave_lab.helpers.extras import needing
from streamweave_lab.helpers.masking.hiding import hide_undeclared
from streamweave_lab.helpers.network_errors import http_status_of, is_connection_error, wrapped_errors
from streamweave_lab.state.file_errors import explain_errors
from streamweave_lab.state.outages import NeverAnsweredError
from streamweave_lab.state.system_files import sync_file, sync_folder

S3_VARIABLES = (
    *("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"),
    *("AWS_REGION", "AWS_DEFAULT_REGION", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_S3"),
)
_S3_NAMES = {
    "access_key_id": "key",
    "secret_access_key": "secret",
    "session_token": "token",
    "endpoint": "endpoint_url",
    "endpoint_url": "endpoint_url",
    "profile": "profile",
    "skip_signature": "anon",
}
"""The options of s3fs, by the names that deltalake and Polars have for them, without "aws_"."""
_OF_S3FS = re.compile(r"key|secret|token|anon|use_ssl|requester_pays|version_aware|session|\w+_kwargs")
_SECRET_NAME = re.compile(r"(?i)key|secret|token|pass|credential|connection_string|authorization")
_QUERY = re.compile(r"""(https?://[^\s"'?]+)\?[^\s"')]*""")
_PART_BYTES = 8 * 2**20
"""S3 wants at least 5 MiB for each part of an upload."""
_MOST_PARTS = 10_000
_OBJECT_MARKERS = {"NextContinuationToken": "ContinuationToken"}
_PASSING_CODES = (
    *("RequestTimeout", "IncompleteBody", "BadDigest", "InternalError"),
    *("ConditionalRequestConflict", "OperationAborted", "NoSuchUpload"),
)
"""S3 sends these with a status that would otherwise mean a lasting error."""
_EXPIRED = ("ExpiredToken", "TokenRefreshRequired")
_REMEDIES = {
    "NoSuchBucket": "create the bucket, or check its name",
    "KeyTooLongError": "a name may have 1,024 bytes, so shorten the path or the values of its partitions",
    "RequestTimeTooSkewed": "set this machine's clock",
    **dict.fromkeys(_EXPIRED, "renew the credentials, and resume"),
}
_CLIENTS: dict[str, Any] = {}
"""They stay for ever: if one were collected on a run's loop, s3fs would close it on that wrong loop."""


class Upload(NamedTuple):
    """An upload in parts that was begun and not completed. It is in no listing, but is paid for."""

    name: str
    id: str


def with_secrets(options: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return options with a SecretStr for each text that is a credential, so that nothing shows it."""

    def kept(name: str, value: Any) -> Any:
        if isinstance(value, Mapping):
            return with_secrets(value)
        is_secret = isinstance(value, str) and (_SECRET_NAME.search(name) or str(Url(value)) != value)
        return SecretStr(value) if is_secret else value

    return {name: kept(str(name), value) for name, value in (options or {}).items()}


def keep_secret(node: Any, options: dict[str, Any]) -> None:
    """Give a node its `storage_options` as `with_secrets` has returned them. The run then masks those secrets."""
    positional, keywords = node._arguments
    node._drawn_secrets = options
    if keywords.get("storage_options"):
        node._arguments = positional, keywords | {"storage_options": options}


def masked(error: BaseException, options: object) -> str:
    """Return the first line of a library's error, without queries and the secrets in `options` or the environment."""
    text = hide_undeclared(with_masks(str(error), map(str, secrets_in(options)), SHORTEST))
    return _QUERY.sub(r"\1", text.strip().partition("\n")[0]) or type(error).__name__


class ObjectFolder:
    """The files below a URL or a local path. A *name* is a path from there. Making one connects to nothing.

    `connect` returns a file system of fsspec to use, in place of one that is made from the `options`.

    Raises: GraphError for a place that cannot be written; MissingExtraError.
    """

    def __init__(
        self,
        place: str | os.PathLike[str],
        options: Mapping[str, Any] | None = None,
        connect: Callable[[], Any] | None = None,
    ) -> None:
        text = os.fspath(place).removeprefix("file://")
        self.is_local = not is_url(text)
        self.url = str(Path(text).expanduser().absolute()) if self.is_local else text.rstrip("/")
        self.is_s3 = self.url.startswith(("s3://", "s3a://"))
        self.variables = S3_VARIABLES if self.is_s3 else ()
        """The environment variables from which it can get its credentials."""
        self.options = with_secrets(options)
        self.waiting_since = inf
        """When the store was asked what it has not answered yet."""
        self.has_answered = False
        self._connect = connect
        self._system: Any = None
        self._root = self.url.rpartition("://")[2]
        with needing(f"access to {Url(text)}", "s3" if self.is_s3 else "folders"):
            import fsspec  # noqa: F401 - only to say at once that it is missing

            if self.is_s3:
                import s3fs  # noqa: F401 - only to say at once that it is missing
        if not self.is_local:
            self._check_url()

    def _check_url(self) -> None:
        url = Url(self.url)
        if url.is_web or "::" in self.url or not self._root:
            raise GraphError(f"{url} cannot be used; give a local path, or an object store as in s3://bucket/sales")
        if str(url) != self.url and self.is_s3:
            raise GraphError(f"{url} has a login or a query; pass credentials in storage_options= instead")
        if not self.is_s3:
            url.check()

    def __str__(self) -> str:
        return str(Url(self.url))

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_system": None}  # each copy, as for a run or a worker, connects by itself

    @property
    def system(self) -> Any:
        """The file system of fsspec. Use it inside `asking`."""
        if self._system is None and self._connect is not None:
            self._system = self._connect()
        elif self._system is None and self.is_s3:
            self._system = _s3_client(s3fs_options(plain_options(self.options)))
        elif self._system is None:
            import fsspec

            self._system, self._root = fsspec.core.url_to_fs(self.url, **plain_options(self.options))
        return self._system

    def path_of(self, name: str) -> str:
        """Return the path by which `system` knows a name."""
        return f"{self._root}/{name}".removesuffix("/")

    @contextmanager
    def asking(self) -> Iterator[Any]:
        """Give the file system, and explain its errors. FileNotFoundError and FileExistsError are about one file."""
        if self.is_local:
            with explain_errors(self.url, "written"):
                yield self.system
            return
        self.waiting_since = SYSTEM_CLOCK.now()
        try:
            yield self.system
        except Exception as error:
            explained = self._explained(error)
        else:
            self.has_answered = True
            return
        finally:
            self.waiting_since = inf
        raise explained  # out here, so that it does not refer to the library's error

    def _explained(self, error: Exception) -> Exception:
        causes = [*wrapped_errors(error)]
        status = next(filter(None, map(http_status_of, causes)), None)
        answers = (each.response for each in causes if isinstance(getattr(each, "response", None), dict))  # type: ignore[attr-defined]  # of botocore
        code = next((answer.get("Error", {}).get("Code") for answer in answers), None)
        if status == 412 or isinstance(error, FileExistsError):
            return FileExistsError(f"{self} has this file already")
        if isinstance(error, FileNotFoundError) and code not in ("NoSuchBucket", *_PASSING_CODES):
            return FileNotFoundError(f"{self} lacks a file: {masked(error, self.options)}")
        is_cut = any(type(each).__name__ in ("ClientPayloadError", "ResponseStreamingError") for each in causes)
        if is_cut or is_connection_error(error) or code in _PASSING_CODES or (self.has_answered and code in _EXPIRED):
            if code in _EXPIRED:  # try once more, with the credentials that there are now
                self._forget_client()
            away = AwayError(f"{self} cannot be reached: {masked(error, self.options)}", backoff=status is not None)
            away.__cause__ = None if self.has_answered or status else NeverAnsweredError(str(away))
            return away
        self._forget_client()
        remedy = "check the address and storage_options="
        if code in _REMEDIES:
            remedy = _REMEDIES[code]
        elif status in (401, 403) or isinstance(error, PermissionError) or "Credentials" in type(error).__name__:
            variables = ", or in AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY," if self.is_s3 else ""
            remedy = f"check the credentials in storage_options={variables} and that they may list, read and write"
        return ServerError(f"{self} cannot be used: {masked(error, self.options)}; {remedy}")

    def _forget_client(self) -> None:
        """Have the next request look for credentials again."""
        for key in [key for key, client in _CLIENTS.copy().items() if client is self._system]:
            _CLIENTS[uuid4().hex] = _CLIENTS.pop(key, self._system)
        self._system = None
        self.has_answered = False

    def versions(self, folder: str = "", beginning: str = "") -> dict[str, str]:
        """Return the files in a folder and below it, each with a text that changes when the file does.

        With `beginning`, it returns only those whose names in that folder begin so.
        """
        found: dict[str, Any] = {}
        with self.asking() as system:
            root = self.path_of("") + "/"
            start = self.path_of(folder) + "/" + beginning
            if self.is_s3:
                pages = self._pages("list_objects_v2", start, _OBJECT_MARKERS)
                bucket = root.partition("/")[0]
                found = {f"{bucket}/{each['Key']}": each for page in pages for each in page.get("Contents", ())}
            else:
                system.invalidate_cache()
                found = system.find(self.path_of(folder), detail=True)
        return {
            path.removeprefix(root): _version(details)
            for path, details in found.items()
            if path.startswith(start) and not path.endswith("/")
        }

    def version_of(self, name: str) -> str | None:
        """Return what `versions` has for one file; None if it does not exist."""
        if not self.is_s3:
            with suppress(FileNotFoundError), self.asking() as system:
                system.invalidate_cache()
                return _version(system.info(self.path_of(name)))
            return None
        folder, _, beginning = name.rpartition("/")  # a listing, because the errors of HEAD have no code
        return self.versions(folder, beginning).get(name)

    def names_in(self, path: str) -> list[str]:
        """Return the names of the files in any folder of `system`; none if it is missing or may not be listed."""
        with self.asking() as system, suppress(PermissionError, FileNotFoundError):
            if not self.is_s3:
                return [each.rpartition("/")[2] for each in system.ls(path, detail=False)]
            # For a missing folder, `ls` of s3fs would list all of its parent.
            pages = self._pages("list_objects_v2", f"{path}/", _OBJECT_MARKERS, Delimiter="/")
            return [each["Key"].rpartition("/")[2] for page in pages for each in page.get("Contents", ())]
        return []

    def _pages(self, request: str, start: str, markers: Mapping[str, str], **more: str) -> Iterator[dict[str, Any]]:
        """Yield S3's pages for a prefix. `markers` maps fields of an answer to those of the next request."""
        bucket, _, prefix = start.partition("/")
        following: dict[str, str] = {}
        while True:
            page = self.system.call_s3(request, Bucket=bucket, Prefix=prefix, **more, **following)
            self.waiting_since = SYSTEM_CLOCK.now()
            yield page
            if not page.get("IsTruncated"):
                return
            following = {argument: page[field] for field, argument in markers.items() if page.get(field)}

    def put(self, file: Path, name: str, *, overwrites: bool = False) -> None:
        """Copy a local file to a name, whole or not at all. Raises: FileExistsError, unless it `overwrites`."""
        with self.asking() as system:
            path = self.path_of(name)
            if self.is_local:
                _put_on_disk(file, Path(path), overwrites=overwrites)
            elif self.is_s3:
                part = max(_PART_BYTES, file.stat().st_size // _MOST_PARTS + 1)
                mode = "overwrite" if overwrites else "create"
                # Without a digest, SeaweedFS makes an empty object if the line breaks before the content.
                check = {"ContentMD5": _md5_of(file)} if file.stat().st_size < 2 * part else {}  # else it has parts
                system.put_file(str(file), path, self._progress(), part, max_concurrency=2, mode=mode, **check)
            elif system.exists(path) and not overwrites:
                raise FileExistsError(name)
            else:
                system.put_file(str(file), path, self._progress())

    def touch(self, name: str) -> None:
        """Make an empty file."""
        with self.asking() as system:
            if self.is_local:
                _put_on_disk(None, Path(self.path_of(name)), overwrites=True)
            else:
                system.pipe_file(self.path_of(name), b"")

    def get(self, name: str, file: Path) -> None:
        """Copy a name to a local file. Raises: FileNotFoundError."""
        with self.asking() as system:
            system.get_file(self.path_of(name), str(file), callback=self._progress())

    def delete(self, names: Iterable[str]) -> None:
        """Delete these files if they exist."""
        for name in names:
            with suppress(FileNotFoundError), self.asking() as system:
                system.rm_file(self.path_of(name))

    def uploads(self, folder: str = "") -> list[Upload]:
        """Return the unfinished uploads below a folder; none if the store has no such thing."""
        if self.is_local:
            drafts = Path(self.path_of(folder)).rglob(".*.draft")
            return [*map(self._local_upload, drafts)]
        if not self.is_s3:
            return []
        markers = {"NextKeyMarker": "KeyMarker", "NextUploadIdMarker": "UploadIdMarker"}
        with self.asking():
            pages = [*self._pages("list_multipart_uploads", self.path_of(folder) + "/", markers)]
        root = (self.path_of("") + "/").partition("/")[2]
        found = (each for page in pages for each in page.get("Uploads", ()))
        return [Upload(each["Key"].removeprefix(root), each["UploadId"]) for each in found]

    def _local_upload(self, draft: Path) -> Upload:
        return Upload(draft.with_name(draft.name[1:].rsplit(".", 2)[0]).relative_to(self.url).as_posix(), str(draft))

    def abort(self, upload: Upload) -> None:
        """Remove the parts of an unfinished upload."""
        if self.is_local:
            Path(upload.id).unlink(missing_ok=True)
            return
        bucket, _, key = self.path_of(upload.name).partition("/")
        with self.asking() as system, suppress(FileNotFoundError):
            system.abort_mpu(bucket, key, upload.id)

    def _progress(self) -> Any:
        """Return a callback of fsspec that counts each block as an answer."""
        from fsspec.callbacks import Callback

        return Callback(hooks={"answer": lambda *_, **__: setattr(self, "waiting_since", SYSTEM_CLOCK.now())})


def _s3_client(options: dict[str, Any]) -> Any:
    """Return this process's client for these options and the present environment."""
    from s3fs import S3FileSystem

    variables = sorted(pair for pair in os.environ.items() if pair[0].startswith("AWS_"))
    key = repr([os.getpid(), options, variables])
    if key not in _CLIENTS:
        client = S3FileSystem(skip_instance_cache=True, **options)
        client.retries = 1
        _CLIENTS.setdefault(key, client)
    return _CLIENTS[key]


def s3fs_options(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return the options for s3fs. `given` may also have those of deltalake and Polars."""
    options = {name: value for name, value in given.items() if _OF_S3FS.fullmatch(name)}
    others = {name.lower().removeprefix("aws_"): value for name, value in given.items() if name not in options}
    options |= {_S3_NAMES[name]: value for name, value in others.items() if name in _S3_NAMES}
    options["anon"] = str(options.get("anon")).lower() == "true"
    if region := others.get("region") or others.get("default_region") or os.environ.get("AWS_REGION"):
        options["client_kwargs"] = {"region_name": region, **options.get("client_kwargs", {})}
    options["config_kwargs"] = {"retries": {"total_max_attempts": 1}, **options.get("config_kwargs", {})}
    return options | {"use_listings_cache": False}


def _md5_of(file: Path) -> str:
    with file.open("rb") as content:
        return b64encode(file_digest(content, lambda: md5(usedforsecurity=False)).digest()).decode()


def _version(details: Mapping[str, Any]) -> str:
    return ":".join(str(details[key]) for key in ("size", "Size", "ETag", "etag", "mtime", "created") if key in details)


def _put_on_disk(file: Path | None, target: Path, *, overwrites: bool) -> None:
    """Copy a file durably, or make an empty one. A reader never sees half of it."""
    if target.exists() and not overwrites:
        raise FileExistsError(target.name)
    for folder in reversed([each for each in target.parents if not each.exists()]):
        folder.mkdir(exist_ok=True)
        sync_folder(folder.parent)
    draft = target.with_name(f".{target.name}.{uuid4().hex[:8]}.draft") if file else target
    try:
        with draft.open("wb") as written, open(file or os.devnull, "rb") as content:  # noqa: PTH123 - or a text
            shutil.copyfileobj(content, written)
            sync_file(written)
        draft.replace(target)
    finally:
        if draft != target:
            draft.unlink(missing_ok=True)
    sync_folder(target.parent)
