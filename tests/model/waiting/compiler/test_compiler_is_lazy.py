"""Only a model with an `async def` method imports the compiler."""

import subprocess
import sys

import pytest

MODEL = """
import sys
from happysim import Node, World, always, check, remote

class Counter(Node):
    count: int = 0

    {keyword} on_start(self, host):
        self.count = 1

    @remote
    def get(self, host):
        return self.count

@always(lambda: World.of(Counter("counter")))
def zero(world):
    return not world["counter"].count

assert check(zero).broken
print("happysim.model.waiting.compiler" in sys.modules)
"""


@pytest.mark.parametrize(("keyword", "is_imported"), [("def", False), ("async def", True)])
def test_only_a_model_that_waits_imports_the_compiler(tmp_path, keyword, is_imported):
    model = tmp_path / "model.py"
    model.write_text(MODEL.format(keyword=keyword))
    done = subprocess.run([sys.executable, model], capture_output=True, text=True, check=False)
    assert done.stdout.strip() == str(is_imported), done.stderr
