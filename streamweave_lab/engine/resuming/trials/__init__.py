"""Try a resume without changing anything outside, so that a refusal loses nothing. Read `rehearsal.py` first."""
