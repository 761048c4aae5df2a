"""PostgresServer: where PostgreSQL is, and how to log in. Users give one, or its URL, to the source."""

from __future__ import annotations

from typing import Any

from pydantic import model_validator

from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.helpers.extras import needing


class PostgresServer(ServerSettings):
    """PostgreSQL 13 or later. The address is like postgresql://user@host:5432/database, with any options of libpq."""

    @model_validator(mode="before")
    @classmethod
    def _take_login(cls, given: Any) -> Any:
        """Take a password from the options too."""
        values = super()._take_login(given)  # type: ignore[operator]  # pydantic's decorator hides that it is a method
        if not isinstance(values, dict) or not isinstance(values.get("address"), str):
            return values
        with needing("Postgres", "postgres"):
            from psycopg.conninfo import conninfo_to_dict, make_conninfo

            from streamweave_lab.state.stores.postgres.session import _read_url
        _read_url(values["address"])  # its error does not quote the address
        options: dict[str, Any] = conninfo_to_dict(values["address"])
        if "sslpassword" in options:
            raise ValueError("the address is shown, so it must not have sslpassword; put that into a service file")
        if password := options.pop("password", None):
            return values | {"address": make_conninfo(**options), "password": values.get("password") or password}
        return values

    def __str__(self) -> str:
        from streamweave_lab.state.stores.postgres.session import _read_url  # it needs the extra

        return _read_url(self.address)[1]
