from tests.connectors.sql.sqlite.database import disk, file, limits

__all__ = ["disk", "file", "limits"]
