"""RedisServer: where Redis is, and how to log in. Users give one, or its address, to the source and the sink.

The validators move a login out of the address, so that it is safe to show, and refuse an address that cannot work.
"""

from __future__ import annotations

import re
from typing import Any, Self
from urllib.parse import parse_qsl, urlsplit

from pydantic import model_validator

from streamweave_lab.connector_base.server import ServerSettings
from streamweave_lab.errors import GraphError
from streamweave_lab.helpers.showing import show

_EXAMPLES = "redis://host:6379/0, rediss://host:6379/0 with TLS, or unix:///run/redis.sock?db=0"
_ALLOWED_PARAMETERS = ("db", "socket_timeout", "socket_connect_timeout", "client_name")
_LOGIN_FIELDS = {"username": "user", "password": "password"}
"""For each parameter of a query that belongs to the login: the field that it moves to."""
_POSITIVE_NUMBER = re.compile(r"(?=.*[1-9])\d*\.?\d+")


class RedisServer(ServerSettings):
    """Redis 7 or later. The address is redis://host:6379/0, rediss://host:6379/0 with TLS, or unix:///path?db=0.

    It may end in `?socket_timeout=5`, the seconds after which a silent server counts as away.
    """

    @model_validator(mode="before")
    @classmethod
    def _take_login(cls, given: Any) -> Any:
        """Take a login from the query too, where clients of Redis allow it."""
        values = super()._take_login(given)  # type: ignore[operator]  # pydantic's decorator hides that it is a method
        if not isinstance(values, dict) or not isinstance(values.get("address"), str):
            return values
        base, _, query = values["address"].partition("?")
        login = {_LOGIN_FIELDS[name]: value for name, value in parse_qsl(query) if name in _LOGIN_FIELDS}
        other_parameters = "&".join(part for part in query.split("&") if part.partition("=")[0] not in _LOGIN_FIELDS)
        is_bare_host = "://" not in base and "@" not in base
        address = f"redis://{base}" if is_bare_host else base
        if other_parameters:
            address += f"?{other_parameters}"
        new_login = {name: value for name, value in login.items() if not values.get(name)}
        return values | new_login | {"address": address}

    @model_validator(mode="after")
    def _check_address(self) -> Self:
        parts = urlsplit(self.address)
        if parts.scheme == "unix":
            is_valid = bool(parts.path) and not parts.netloc
        else:  # `str(self)` is the address without its query
            is_valid = re.fullmatch(r"rediss?://(\[.+\]|[^:/]+)(:\d{1,5})?(/\d*)?", str(self)) is not None
        if not is_valid:
            raise ValueError(f"the address must be like {_EXAMPLES}")
        _ = parts.port  # reading it raises ValueError for a port that is too large
        for name, value in parse_qsl(parts.query):
            if name not in _ALLOWED_PARAMETERS:
                raise ValueError(
                    f"the query of the address may only have {', '.join(_ALLOWED_PARAMETERS)}; TLS has fields"
                )
            if name == "db" and not re.fullmatch(r"\d+", value):
                raise ValueError(f"{name} in the address must be a number")
            if name.endswith("_timeout") and not _POSITIVE_NUMBER.fullmatch(value):
                raise ValueError(f"{name} in the address must be a number above 0")
        if parts.scheme != "rediss" and (self.ca_file or self.cert_file or self.key_file):
            raise ValueError("certificates are for TLS; begin the address with rediss://")
        return self


def check_field(node: object, field: object, message_format: object) -> None:
    """Check the arguments `field` and `format`, which the source and the sink both have. Raises: GraphError.

    An entry of a Redis stream has named fields. `field` names the one with the payload, and `format` applies to it.
    """
    if field is not None and not isinstance(field, str):
        raise GraphError(f"{node!r}: field must be the name of a field, not {show(field)}")
    if field is None and message_format != "json":
        raise GraphError(f'{node!r}: format= is for the content of one field; name it, such as field="data"')
