"""IcebergTable: the settings of the sink for Apache Iceberg. `iceberg_target.py` does the writing."""

from __future__ import annotations

import weakref
from collections.abc import Mapping, Sequence
from functools import partial
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, Self

from streamweave_lab.connectors.files.objects import S3_VARIABLES, ObjectFolder, with_secrets
from streamweave_lab.connectors.files.urls import plain_options
from streamweave_lab.connectors.lakes.lake_sink import LakeMode, LakeSink
from streamweave_lab.errors import GraphError
from streamweave_lab.graph.facts import Facts, Read
from streamweave_lab.graph.fields.expressions import col
from streamweave_lab.helpers.durations import Duration
from streamweave_lab.helpers.extras import needing

if TYPE_CHECKING:
    from pyiceberg.catalog import Catalog

    from streamweave_lab.connectors.lakes.lake_format import LakeFormat
    from streamweave_lab.connectors.lakes.lake_target import LakeTarget


class IcebergTable(LakeSink):
    """Appends every item as a row to an Apache Iceberg table, effectively once.

        IcebergTable("out", catalog, "shop.sales")

    `catalog` is a catalog of pyiceberg, a dict of its properties, or the name of one in `.pyiceberg.yaml` or in the
    variables `PYICEBERG_CATALOG__…`. Its properties have the credentials for the files too. A worker connects anew
    with them. The table and its namespace are created with the first rows.

    Commits, columns, `mode` and going back are as for `DeltaTable`, but "replace" keeps the table's columns, and a
    time of day and the empty text can be written. There is no merge.

    `partition_by` partitions a new table by the values of these fields. An existing table keeps its own partitions,
    with transforms such as `day` or `bucket`. Suspend the run before you change those.

    Raises: MissingExtraError without the extra `iceberg`, and on S3 without `s3`; GraphError for a setting that cannot
    work.
    """

    spread = "anywhere"
    key = ()
    _incoming_changes = MappingProxyType({})

    def __init__(
        self,
        name: str,
        catalog: Catalog | Mapping[str, Any] | str | CatalogSettings,
        table: str,
        schema: Any = None,
        *,
        partition_by: str | Sequence[str] | None = None,
        mode: LakeMode | None = None,
        max_bytes: int | None = None,
        max_seconds: Duration | None = None,
    ) -> None:
        super().__init__(name, schema, mode, max_bytes, max_seconds, partition_by)
        with needing("IcebergTable", "iceberg"):
            import fsspec  # noqa: F401 - only to say at once that it is missing
            import pyarrow  # noqa: F401 - only to say at once that it is missing
            from pyiceberg.catalog import Catalog
        if not isinstance(catalog, Catalog | Mapping | str | CatalogSettings):
            raise GraphError(
                f"{self!r} needs a catalog of pyiceberg, its properties or its name, not {type(catalog).__name__}"
            )
        if not isinstance(table, str) or not all(table.rpartition(".")):
            raise GraphError(f'{self!r}: name its table with a namespace, as in "shop.sales"')
        self.table = table
        self._catalog = catalog if isinstance(catalog, CatalogSettings) else CatalogSettings(catalog)
        keywords = {
            name: value for name, value in self._arguments[1].items() if name not in ("name", "catalog", "table")
        }
        self._arguments = (name, self._catalog, table, *self._arguments[0][3:]), keywords  # a catalog cannot be pickled
        self._drawn_secrets = self._catalog.properties
        if str(warehouse := self._catalog.properties.get("warehouse")).startswith(("s3://", "s3a://")):
            ObjectFolder(str(warehouse))  # asks for its extra now
        self._check_schema()

    def __streamweave_facts__(self) -> Facts:
        reads = tuple(Read(col(name)) for name in self.partition_by)
        return Facts(reads=reads, variables=self._catalog.variables())

    def _format(self) -> LakeFormat:
        import pyarrow as pa

        from streamweave_lab.connectors.lakes.lake_format import LakeFormat

        def lacks(kind: Any) -> bool:
            return bool(pa.types.is_duration(kind) or (pa.types.is_time(kind) and kind.unit != "us"))

        return LakeFormat(self.schema, lacks)

    def _target(self) -> LakeTarget[Any]:
        from streamweave_lab.connectors.lakes.iceberg_target import IcebergTarget

        return IcebergTarget(self)

    def _table_name(self) -> str:
        return f"{self._catalog.name}.{self.table}"


class CatalogSettings:
    """A catalog, or what is needed to connect to it. In another process it is only the latter."""

    def __init__(self, given: Catalog | Mapping[str, Any] | str) -> None:
        self._connected: Any = None
        self._kind: Any = None
        if isinstance(given, str):
            self.name, properties = given, {}
        elif isinstance(given, Mapping):
            self.name, properties = str(given.get("name", "default")), {k: v for k, v in given.items() if k != "name"}
        else:
            self.name, properties = given.name, given.properties
            self._connected, self._kind = given, type(given)
        self.properties = with_secrets(properties)

    def __repr__(self) -> str:
        return f"<catalog {self.name}>"

    def __getstate__(self) -> dict[str, Any]:
        return vars(self) | {"_connected": None}

    def __deepcopy__(self, memo: Any) -> Self:
        return self

    def variables(self) -> tuple[str, ...]:
        """Return the environment variables from which the catalog and its files can get their credentials."""
        prefix = f"PYICEBERG_CATALOG__{self.name.upper().replace('-', '_')}__"
        own = () if self.properties else tuple(prefix + name for name in ("URI", "WAREHOUSE", "CREDENTIAL"))
        is_local = str(self.properties.get("warehouse")).startswith(("file:", "/"))
        return own + (() if is_local else S3_VARIABLES)

    def connected(self) -> Catalog:
        """Return the catalog. The first call may wait for its server."""
        from pyiceberg.catalog import load_catalog

        if self._connected is None:
            connect = partial(self._kind or load_catalog, self.name, **plain_options(self.properties))
            try:
                self._connected = connect()
            except Exception:  # of two workers that open a new SQL catalog at once, one fails to create its tables
                self._connected = connect()
            weakref.finalize(self, self._connected.close)
        return self._connected  # type: ignore[no-any-return]  # it is a Catalog
