"""The programs that a fire drill starts beside its throwaway service: a supervisor, a broker and two real servers.

Read `supervisor.py` first.
"""
