"""The Python side of the JupyterLab extension. The browser asks Jupyter's server, and the server asks the kernels.

The side panel asks each second, and the light in the status bar alone every 5 s. Neither runs code in a kernel. A
kernel opens its port when it starts, attaches or shows a run.

Read `server.py` first.
"""
