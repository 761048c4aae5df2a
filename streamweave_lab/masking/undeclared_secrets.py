"""Recognise secrets that have no type such as SecretStr, by their name or by the text around them.

What is found here is refused, so these rules are narrow. Those of `graph/items/redaction.py` only mask, and so can
afford to take `max_tokens` or any query for a secret.
"""

from __future__ import annotations

import re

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


def holds_secret(text: str) -> bool:
    """Return whether a text has a secret in an address, a DSN, a header or JSON, or has a private key."""
    return bool(re.search(_SECRET_IN_TEXT, text, re.IGNORECASE | re.VERBOSE))
