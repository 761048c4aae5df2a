"""All lessons run with Colab's versions."""

import pytest

from tests.colab.notebooks import LESSONS, check_solved, execute, with_answers


@pytest.mark.long
@pytest.mark.parametrize("path", LESSONS, ids=lambda path: path.stem)
def test_the_answers_pass_the_checks(path, colab, install, tmp_path):
    check_solved(execute([install, *with_answers(path)], tmp_path))
