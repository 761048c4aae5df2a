"""The pictures of the manual, taken in a real JupyterLab. A scene is a function that takes some of them.

python -m tests.manual.pictures          # all
python -m tests.manual.pictures joins    # the scene that has docs/pictures/joins.png
"""
