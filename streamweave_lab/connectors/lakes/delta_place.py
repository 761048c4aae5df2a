"""DeltaPlace: open a Delta table with the credentials of its `ObjectFolder`, and explain the library's errors."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, TypeVar

from streamweave_lab.connector_base.output_paths import url_in
from streamweave_lab.connectors.files.objects import ObjectFolder, s3fs_options
from streamweave_lab.connectors.files.urls import plain_options
from streamweave_lab.connectors.lakes.library_calls import LibraryCalls
from streamweave_lab.helpers.extras import needing

if TYPE_CHECKING:
    from deltalake import DeltaTable

T = TypeVar("T")

_RESOLVED = re.compile(
    r"(?i)(aws_)?(key|secret|token|access_key_id|secret_access_key|session_token|endpoint.*|profile)"
)
"""The options from which botocore has found the credentials and the address."""


class DeltaPlace:
    """Where a Delta table is, or will be. Making one connects to nothing. Raises: MissingExtraError; GraphError."""

    def __init__(self, path: str | os.PathLike[str], storage_options: Mapping[str, Any] | None = None) -> None:
        with needing("a Delta table", "delta"):
            import deltalake  # noqa: F401 - only to say at once that it is missing
            import pyarrow  # noqa: F401 - only to say at once that it is missing
        self.folder = ObjectFolder(url_in(path) or path, storage_options)
        self.calls = LibraryCalls(f"the Delta table {self}", {})

    def __str__(self) -> str:
        return str(self.folder)

    def open(self, version: int | None = None) -> DeltaTable | None:
        """Return a version of the table, by default the newest; None if there is no table. Raises: as `call`."""
        from deltalake import DeltaTable
        from deltalake.exceptions import TableNotFoundError

        def load() -> DeltaTable | None:
            if self.folder.is_local and not os.path.isdir(self.folder.url):  # noqa: PTH112 - the library would make it
                return None
            try:
                return DeltaTable(self.folder.url, version, self.options())
            except TableNotFoundError:
                return None

        return self.call(load)

    def call(self, call: Callable[[], T], *, is_long: bool = False) -> T:
        """Make a call of the library. Raises: AwayError if it should be repeated; otherwise ServerError."""
        return self.calls.make(call, self.folder, is_long=is_long)

    def options(self) -> dict[str, str]:
        """Return the library's `storage_options`. On S3 they have the credentials that botocore finds now."""
        given = plain_options(self.folder.options)
        options = {name.lower(): value for name, value in given.items() if not isinstance(value, dict)}
        if self.folder.is_s3:
            options = self._found_by_botocore(given) | {
                name: value for name, value in options.items() if not _RESOLVED.fullmatch(name)
            }
        return {name: str(value).lower() if isinstance(value, bool) else str(value) for name, value in options.items()}

    def _found_by_botocore(self, given: Mapping[str, Any]) -> dict[str, Any]:
        from fsspec.asyn import sync

        with self.folder.asking() as system:
            client = system.s3
            found: dict[str, Any] = {"max_retries": 1, "connect_timeout": "5s"}
            if (options := s3fs_options(given))["anon"]:
                found["aws_skip_signature"] = True
            else:
                key, secret, token = sync(system.loop, _credentials_of, system.session, options)
                found |= {"aws_access_key_id": key, "aws_secret_access_key": secret}
                found |= {"aws_session_token": token} if token else {}
        if client.meta.region_name != "aws-global":
            found["aws_region"] = client.meta.region_name
        if not client.meta.endpoint_url.endswith(".amazonaws.com"):
            found |= {"aws_endpoint_url": client.meta.endpoint_url, "allow_http": True}
        return found


async def _credentials_of(session: Any, options: Mapping[str, Any]) -> tuple[str, str, str | None]:
    """Return the key, the secret and the token that are among s3fs's `options`, or else those of botocore's session."""
    from botocore.exceptions import NoCredentialsError

    if options.get("key"):
        return options["key"], options.get("secret", ""), options.get("token")
    if (given := options.get("client_kwargs", {})).get("aws_access_key_id"):
        return given["aws_access_key_id"], given.get("aws_secret_access_key", ""), given.get("aws_session_token")
    if (credentials := await session.get_credentials()) is None:
        raise NoCredentialsError
    login = await credentials.get_frozen_credentials()
    return login.access_key, login.secret_key, login.token
