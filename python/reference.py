"""Writes docs/reference/python.md from the signatures and docstrings. With --check, it fails if that is out of date."""

import ast
import subprocess
import sys
from pathlib import Path

package = Path(__file__).parent / "src/kvraft"
page = Path(__file__).parents[1] / "docs/reference/python.md"
START = """# All calls of the Python client

<!-- Written by `make python-format`. -->

This page adds to [the guide](../python.md). `kvraft.aio` has the same `connect` and classes, for `await`, `async with` and \
`async for`. Its `close` methods, its properties and the reads of a cache need no `await`.
"""
SECTIONS = {
    "The client": ["_sync/client"],
    "Scans, watches and caches": ["_sync/scan", "_sync/watch", "_sync/cache"],
    "Leases, locks, elections and registrations": ["_sync/leases", "_sync/observer"],
    "Keys, values and times": ["_values"],
    "Conditions and operations": ["_statements"],
    "Results": ["_records"],
    "Errors": ["_errors"],
}
SHOWN_SPECIAL_METHODS = ("__enter__", "__next__", "__getitem__")


def name_of(node: ast.AST) -> str:
    name = getattr(node, "name", None) or getattr(node, "target", "")
    return name.id if isinstance(name, ast.Name) else name


def is_text(node: ast.AST) -> bool:
    return isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)


def declarations(body: list[ast.stmt], is_public) -> list[ast.stmt]:
    """Leaves out the bodies of functions. The docstring of an overloaded function moves to its last overload."""
    shown: list[ast.stmt] = []
    for before, node in zip([None, *body], body, strict=False):
        if is_text(node):
            if (before is None and is_public("")) or (shown and shown[-1] is before):
                shown.append(node)
        elif not name_of(node) or not is_public(name_of(node)):
            continue
        elif isinstance(node, ast.ClassDef):
            node.body = declarations(node.body, is_public_member) or [ast.Pass()]
            shown.append(node)
        elif isinstance(node, ast.FunctionDef):
            body_shown = node.body[:1] if is_text(node.body[0]) else [ast.Expr(ast.Constant(...))]
            if shown and name_of(shown[-1]) == node.name and not node.decorator_list:
                shown[-1].body = body_shown
            else:
                node.body = body_shown
                shown.append(node)
        else:
            shown.append(node)
    return shown


def is_public_member(name: str) -> bool:
    return name in SHOWN_SPECIAL_METHODS or not (name.startswith("_") or name == "fields")


def block(modules: list[str], exported: list[str]) -> str:
    trees = [ast.parse((package / f"{module}.py").read_text("utf-8")) for module in modules]
    nodes = [node for tree in trees for node in declarations(tree.body, exported.__contains__)]
    source = "\n".join(f'"""{node.value.value}"""' if is_text(node) else ast.unparse(node) for node in nodes)
    command = [sys.executable, "-m", "ruff", "format", "--line-length=125", "--stdin-filename=page.pyi"]
    return subprocess.run(command, input=source, stdout=subprocess.PIPE, text=True, check=True).stdout


names = ast.literal_eval(ast.parse((package / "__init__.py").read_text("utf-8")).body[-1].value)
text = START + "".join(
    f"\n## {title}\n\n```python\n{block(modules, names)}```\n" for title, modules in SECTIONS.items()
)
if "--check" not in sys.argv:
    page.write_text(text, "utf-8")
elif not page.exists() or page.read_text("utf-8") != text:
    sys.exit(f"{page} is out of date; run make python-format")
