"""Find the nodes that would go wrong on the versions of a row, and name the remedy, which is usually a Table.

Three kinds of stream have versions. What counts as wrong differs a little:

- A Window with `early=` or `allowed_lateness=` could send each result once. So every path must end in a node that
  replaces rows by a suitable key.
- A Reduce sends the total 3 and then the total 4. A node that adds them up gets 7. But a file or a maximum is not
  named, because the history of a total is an ordinary output.
- A node with `delete=` declares that its input has deletions. That holds for the edges before it, and so for their
  other branches. Every aggregate of these is named.

In all of them, a filter before a keyed node may pass the old version and leave the new one out.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from json import dumps
from typing import Any, NamedTuple, cast

from streamweave_lab.graph.changes.edges import changes_from
from streamweave_lab.graph.checks.user_functions import function_name
from streamweave_lab.graph.checks.versions.declared import KEEP_THE_NEWEST, SendsVersions, Versions, takes_events
from streamweave_lab.graph.checks.versions.ways import (
    BOUND,
    VALUE,
    EdgeVersions,
    could_take_changes,
    key_fields,
    passes_on,
    replaces_rows,
    ways_from,
)
from streamweave_lab.graph.facts import Read, facts_of
from streamweave_lab.graph.fields.picking import expression_of
from streamweave_lab.graph.node import Node, Sink
from streamweave_lab.graph.port import Edge, In, Out


class _Problem(NamedTuple):
    """What goes wrong in the receiver of an edge."""

    edge: Edge
    way: EdgeVersions
    effect: str
    """The words that follow the receiver's name."""
    yields_to_table: bool = True
    """Whether the receiver would be right on the changes of a Table, provided that it can take them."""

    def __str__(self) -> str:
        return f"{self.edge.target.node.name} {self.effect}"


def warnings_about_versions(nodes: Iterable[Node], edges: Sequence[Edge]) -> Iterator[str]:
    """Yield a warning for each node that sends or declares versions which another node mistakes."""
    plain = [edge for edge in edges if not changes_from(edge.source)]
    named: set[Node] = set()
    for node in nodes:
        if isinstance(node, SendsVersions):
            yield from _about_results(node, node._versions(), plain)
        if facts_of(node).deletes is not None:
            yield from _about_deletions(node, plain, named)


# --- Results that replace earlier ones ---


def _about_results(node: Node, versions: Versions, edges: Sequence[Edge]) -> Iterator[str]:
    if versions.of_windows:
        yield from _about_rankings(node, versions, edges)
    if versions.is_meant or (versions.of_windows and not versions.window_options):
        return
    problems = [each for edge, way in _ways(node, versions, edges) if (each := _result_problem(edge, way, versions))]
    if not problems:
        return
    key = facts_of(node).result_key
    by_table = {str(each): _table_remedy(each, [_key_argument(key)]) for each in problems}
    if versions.of_windows and key is None:  # no fields identify a session or a counted window
        by_table = dict.fromkeys(by_table, "")
    if options := versions.window_options:
        sends = f"results again because of {' and '.join(f'{each}=' for each in options)}"
        once = ["leave out early=" if each == "early" else "add final=True" for each in options]
        remedies = [f"To send each result once, {' and '.join(once)} in {node.name}"]
    else:
        sends = "running results"
        remedies = [_other_remedy(each, node, key) for each in problems if not by_table[str(each)]]
    remedies = [*dict.fromkeys(filter(None, [*by_table.values(), *remedies]))]
    yield (
        f"{node.name} sends {sends}, and each replaces an earlier one; but {', and '.join(by_table)}. "
        f"{'. '.join(remedies)}. If you want every version, say so with final=False"
    )


def _ways(node: Node, versions: Versions, edges: Sequence[Edge]) -> list[tuple[Edge, EdgeVersions]]:
    """Return the edges on which the versions that a node sends reach a node that does more than pass them on."""
    ways = [way for first in edges if first.source.node is node for way in ways_from(first, versions, edges)]
    return [(edge, way) for edge, way in ways if not passes_on(edge, versions)]


def _result_problem(edge: Edge, way: EdgeVersions, versions: Versions) -> _Problem | None:
    facts = facts_of(edge.target.node)
    if replaces_rows(edge):
        return _key_problem(edge, way, versions)
    if versions.of_windows and facts.keeps == "all":
        return _Problem(edge, way, "keeps every version in its items and to_pandas()", yields_to_table=False)
    counts = facts.aggregates is not None and getattr(facts.aggregates, "_counts_each_item", True)
    if versions.of_windows or counts or facts.keeps == "best":
        return _Problem(edge, way, "takes each version for a new item", not isinstance(edge.target.node, Sink))
    return None


def _key_problem(edge: Edge, way: EdgeVersions, versions: Versions) -> _Problem | None:
    """Return what goes wrong in a node that replaces rows by a key."""
    roles = way.roles_of(key_fields(edge))
    whole_key = {*(versions.key or ()), *([BOUND] if versions.of_windows else [])}
    is_coarser = roles < whole_key  # several rows share one place, which shows the last of them
    is_table = facts_of(edge.target.node).changes is not None
    if VALUE in roles:
        return _Problem(edge, way, "keeps every version, because its key has the value of a result", is_table)
    if way.dropper and (versions.of_windows or not is_coarser):
        return _Problem(edge, way, f"keeps an old version if {way.dropper.name} leaves the new one out")
    if is_coarser and is_table:
        return _Problem(edge, way, "lets different results overwrite each other, because its key is too short")
    # Only a late item can make an earlier window be sent after a later one.
    if is_coarser and BOUND not in roles and "allowed_lateness" in versions.window_options:
        return _Problem(edge, way, "lets a correction overwrite the result of a later window", yields_to_table=False)
    if versions.merges and not is_coarser:
        return _Problem(edge, way, "keeps a session that has become part of another", yields_to_table=False)
    return None


def _other_remedy(problem: _Problem, sender: Node, key: tuple[str, ...] | None) -> str:
    """Return what helps behind a running result, where a Table does not."""
    node = problem.edge.target.node
    if replaces_rows(problem.edge):
        return f"Let every result of {sender.name} reach {node.name}, and replace them there by their own key"
    if facts_of(node).keeps == "best":
        example = f", as in unique={_names(key)}" if key else ""
        return f"Give {node.name} a unique= that reads the key of a result{example}"
    return f"Connect {node.name} to the items before {sender.name}, or {KEEP_THE_NEWEST}"


def _about_rankings(window: Node, versions: Versions, edges: Sequence[Edge]) -> Iterator[str]:
    """Warn of a TopK with a ranking for each window, if its interim rankings are kept."""
    for edge, way in _ways(window, versions, edges):
        node = edge.target.node
        if facts_of(node).keeps != "best" or BOUND not in way.roles_of(key_fields(edge)):
            continue
        if cast("SendsVersions", node)._versions().is_meant:
            continue
        ends = [each for each, _ in _ways(node, Versions(None), edges) if not replaces_rows(each)]
        # With a Count behind it, the user reads the final rankings from the TopK itself.
        if names := [each.target.node.name for each in ends if facts_of(each.target.node).keeps != "count"]:
            yield (
                f"{node.name} sends a new ranking whenever a result of {window.name} enters it, so {names[0]} gets "
                f"several for each window. For one, write in its place a sw.Window of the same size with "
                f'{{"best": sw.top({_argument(node, "k", 1)}, by={_argument(node, "by", 2)})}}. '
                f"If you want every version, say so with final=False in {node.name}"
            )


# --- Streams with deletions ---


def _about_deletions(node: Node, edges: Sequence[Edge], named: set[Node]) -> Iterator[str]:
    """Warn of the nodes that mistake the stream from which `node` takes deletions, unless they are `named` already."""
    found: dict[Node, tuple[_Problem, list[str]]] = {}
    for first, versions, arguments in _edges_with_deletions(node, edges):
        for edge, way in ways_from(first, versions, edges):
            receiver = edge.target.node
            problem = None if receiver in named else _deletion_problem(edge, way, versions, node)
            # The nearest place for a Table stays, unless a filter lies even before it.
            if problem and (receiver not in found or str(found[receiver][0]) != str(problem)):
                found[receiver] = problem, arguments
    if not found:
        return
    named.update(found)
    remedies = [_table_remedy(*each) or _keep_rows(*each) for each in found.values()]
    first_problem, _ = next(iter(found.values()))
    yield (
        f"the delete= of {node.name} says that its items replace and delete rows; but "
        f"{', and '.join(str(problem) for problem, _ in found.values())}. {'. '.join(dict.fromkeys(remedies))}. "
        f"If {(first_problem.way.dropper or first_problem.edge.target.node).name} should take each item as it comes, "
        f"put it into sw.as_events(…)"
    )


def _edges_with_deletions(node: Node, edges: Sequence[Edge]) -> Iterator[tuple[Edge, Versions, list[str]]]:
    """Yield the edges from each port before a node with `delete=`, the nearest first, with a Table's arguments."""
    names = ("newest", "delete") if "newest" in node._arguments[1] else ("delete",)
    given = [f"{name}={_argument(node, name)}" for name in names]
    flags = Read(facts_of(node).deletes).fields
    reached = [(edge, key_fields(edge), True) for edge in edges if edge.target.node is node]
    for edge, key, is_exact in reached:  # the list grows
        sender, versions = edge.source.node, Versions(key)
        facts = facts_of(sender)
        if facts.sends_versions or facts.resends:  # it has a check of its own
            continue
        arguments = [_key_argument(key), *given] if is_exact else ["key=…", "delete=…"]
        yield from ((each, versions, arguments) for each in edges if each.source is edge.source)
        earlier = key and tuple(facts.name_before(name) or name for name in key)
        keeps_flags = facts.sends == "items" or (flags and all(facts.name_before(name) == name for name in flags))
        stays_exact = bool(is_exact and keeps_flags and all(map(facts.name_before, key or ())))
        before = [each for each in edges if each.target.node is sender and passes_on(each, versions)]
        new = [(each, earlier, stays_exact) for each in before if not takes_events(sender)]
        reached += [each for each in new if each not in reached]


def _deletion_problem(edge: Edge, way: EdgeVersions, versions: Versions, declarer: Node) -> _Problem | None:
    facts, key = facts_of(edge.target.node), key_fields(edge)
    missed = _Problem(edge, way, f"misses those that {way.dropper.name} leaves out") if way.dropper else None
    if facts.deletes is not None:
        return missed
    flags = Read(facts_of(declarer).deletes).fields
    if flags and flags <= set(key or ()):  # it keeps the kinds of change apart, so it is about the changes themselves
        return None
    is_sink = isinstance(edge.target.node, Sink) or facts.changes is not None
    # With another key, a sink is a history, or shows the last item of a group.
    if replaces_rows(edge) and (not is_sink or way.roles_of(key) == {*(versions.key or [None])}):
        return _Problem(edge, way, "keeps deleted rows")
    if facts.aggregates is not None or facts.keeps == "best":
        return _Problem(edge, way, "takes each of them for a new row")
    if not (missed and way.dropper and is_sink):
        return None
    # A log of one kind of change is meant.
    reads_flags = any(read.fields and read.fields & (flags or set()) for read in facts_of(way.dropper).reads)
    return None if reads_flags else missed._replace(yields_to_table=False)


def _keep_rows(problem: _Problem, arguments: Sequence[str]) -> str:
    """Return what helps a node that cannot take the changes of a Table."""
    node = problem.edge.target.node
    if replaces_rows(problem.edge):
        return f"Let every item reach {node.name}, and give it the same delete=, or draw a sw.Table right before it"
    later = "a sw.Reduce in the place of" if facts_of(node).aggregates is not None else "a sw.ChangeLog before"
    return f"To follow the current rows, draw {_table_line(problem, arguments)}, and {later} {node.name}"


# --- The line to write ---


def _table_remedy(problem: _Problem, arguments: Sequence[str]) -> str:
    """Return a sentence with the Table to draw; "" if that would not help, or be refused."""
    first, node = problem.way.first, problem.edge.target.node
    facts = facts_of(node)
    is_table = facts.changes is not None
    if not (problem.yields_to_table and problem.way.suits_changes):
        return ""
    if not (is_table or facts.deletes is not None or could_take_changes(problem.edge)):
        return ""
    if is_table and first is problem.edge:
        return f"Write {_table(node.name, arguments)}"
    line = f"To take old rows back, draw {_table_line(problem, arguments)}"
    if is_table:
        return f"{line}, and leave {node.name} out"
    rule = [f"{each}=" for each in ("newest", "delete", "keep_deletes") if each in node._arguments[1]]
    return f"{line}, and leave {' and '.join(rule)} out of {node.name}" if rule and facts.deletes else line


def _table_line(problem: _Problem, arguments: Sequence[str]) -> str:
    """Return the first edge of a problem's way with a Table in it."""
    source, target = problem.way.first.source, problem.way.first.target
    table = _table(f"{source.node.name}_now", arguments)
    if problem.way.first is problem.edge and not could_take_changes(problem.edge):
        return f"{_port(source)} >> {table}"
    return f"{_port(source)} >> {table} >> {_port(target)}"


def _table(name: str, arguments: Sequence[str]) -> str:
    return f"sw.Table({', '.join(filter(None, [_text(name), *arguments]))})"


def _port(port: In[Any] | Out[Any]) -> str:
    if port.name in ("in", "out"):
        return port.node.name
    is_attribute = getattr(port.node, port.name, None) is port  # those of a Route are not
    return f"{port.node.name}.{port.name}" if is_attribute else f"{port.node.name}[{_text(port.name)}]"


def _key_argument(key: tuple[str, ...] | None) -> str:
    if key is None:
        return "key=…"
    return f"key={_names(key)}" if key else ""


def _names(names: Sequence[str]) -> str:
    return _text(names[0]) if len(names) == 1 else f"[{', '.join(map(_text, names))}]"


def _text(text: str) -> str:
    return dumps(text, ensure_ascii=False)


def _argument(node: Node, name: str, position: int | None = None) -> str:
    """Return an argument of a node as a program writes it."""
    positional, by_name = node._arguments
    value: Any = by_name.get(name, positional[position] if position and position < len(positional) else None)
    if (expression := expression_of(value)) is not None:
        return re.sub(r"(?<![\w.'])(?=(col|lit|when|coalesce)\()", "sw.", repr(expression))
    if callable(value):
        return "…" if (called := function_name(value)) == "<lambda>" else called
    if isinstance(value, str):
        return _text(value)
    return "…" if value is None else repr(value)
