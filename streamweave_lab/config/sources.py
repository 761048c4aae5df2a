"""Read settings from a TOML or JSON file, the environment and files of secrets, and collect every problem."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path
from typing import Any

from pydantic import BaseModel

from streamweave_lab.config.fields import Leaf, leaves
from streamweave_lab.config.messages import ExternalProblem, nearest, printable, short, syntax_hint
from streamweave_lab.config.text import clean_environ, decode_text, read_secret, read_text, reason_of, strip_secret
from streamweave_lab.errors import ConfigError

PREFIX = "STREAMWEAVE_"

OWN = frozenset(f"{PREFIX}{name}" for name in ("LOG", "METRICS_PORTS", "TOKEN", "TOKEN_FILE", "URL"))
"""Variables of the process itself. Fields do not read them: a field `token` would send the server's token elsewhere."""


@dataclass
class Layer:
    """The settings of one source, by dotted name, and everything that is wrong with them."""

    values: dict[str, Any] = field(default_factory=dict)
    places: dict[str, str] = field(default_factory=dict)
    """Where each value came from, as `Config.provenance` names it."""
    problems: list[str] = field(default_factory=list)
    files: list[Path] = field(default_factory=list)
    """The files of secrets."""
    withheld: dict[str, str] = field(default_factory=dict)
    """The fields that were not read, because their variable (the value here) is one of `OWN`."""
    unread: list[str] = field(default_factory=list)
    """The secrets whose file cannot be read."""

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


def in_file(values: Mapping[str, Any], known: dict[str, Leaf], aliases: Mapping[str, str], path: Path) -> Layer:
    """Return the settings of the file `path`, and read the files of secrets that it names.

    `values` is the content by dotted name; `aliases` lead to names in `known`.
    """
    place = f"file {path.name}"
    found = Layer(dict(values), dict.fromkeys(values, place))
    for spelt, name in [*((name, name) for name in known), *aliases.items()]:
        pointer = f"{spelt}_file"
        if known[name].secret and pointer in values and pointer not in known:
            named = found.values.pop(pointer)
            if isinstance(named, str):
                _read_secret(found, name, named, path.parent, place, name in found.values)
            else:
                found.problems.append(f"{pointer}: must be a text, the path of a file, in {path.name}")
    return found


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
    why, hint = reason_of(error), ""
    if path.is_dir():
        why, there = "it is a folder", _config_files(path)
        hint = f"; name a TOML or JSON file in it, such as {path / there[0]}" if there else "; name a TOML or JSON file"
    elif near := get_close_matches(path.name, _config_files(path.parent), n=1):
        hint = f"; did you mean {path.with_name(near[0])}?"
    return f"file {path.name or path} cannot be read: {why}{hint}"


def _config_files(folder: Path) -> list[str]:
    try:
        return sorted(each.name for each in folder.iterdir() if each.suffix.lower() in (".toml", ".json"))
    except OSError:
        return []


# --- The environment ---


def in_environment(environ: Mapping[str, str], known: dict[str, Leaf], aliases: Mapping[str, str]) -> Layer:
    """Return the settings in variables such as STREAMWEAVE_SECTION__KEY, and in the credentials of systemd."""
    found, environ = Layer(), clean_environ(environ)
    variables = {variable_of(spelt): known[name] for spelt, name in aliases.items()}
    variables |= {variable_of(name): leaf for name, leaf in known.items()}
    taken = sorted(OWN & environ.keys())
    environ = {name: value for name, value in environ.items() if name not in OWN}
    for variable, leaf in variables.items():
        _read_variable(found, variable, leaf, environ, variables)
    for leaf in known.values():
        if leaf.secret and leaf.name not in found.places and leaf.name not in found.unread:
            _read_credential(found, leaf.name, environ.get("CREDENTIALS_DIRECTORY"))
    found.problems += _misspelt(environ, variables)
    found.withheld = {meant.name: name for name in taken if (meant := _meant(name, variables)) is not None}
    return found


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
    found: Layer, variable: str, leaf: Leaf, environ: Mapping[str, str], variables: Mapping[str, Leaf]
) -> None:
    """Read the value of a field from its variable, or from the file that `<variable>_FILE` names."""
    if variable in environ and leaf.name in found.values:
        other = found.places[leaf.name].rpartition(" ")[2]
        found.problems.append(f"{leaf.name}: is set by both {other} and {variable}; unset one of them")
    elif variable in environ:
        found.put(leaf.name, _value(environ[variable], leaf), f"environment {variable}")
    pointer = f"{variable}_FILE"
    if leaf.secret and pointer in environ and pointer not in variables:
        _read_secret(found, leaf.name, environ[pointer], Path(), f"environment {pointer}", leaf.name in found.values)


def _value(text: str, leaf: Leaf) -> Any:
    """Read lists and tables, which are JSON. The model reads everything else from text."""
    text = strip_secret(text) if leaf.secret else text
    if leaf.takes_text or not (text == "null" or text.lstrip().startswith(("[", "{"))):
        return text
    try:
        return json.loads(text)
    except (ValueError, RecursionError):
        return text


def _meant(variable: str, variables: Mapping[str, Leaf]) -> Leaf | None:
    """Return the field that the user may have wanted to set with a variable of `OWN`."""
    pointed = variables.get(variable.removesuffix("_FILE"))
    return variables.get(variable) or (pointed if pointed is not None and pointed.secret else None)


def _misspelt(environ: Mapping[str, str], variables: Mapping[str, Leaf]) -> list[str]:
    """Return a sentence for each variable that must be a mistake. Other programs may use the prefix too."""
    pointers = {f"{variable}_FILE" for variable, leaf in variables.items() if leaf.secret}
    sections = {variable.rpartition("__")[0] for variable in variables if "__" in variable}
    known = list(variables)
    return [
        f"{printable(name)}: is not a known setting, in the environment; {nearest(name, known)}"
        for name in sorted(environ)
        if name.startswith(PREFIX) and name not in variables and name not in pointers
        if name.rpartition("__")[0] in sections or get_close_matches(name, known, n=1, cutoff=0.9)
    ]


# --- Files of secrets ---


def _read_secret(found: Layer, name: str, named: str, base: Path, place: str, both: bool) -> None:
    """Read the secret `name` from the file `named`, relative to `base`. `both`: it has a value already."""
    where = place.replace("file ", "in ", 1).replace("environment ", "by ", 1)
    if both:
        found.problems.append(f"{name}: is set both directly and as {name}_file, {where}; use only one of them")
        return
    path = base / named
    found.files.append(path)
    try:
        found.put(name, read_secret(path), f"secret file named {where}")
    except ValueError as error:  # also raised for a NUL in the path
        which, hint = f"the secret file {printable(str(path), 200)}", ""
        if not _surely_a_path(named, path, base):
            which, hint = "the secret file", f"; {name}_file must be the path of a file, not the secret itself"
        found.unread.append(name)
        found.problems.append(ExternalProblem(f"{name}: {which} cannot be read: {error}, named {where}{hint}"))


def _surely_a_path(named: str, path: Path, base: Path) -> bool:
    """Return whether `named` may be shown: it is clearly a path, not a secret that was written there by mistake."""
    return named.startswith(("/", "./", "../")) or (path.parent != base and path.parent.is_dir())


def _read_credential(found: Layer, name: str, folder: str | None) -> None:
    if folder and (Path(folder) / name).is_file():
        _read_secret(
            found, name, str(Path(folder).absolute() / name), Path(), "environment CREDENTIALS_DIRECTORY", False
        )
