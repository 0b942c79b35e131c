"""Derives src/kvraft/_sync from src/kvraft/_async. With --check, it fails if that is out of date."""

import subprocess
import sys
import tempfile
from pathlib import Path

import unasync

package = Path(__file__).parent / "src/kvraft"
# Each form has its own runtime.py.
sources = sorted(
    path for path in (package / "_async").glob("*.py") if path.stem not in ("runtime", "__init__")
)

with tempfile.TemporaryDirectory() as directory:
    rule = unasync.Rule(str(package / "_async"), directory, {"aclose": "close"})
    unasync.unasync_files(map(str, sources), [rule])
    for source in sources:
        target = package / "_sync" / source.name
        text = f"# Derived from ../_async/{source.name} by derive.py. Do not edit.\n"
        text += (Path(directory) / source.name).read_text("utf-8")
        ruff = [sys.executable, "-m", "ruff"]
        for step in (["check", "--quiet", "--select=I", "--fix"], ["format"]):
            command = [*ruff, *step, f"--stdin-filename={target}"]
            text = subprocess.run(command, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout
        if "--check" not in sys.argv:
            target.write_text(text, "utf-8")
        elif not target.exists() or target.read_text("utf-8") != text:
            sys.exit(f"{target} is out of date; run make python-format")
