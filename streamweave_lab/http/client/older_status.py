"""Where `status/older.py` was."""

from streamweave_lab.status.older import with_causes, with_diagnosis

__all__ = ["with_causes", "with_diagnosis"]
