"""Recognise secrets that have no type such as SecretStr, by their name or by the text around them.

This is the only place that knows the names of secrets. `is_secret_name` and `holds_secret` are narrow, because `bundle`
and `deploy` refuse what they find. Views mask all of that, and also what `may_be_secret` suspects.
"""

from __future__ import annotations

import re
from itertools import islice
from numbers import Number

HARMLESS = "# not a secret"
"""With this comment, the user says that these rules are wrong about a line."""

NAME = r"""
    (?: passw(?:or)?d | passphrase | pwd | secret | credentials? | authorization | cookie
      | (?<![a-z]) (?: pw | (?:db|pg|sql|ftp|smtp|mail|redis|mqtt|kafka|admin|user) [-_.]? pass )
      | (?<!page)(?<!next)(?<!page_)(?<!next_)(?<!pad_)(?<![be]os_)(?<!unk_) token
      | (?:api|app|access|account|auth|encryption|licen[cs]e|private|secret|signing|subscription) [-_.]? key )
    (?: [-_.]? (?:\d+|dev|test|staging|prod|live|old|new|value) )?
"""
"""The end of a secret's name. Another word behind it, as in `token_url`, makes it the name of something else."""
TELLING_WORDS = (
    r"passw|passphrase|pwd|secret|token(?!i[sz])|credential|auth(?!or(?!i[sz]))|cookie"
    rf"|(?:api|access|account|private)[-_]?key|(?x:{NAME})s?(?![a-z])"
)
"""Words that suggest a secret anywhere in a name or a line, as in `password_hash`. They include each `NAME`."""
_COUNTED = r"(?i)token|cookie|auth"
"""A number with such a word in its name counts something, as `max_tokens` does."""
_VAGUE_NAME = r"(?i)(^|_)(keys?|pass|pat|auth|token|secret|password|webhook)(_|$)"
_NAME_OF_OTHER_THING = r"(?i)^(old)?pwd$|(?<!webhook)_(file|path|dir|sock|id|name|url|uri|host|endpoint)$"
LOOKS_RANDOM = r"(?i)(?<![a-z\d])(?=[a-z]*+\d)(?=\d*+[a-z])[a-z\d]{10}"
PLACEHOLDER = r"%[s(] | \$(?-i:[{(]|[A-Z_\d]+\b) | \.\.\. | \*\*\* | \{\w*\} | <[\w\ -]+>"
"""A placeholder, such as {key}, $KEY or <key>."""
_VALUE = rf"""["']? (?! {PLACEHOLDER} ) [^\s&;?"'…@=]"""
"""The beginning of a value that is not empty, and not a placeholder."""
_RANDOM = r"(?<![a-z\d]) (?=[a-z]*\d) (?=\d*[a-z]) [a-z\d]{20}"
_SECRET_IN_TEXT = rf"""
      :// [^\s/?\#:\[]* : (?!\d+[/?\#,]) {_VALUE} [^\s@]* @         # redis://me:password@host
    | ^ \w+ : {_VALUE} \S* @tcp\(                                   # a DSN of MySQL
    | :// [\w-]* {_RANDOM} [\w-]* :? @                              # a key instead of a user
    | :// (?=\S*(?:hook|/bot\d)) \S* {_RANDOM}                      # the address of a webhook
    | (?: {NAME} = | password \ =\ | [?&] (?:key|pass|auth|appid|jwt|sig|[\w-]*signature) = ) {_VALUE}
    | [?&] [\w-]+ (?<!id) = [\w%-]* {_RANDOM}                       # a key in a parameter of any name
    | {NAME} " : \s* (?=") {_VALUE}                                # JSON
    | (?:authorization|api-key|-token) : \s* (?:\w+\ )?+ {_VALUE}   # a header
    | \b bearer \  (?=\S*\d) [\w.~+/-]{{8}}
    | -----BEGIN [A-Z\ ]+ PRIVATE\ KEY
"""


def is_secret_name(name: str) -> bool:
    """Return whether a text of this name is a secret: `password` or `X-Api-Key`, but not `key` or `max_tokens`."""
    return bool(re.search(f"{NAME}$", name, re.IGNORECASE | re.VERBOSE))


def is_named_secret(name: str, text: str) -> bool:
    """Return whether a variable is a secret. A vague name such as MAPS_KEY counts only if the text looks random."""
    if re.search(_NAME_OF_OTHER_THING, name):
        return False
    return is_secret_name(name) or bool(re.search(_VAGUE_NAME, name) and re.search(LOOKS_RANDOM, text))


def may_be_secret(name: str, value: object = "") -> bool:
    """Return whether a view masks the value of an argument or attribute of this name."""
    if is_secret_name(name):
        return True
    # Under a name such as `sort_key` stands a field's name, which may have a digit. So it takes a longer random text.
    if isinstance(value, str) and is_named_secret(name, value) and re.search(_RANDOM, value, re.I | re.VERBOSE):
        return True
    counts = tuple(islice(value.values(), 100)) if isinstance(value, dict) else (value,)
    if all(isinstance(each, Number) for each in counts):
        name = re.sub(_COUNTED, "", name)
    return bool(re.search(TELLING_WORDS, name, re.IGNORECASE))


def holds_secret(text: str) -> bool:
    """Return whether a text has a secret in an address, a DSN, a header or JSON, or has a private key."""
    return bool(re.search(_SECRET_IN_TEXT, text, re.IGNORECASE | re.VERBOSE))
