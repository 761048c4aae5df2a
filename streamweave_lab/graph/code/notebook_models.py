"""Keep a notebook's variables out of the pickles of its pydantic models, such as a configuration.

pydantic stores the local variables around a class in that class, unless it is defined in code named "<module>".
IPython 7, which Colab has, gives the code of cells other names. There, a model holds all variables of the notebook, and
cloudpickle would send them along with it.
"""

from __future__ import annotations

from pydantic import BaseModel


def detach_notebook_models(base: type[BaseModel] = BaseModel) -> None:
    """Remove a notebook's global variables from all subclasses of `base`. pydantic still finds them in `__main__`."""
    for model in base.__subclasses__():
        has_globals = "__builtins__" in (model.__pydantic_parent_namespace__ or ())
        if has_globals and model.__module__ == "__main__":
            model.__pydantic_parent_namespace__ = None
        detach_notebook_models(model)
