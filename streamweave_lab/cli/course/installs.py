"""Take the commands that would change the teacher's packages out of a student's cell, and keep the rest of it.

IPython first turns the cell into Python. Each magic or shell command is then one call on one line, however it was
written: over several lines, in a block, or behind `x = `.
"""

from __future__ import annotations

import re
from ast import literal_eval

_INSTALL = r"\b(?:pip[\d.]*|conda|(?:micro)?mamba|apt|apt-get)(?: [^\n;&|]*?)? (?:un)?install\b"
_WITHOUT_PERCENT = re.compile(rf"(?m)^([ \t]*)(?={_INSTALL})(?=\S+ +[-\w])")
"""The start of a line that calls an installer without % or !, which IPython takes for a magic."""
_CALL = re.compile(r"(?m)^(.*?)get_ipython\(\)\.(system|getoutput|run_line_magic|run_cell_magic)(\(.*\))$")
_OF_PYTHON = ("capture", "time", "timeit", "prun")
_OF_SHELL = ("bash", "sh", "script", "system", "sx", "!", "cmd", "shell")
"""The cell magics whose bodies are run. That of `%%writefile`, for example, is only text."""


def without_installs(cell: str) -> str:
    """Return the code of a cell without its installs. A cell that has none is returned as it is."""
    from IPython.core.inputtransformer2 import TransformerManager

    if not re.search(r"install\b", cell):
        return cell
    transformer = TransformerManager()  # type: ignore[no-untyped-call]  # IPython has not annotated it
    try:
        is_valid = transformer.check_complete(f"{cell}\n\n")[0] == "complete"
        python = transformer.transform_cell(cell if is_valid else _WITHOUT_PERCENT.sub(r"\1%", cell))
    except (SyntaxError, RuntimeError):  # the kernel cannot read it either, and says why
        return cell
    kept = _CALL.sub(_call_without_installs, python)
    return cell if kept == python else kept.rstrip()


def _call_without_installs(call: re.Match[str]) -> str:
    before, method, arguments = call.groups()
    try:
        words = [str(each) for each in literal_eval(f"[{arguments[1:-1]}]")]
    except (SyntaxError, ValueError):  # the student has written this call, and not IPython
        return call[0]
    if method == "run_cell_magic" and len(words) == 3:
        magic, line, body = words
        if magic in _OF_PYTHON:
            body = without_installs(body)
        elif magic in _OF_SHELL:
            body = re.sub(rf"(?m)^.*{_INSTALL}.*", "echo", body.replace("\\\n", " "))
        return f"{before}get_ipython().{method}{(magic, line, body)!r}"
    if not re.search(_INSTALL, " ".join(words)):
        return call[0]
    return f"{before}get_ipython().getoutput('echo')" if before.strip() else f"{before}pass"
