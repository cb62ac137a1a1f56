"""The digest of a trace's source changes with its code, and with nothing else."""

from __future__ import annotations

from importlib import import_module

from happysim.trace.file.parser import loads
from happysim.trace.file.source_digest import source_digest
from tests.support.project import fresh_imports

TRACE = loads("happysim trace 2\nproperty: shop.model:p\nscenario: shop.model:s\n\nworld ?\nend\n")


def test_only_the_code_that_the_model_always_imports_counts(tmp_path, monkeypatch):
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/model.py").write_text("from . import stock\ndef f():\n    import shop.late\n")
    (tmp_path / "shop/late.py").write_text("LATE = 1\n")
    monkeypatch.syspath_prepend(tmp_path)

    def digest_with(stock, *other_modules):
        (tmp_path / "shop/stock.py").write_bytes(stock)
        with fresh_imports(tmp_path):
            for name in ("shop.model", *other_modules):
                import_module(name)
            return source_digest(TRACE)

    first = digest_with(b"SIZE = 1\n")
    assert digest_with(b"# A comment.\r\n\r\nSIZE=1\r\n", "shop.late") == first
    assert digest_with(b"SIZE = 22\n") != first
