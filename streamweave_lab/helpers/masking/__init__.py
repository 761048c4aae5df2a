"""Find secrets in texts, so that errors, events and `repr`s can mask them.

Read `hiding.py` first. `undeclared_secrets.py` has all names that give a secret away, and `spellings.py` the ways in
which programs write one. `config/secrets.py` adds the secrets that a run has declared.
"""
