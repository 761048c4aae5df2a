"""Find all the user's code that each node uses, and compute a fingerprint of that code.

A checkpoint stores the fingerprints, so that a run which resumes can report that the code of a node has changed. In a
notebook, `edits.py` uses the same facts to notice edited functions.

Starting at a node, each function and class is described by a `Definition`, which lists the further functions and
classes that it refers to: those that it *holds* (in arguments, defaults or a closure) and those that it looks up by a
*global name*. `Definitions` follows these references.

A fingerprint covers bytecode, constants, defaults, immutable values in closures and classes, and `sw.col` expressions.
It leaves out data: global values, mutable containers, variables to which the code assigns, and secrets.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from types import FunctionType

from streamweave_lab.graph.code.held_code import describe_code, text_unless_secret
from streamweave_lab.graph.code.instructions import PYTHON
from streamweave_lab.graph.code.read_definition import Definition, GlobalLookup, read_definition
from streamweave_lab.graph.code.values import digest
from streamweave_lab.graph.node import Node


class Definitions:
    """The code of some nodes as it is now. A function or class that several nodes use is read once."""

    def __init__(self, nodes: Iterable[Node] = ()) -> None:
        self._by_subject_id: dict[int, Definition] = {}
        """All definitions that were read, by the `id` of the node, function or class that each describes."""
        self.used = {node.name: self.reachable_from(node) for node in nodes}
        """By the name of a node: its own definition, and then those of all functions and classes that it uses."""
        self.assigned_names = names_assigned_by(self._by_subject_id.values())
        """The names to which some of this code assigns. Their values are state, and no part of a fingerprint."""

    def fingerprints(self) -> dict[str, str]:
        """Return the fingerprint of each node's code by the node's name, such as "3.12:5d41402abc4b2a76".

        It begins with the version of Python, because each version compiles to other bytecode.
        """
        # `global_expressions` describes the `sw.col` expressions that the code looks up by global names.
        contents_by_id = {
            subject_id: (definition.digest(self.assigned_names), definition.global_expressions)
            for subject_id, definition in self._by_subject_id.items()
        }
        by_node = {}
        for node_name, used in self.used.items():
            # Who refers to whom counts too. An `id` differs in each process, so references are written as indexes.
            index_by_id = {id(definition.subject): index for index, definition in enumerate(used)}
            references = [[index_by_id[id(other)] for other in definition.references()] for definition in used]
            contents = [contents_by_id[subject_id] for subject_id in index_by_id]
            by_node[node_name] = f"{PYTHON}:{digest((contents, references))}"
        return by_node

    def fingerprint_of(self, value: object) -> str:
        """Return a fingerprint of the code that a value holds, without code that is looked up by global names."""
        return _joint_digest(self.reachable_from(value, follow_globals=False))

    def global_lookups(self) -> list[GlobalLookup]:
        """Return the global names under which the nodes' functions find other code."""
        definitions = {definition for used in self.used.values() for definition in used}
        return [lookup for definition in definitions for lookup in definition.global_lookups]

    def reachable_from(self, subject: object, *, follow_globals: bool = True) -> list[Definition]:
        """Return the definition of `subject`, and then those of all code that it uses, breadth first.

        Without `follow_globals`, code that is looked up by a global name is left out.
        """
        reached = [self._definition_of(subject)]
        seen_ids = {id(subject)}
        for definition in reached:  # the list grows while the loop runs
            references = definition.references() if follow_globals else definition.held_code
            for other in references:
                if id(other) not in seen_ids:
                    seen_ids.add(id(other))
                    reached.append(self._definition_of(other))
        return reached

    def _definition_of(self, subject: object) -> Definition:
        if id(subject) not in self._by_subject_id:
            self._by_subject_id[id(subject)] = read_definition(subject)
        return self._by_subject_id[id(subject)]


def has_code(value: object) -> bool:
    """Return whether a value is or holds a function, a class or an expression."""
    return describe_code(value, held_code=[]) is not None


def fingerprint_of_function(function: object) -> str:
    """Return a fingerprint of a function and the lambdas that it holds, without any other code that it uses."""
    definitions = [read_definition(function)]
    for definition in definitions:  # the list grows while the loop runs
        lambdas = filter(_is_lambda, definition.held_code)
        unread = [each for each in lambdas if all(each is not known.subject for known in definitions)]
        definitions += [read_definition(each) for each in unread]
    return _joint_digest(definitions)


def fingerprint_with_globals(function: object) -> str:
    """Return a fingerprint of a function, all code that it uses, and its global constants, such as a model's name.

    The texts in the object of a method count too.
    """
    definitions = Definitions().reachable_from(function)
    attributes = getattr(getattr(function, "__self__", function), "__dict__", {})
    values: list[tuple[str, object]] = [(name, value) for name, value in attributes.items() if type(value) is str]
    values += [pair for each in definitions for pair in each.global_constants.items()]
    state = names_assigned_by(each for each in definitions if each.code and each.code.co_name != "__init__")
    texts = [text_unless_secret(name, value) for name, value in values if name not in state]
    return digest((_joint_digest(definitions), texts))


def _is_lambda(value: object) -> bool:
    return type(value) is FunctionType and value.__name__ == "<lambda>"


def _joint_digest(definitions: Sequence[Definition]) -> str:
    assigned_names = names_assigned_by(definitions)
    return digest([definition.digest(assigned_names) for definition in definitions])


def names_assigned_by(definitions: Iterable[Definition]) -> frozenset[str]:
    """Return the names to which some of this code assigns."""
    return frozenset(name for definition in definitions for name in definition.assigned_names)
