"""W1 to W5 and the flights, against loops written by hand and other libraries. Read `throughput.py` first."""
