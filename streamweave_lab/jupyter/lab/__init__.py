"""The Python side of the JupyterLab extension. The browser asks Jupyter's server, and the server asks the kernels.

Read `server.py` first.
"""
