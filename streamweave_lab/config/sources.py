"""Read settings from a TOML or JSON file, the environment and files of secrets, and collect every problem.

`in_file` and `in_environment` each return a `Layer`: the values of that source by dotted name, such as "sink.path".
`layers.py` then merges and validates the layers. Both functions get the fields of the Config class as `Leaf` objects by
dotted name, and `aliases`, which maps each other spelling of a field to that name.

A secret field `key` may be given directly, or through a "pointer" that names a file with the secret: `key_file` in the
configuration file, or STREAMWEAVE_KEY_FILE. Messages must never quote a secret, even one given as a path by mistake.
"""

from __future__ import annotations

import json
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from streamweave_lab.config.fields import Leaf, leaves
from streamweave_lab.config.hints import syntax_hint
from streamweave_lab.config.messages import ExternalProblem, nearest, printable, short
from streamweave_lab.config.text import clean_environ, decode_text, read_secret, read_text, reason_of, strip_secret
from streamweave_lab.config.tuning import node_and_argument, section_of
from streamweave_lab.errors import ConfigError

PREFIX = "STREAMWEAVE_"

OWN = frozenset(f"{PREFIX}{name}" for name in ("LOG", "METRICS_PORTS", "TOKEN", "TOKEN_FILE", "URL"))
"""Variables of the process itself. Fields do not read them: a field `token` would send the server's token elsewhere."""


@dataclass
class Layer:
    """The settings of one source, by dotted name, and everything that is wrong with them."""

    values: dict[str, Any] = field(default_factory=dict)
    places: dict[str, str] = field(default_factory=dict)
    """Where each value came from, such as "file plant.toml" or "environment STREAMWEAVE_LIMIT"."""
    problems: list[str] = field(default_factory=list)
    files: list[Path] = field(default_factory=list)
    """The files of secrets."""
    reserved_variables: dict[str, str] = field(default_factory=dict)
    """For each field that was not read because its variable is one of `OWN`: the name of that variable."""
    unreadable_secrets: list[str] = field(default_factory=list)
    """The names of the secret fields whose file cannot be read."""

    def put(self, name: str, value: Any, place: str) -> None:
        """Set one value."""
        self.values[name] = value
        self.places[name] = place


# --- Files ---


def parse_file(path: Path) -> dict[str, Any]:
    """Return the content of a TOML or JSON file. Raises: ConfigError."""
    text = ""
    try:
        text = read_text(path)
        return _parse(path.suffix.lower(), text)
    except OSError as error:
        # An ExternalProblem is a str that blames a file which cannot be read, and not the values.
        raise ConfigError(str(path), (ExternalProblem(_why_unread(path, error)),)) from None
    except ValueError as error:
        hint = syntax_hint(text, str(error), is_json=path.suffix.lower() == ".json") if text else ""
        raise ConfigError(str(path), (f"file {path.name} cannot be understood: {error}{hint}",)) from None
    except RecursionError:
        raise ConfigError(
            str(path), (f"file {path.name} cannot be understood: tables or lists are nested too deeply",)
        ) from None


def names_set_in(path: Path, content: bytes) -> frozenset[str] | None:
    """Return the dotted names of everything that a TOML or JSON file with this content sets; None if it is invalid."""
    try:
        return frozenset(_dotted_names(_parse(path.suffix.lower(), decode_text(content))))
    except (ValueError, RecursionError):
        return None


def in_file(values: Mapping[str, Any], leaf_by_name: dict[str, Leaf], aliases: Mapping[str, str], path: Path) -> Layer:
    """Return the settings of the file `path`, and read the files of secrets that it names.

    `values` is the content by dotted name; `aliases` lead to names in `leaf_by_name`.
    """
    place = f"file {path.name}"
    layer = Layer(dict(values), dict.fromkeys(values, place))
    own_names = [(name, name) for name in leaf_by_name]
    for spelling, name in [*own_names, *aliases.items()]:
        pointer = f"{spelling}_file"
        # If a field itself has the name `…_file`, that key is no pointer.
        if leaf_by_name[name].secret and pointer in values and pointer not in leaf_by_name:
            path_text = layer.values.pop(pointer)
            if isinstance(path_text, str):
                _read_secret(layer, leaf_by_name[name], path_text, path.parent, f"in {path.name}")
            else:
                layer.problems.append(f"{pointer}: must be a text, the path of a file, in {path.name}")
    return layer


def _parse(suffix: str, text: str) -> dict[str, Any]:
    if suffix == ".toml":
        import tomllib  # slow to import, and most programs have no such file

        return tomllib.loads(text)
    if suffix != ".json":
        raise ValueError(f"a configuration file must end in .toml or .json, not {suffix!r}")
    data = json.loads(text, object_pairs_hook=_refuse_duplicates)
    if not isinstance(data, dict):
        raise ValueError("the file must hold one JSON object")
    return data


def _refuse_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Refuse a key that appears twice. JSON allows this, and Python would silently use the last one."""
    names = [name for name, _ in pairs]
    twice = next((name for name in names if names.count(name) > 1), None)
    if twice is not None:
        raise ValueError(f"the key {short(twice)} appears twice")
    return dict(pairs)


def _dotted_names(values: Mapping[str, Any], prefix: str = "") -> Iterator[str]:
    for name, value in values.items():
        yield prefix + name
        if isinstance(value, dict):
            yield from _dotted_names(value, f"{prefix}{name}.")


def _why_unread(path: Path, error: OSError) -> str:
    """Return why a configuration file cannot be read, and which file may be meant."""
    why, hint = reason_of(error), ""
    if path.is_dir():
        why, candidates = "it is a folder", _config_files(path)
        hint = (
            f"; name a TOML or JSON file in it, such as {path / candidates[0]}"
            if candidates
            else "; name a TOML or JSON file"
        )
    elif near := get_close_matches(path.name, _config_files(path.parent), n=1):
        hint = f"; did you mean {path.with_name(near[0])}?"
    return f"file {path.name or path} cannot be read: {why}{hint}"


def _config_files(folder: Path) -> list[str]:
    try:
        return sorted(each.name for each in folder.iterdir() if each.suffix.lower() in (".toml", ".json"))
    except OSError:
        return []


# --- The environment ---


def in_environment(environ: Mapping[str, str], leaf_by_name: dict[str, Leaf], aliases: Mapping[str, str]) -> Layer:
    """Return the settings in variables such as STREAMWEAVE_SECTION__KEY, and in the credentials of systemd."""
    layer = Layer()
    environ = clean_environ(environ)  # without the byte-order mark and carriage returns that an env file may leave
    leaf_by_variable = {variable_of(spelling): leaf_by_name[name] for spelling, name in aliases.items()}
    leaf_by_variable |= {variable_of(name): leaf for name, leaf in leaf_by_name.items()}
    reserved = sorted(OWN & environ.keys())
    environ = {name: value for name, value in environ.items() if name not in OWN}
    for variable, leaf in leaf_by_variable.items():
        _read_variable(layer, variable, leaf, environ, leaf_by_variable)
    for leaf in leaf_by_name.values():
        # A credential is only for a secret that no variable has set, or has tried to set.
        if leaf.secret and leaf.name not in layer.places and leaf.name not in layer.unreadable_secrets:
            _read_credential(layer, leaf, environ.get("CREDENTIALS_DIRECTORY"))
    layer.problems += _misspelt_variables(environ, leaf_by_variable)
    for variable in reserved:
        meant = _field_meant_by(variable, leaf_by_variable)
        if meant is not None:
            layer.reserved_variables[meant.name] = variable
    return layer


def split_environment(environ: Mapping[str, str], model: type[BaseModel]) -> tuple[dict[str, str], dict[str, str]]:
    """Return the variables that tune nodes, such as STREAMWEAVE_TUNE__TAX__CONCURRENCY, and all others."""
    start = f"{variable_of(section_of(model))}__"
    for_tuning = {variable: text for variable, text in clean_environ(environ).items() if variable.startswith(start)}
    return for_tuning, {variable: text for variable, text in environ.items() if variable not in for_tuning}


def tuning_in_environment(variables: Mapping[str, str], model: type[BaseModel], nodes: Collection[str]) -> Layer:
    """Return the arguments in variables that tune nodes. A node that is not among `nodes` is named in lower case."""
    layer = Layer()
    section = section_of(model)
    node_by_variable = {variable_of(f"{section}.{node}"): node for node in nodes}
    for variable, text in variables.items():
        name = section + "." + variable.removeprefix(f"{variable_of(section)}__").lower().replace("__", ".")
        start, _, argument = variable.rpartition("__")
        if start in node_by_variable and node_and_argument(name)[0] not in nodes:
            name = f"{section}.{node_by_variable[start]}.{argument.lower()}"
        layer.put(name, text, f"environment {variable}")
    return layer


def variable_of(name: str) -> str:
    """Return the environment variable of a field: "sink.path" is STREAMWEAVE_SINK__PATH."""
    return PREFIX + re.sub(r"\W", "_", name.replace(".", "__")).upper()


def has_variable(name: str) -> bool:
    """Return whether a field can be set in the environment, because its variable is not one of `OWN`."""
    return variable_of(name) not in OWN


def only_in_files(model: type[BaseModel]) -> list[str]:
    """Return a sentence for each field that cannot be set in the environment."""
    return [
        f"{leaf.name}: can be set only in a file, because the process itself uses {variable_of(leaf.name)}"
        for leaf in leaves(model)
        if not has_variable(leaf.name)
    ]


def _read_variable(
    layer: Layer, variable: str, leaf: Leaf, environ: Mapping[str, str], leaf_by_variable: Mapping[str, Leaf]
) -> None:
    """Read the value of a field from its variable, or from the file that `<variable>_FILE` names."""
    if variable in environ and leaf.name in layer.values:
        other = layer.places[leaf.name].rpartition(" ")[2]  # a place ends with the name of the variable
        layer.problems.append(f"{leaf.name}: is set by both {other} and {variable}; unset one of them")
    elif variable in environ:
        layer.put(leaf.name, _parse_variable(environ[variable], leaf), f"environment {variable}")
    pointer = f"{variable}_FILE"
    if leaf.secret and pointer in environ and pointer not in leaf_by_variable:
        _read_secret(layer, leaf, environ[pointer], Path(), f"by {pointer}")


def _parse_variable(text: str, leaf: Leaf) -> Any:
    """Return the text of a variable, parsed if it is a JSON list, table or null. Pydantic converts all others."""
    text = strip_secret(text) if leaf.secret else text
    looks_like_json = text == "null" or text.lstrip().startswith(("[", "{"))
    if leaf.takes_text or not looks_like_json:
        return text
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return text


def _field_meant_by(variable: str, leaf_by_variable: Mapping[str, Leaf]) -> Leaf | None:
    """Return the field that the user may have wanted to set with a variable of `OWN`."""
    if variable in leaf_by_variable:
        return leaf_by_variable[variable]
    pointed = leaf_by_variable.get(variable.removesuffix("_FILE"))
    return pointed if pointed is not None and pointed.secret else None


def _misspelt_variables(environ: Mapping[str, str], leaf_by_variable: Mapping[str, Leaf]) -> list[str]:
    """Return a sentence for each unknown variable that must be a mistake.

    Other programs may use the prefix too. So a variable counts only if it names a known section, or is very like a
    known variable.
    """
    pointers = {f"{variable}_FILE" for variable, leaf in leaf_by_variable.items() if leaf.secret}
    sections = {variable.rpartition("__")[0] for variable in leaf_by_variable if "__" in variable}
    known = list(leaf_by_variable)
    problems = []
    for name in sorted(environ):
        if not name.startswith(PREFIX) or name in leaf_by_variable or name in pointers:
            continue
        is_in_known_section = name.rpartition("__")[0] in sections
        if is_in_known_section or get_close_matches(name, known, n=1, cutoff=0.9):
            problems.append(f"{printable(name)}: is not a known setting, in the environment; {nearest(name, known)}")
    return problems


# --- Files of secrets ---


def _read_secret(layer: Layer, leaf: Leaf, path_text: str, base: Path, where: str) -> None:
    """Read a secret field from the file `path_text` into `layer`, or add a problem there.

    A relative path starts at `base`. `where` names the source of the pointer, as "in a.toml" or "by X" do.
    It is a problem too if this source has set the field already. A table or list of secrets is JSON.
    """
    name = leaf.name
    if name in layer.values:
        layer.problems.append(f"{name}: is set both directly and as {name}_file, {where}; use only one of them")
        return
    path = base / path_text
    layer.files.append(path)
    try:
        layer.put(name, _parse_variable(read_secret(path), leaf), f"secret file named {where}")
    except ValueError as error:  # also raised for a NUL in the path
        which, hint = f"the secret file {printable(str(path), 200)}", ""
        if not _is_surely_a_path(path_text, path, base):
            which, hint = "the secret file", f"; {name}_file must be the path of a file, not the secret itself"
        layer.unreadable_secrets.append(name)
        layer.problems.append(ExternalProblem(f"{name}: {which} cannot be read: {error}, named {where}{hint}"))


def _is_surely_a_path(path_text: str, path: Path, base: Path) -> bool:
    """Return whether `path_text` may be shown: it is clearly a path, not a secret that was written there by mistake."""
    return path_text.startswith(("/", "./", "../")) or (path.parent != base and path.parent.is_dir())


def _read_credential(layer: Layer, leaf: Leaf, folder: str | None) -> None:
    """Read a secret from the `folder` in which systemd passes credentials, if it has such a file."""
    if folder and (Path(folder) / leaf.name).is_file():
        _read_secret(layer, leaf, str(Path(folder).absolute() / leaf.name), Path(), "by CREDENTIALS_DIRECTORY")
