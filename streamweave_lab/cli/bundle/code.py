"""Make the Python files of a bundle: app.py, whose graph is `graph`, and the user's own modules.

A graph from a module stays in that module, and app.py imports it. Stored state names classes by their module, so a
service that has run the module before can resume from its checkpoints.
"""

from __future__ import annotations

import ast
from collections.abc import Iterator, Mapping
from importlib.util import decode_source
from pathlib import Path

from streamweave_lab.cli.bundle.secrets import secret_lines
from streamweave_lab.cli.errors import LoadError
from streamweave_lab.cli.load_graph import NamedGraph, Spec, blame_user_code
from streamweave_lab.cli.notebook.runs import Runs, receiver
from streamweave_lab.cli.notebook.statements import Statement
from streamweave_lab.cli.notebook.texts import module_text
from streamweave_lab.cluster.user_code.gather import SentModule
from streamweave_lab.config.model import Config
from streamweave_lab.config.secrets import Secrets
from streamweave_lab.errors import ConfigError
from streamweave_lab.helpers.masking.undeclared_secrets import HARMLESS

APP = "app.py"


def starts_in_script(text: str) -> Iterator[str]:
    """Yield a warning for each start with options in a script. Raises: LoadError if its import would run the graph."""
    spec = Spec.parse(text)
    path = spec.path or Path(f"{spec.place.replace('.', '/')}.py")
    with blame_user_code(spec):
        trees = ast.parse(path.read_bytes(), path).body if path.suffix == ".py" and path.is_file() else []
        runs = Runs([Statement(str(path), tree, "") for tree in trees], spec.name)
    for statement, call in runs.starts.items():
        place = f"{path}, line {call.lineno} starts the graph"
        if not isinstance(statement.tree, ast.If) and spec.name in ("", ast.unparse(receiver(call) or call)):
            raise LoadError(f'{place} at each import; put that under: if __name__ == "__main__":')
        if call.args or call.keywords:
            yield f"{place} with options, which the service does not get; give its settings with --config FILE"


def app_text(target: NamedGraph, kind: type[Config], secrets: Secrets) -> str:
    """Return the text of app.py. `kind` is the class of the configuration. Raises: LoadError."""
    module = target.module
    name = target.spec.name or next(name for name, value in vars(module).items() if value is target.value)
    if target.excerpt:
        text = module_text(target.excerpt, secrets)
    elif module.__name__ == "app" or (target.spec.path and module.__name__ != target.spec.path.stem):
        text = target.source
    else:
        names = [name, *(key for key, value in vars(module).items() if value is kind)]
        text = f'"""The graph of the service."""\n\nfrom {module.__name__} import {", ".join(names)}\n'
    if name == "graph":
        return text
    if any("graph" in Statement(APP, tree, "").reads_later for tree in ast.parse(text).body):
        raise LoadError(f"{target.spec}: a function uses the variable graph, which {APP} needs for {name}; rename it")
    return f"{text}\ngraph = {name}\n"


def code_files(target: NamedGraph, app: str, modules: Mapping[str, SentModule], secrets: Secrets) -> dict[str, bytes]:
    """Return app.py and the modules, by their names in the bundle. Raises: ConfigError if one has a secret."""
    files = {
        name.replace(".", "/") + (".py" if module.folders is None else "/__init__.py"): module.text
        for name, module in modules.items()
        if module.text is not None
    }
    texts = [(name, decode_source(content)) for name, content in files.items()]
    texts += (
        [(each.cell, "\n" * (each.first_line - 1) + each.text) for each in target.excerpt.kept]
        if target.excerpt
        else []
    )
    problems = [
        f"{place}, line {line} seems to have a secret; read it with os.environ[…], or make it a setting of type "
        f"SecretStr without a default. If it has none, end the line with: {HARMLESS}"
        for place, text in texts
        for line in secret_lines(text, secrets)
    ]
    if "app" in modules and (target.module.__name__ != "app" or APP not in files):
        problems.append(f"your module app has the name of the bundle's {APP}; rename it")
    if problems:
        raise ConfigError(str(target.spec), tuple(problems))
    files.pop(f"file_{target.spec.path and target.spec.path.stem}.py", None)  # app.py has its text
    return files | {APP: app.encode()}
