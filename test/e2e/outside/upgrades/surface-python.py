"""Usage: surface-python.py OLD_SRC NEW_SRC. Prints as JSON what the new package kvraft has removed or changed."""

import json
import sys
from collections.abc import Iterator

import griffe

type Member = griffe.Object | griffe.Alias


def public_members(parent: Member) -> Iterator[Member]:
    for member in parent.all_members.values():
        if member.is_public:
            yield member
            if member.is_module or member.is_class:
                yield from public_members(member)


def cases_of(annotation: object, owner: Member) -> set[str]:
    """Returns the members of a union, also those behind the package's type aliases."""
    if isinstance(annotation, griffe.ExprBinOp):
        return cases_of(annotation.left, owner) | cases_of(annotation.right, owner)
    if isinstance(annotation, griffe.ExprName) and annotation.canonical_path.startswith("kvraft."):
        target = owner.modules_collection[annotation.canonical_path]
        if target.is_type_alias:
            return cases_of(target.value, owner)
    return {str(annotation)}


def changed_types(old: Member, new: Member) -> Iterator[str]:
    """griffe compares neither annotations nor `async`. An argument may gain cases, and a result may lose some."""
    # Applications get their objects from `connect` and from the client, and call no constructor.
    if old.kind != new.kind or not (old.is_function or old.is_attribute) or old.name == "__init__":
        return
    if ("async" in old.labels) != ("async" in new.labels):
        yield f"{old.path}: async was added or removed"
    if old.annotation is not None:
        for case in cases_of(new.annotation, new) - cases_of(old.annotation, old):
            yield f"{old.path}: may now give {case}"
    for parameter in old.parameters if old.is_function else []:
        if parameter.name in new.parameters:
            successor = new.parameters[parameter.name]
            for case in cases_of(parameter.annotation, old) - cases_of(successor.annotation, new):
                yield f"{old.path}({parameter.name}): no longer takes {case}"


def describe(breakage: griffe.Breakage) -> str:
    parameters = [
        each for each in (breakage.old_value, breakage.new_value) if isinstance(each, griffe.Parameter)
    ]
    argument = f"({parameters[0].name})" if parameters else ""
    return f"{breakage.obj.path}{argument}: {breakage.kind.value}"


old, new = (griffe.load("kvraft", search_paths=[path], try_relative_path=False) for path in sys.argv[1:])
before, after = ({member.path: member for member in public_members(package)} for package in (old, new))
breaks = {describe(breakage) for breakage in griffe.find_breaking_changes(old, new)}
breaks.update(
    line for path in before.keys() & after.keys() for line in changed_types(before[path], after[path])
)
print(json.dumps({"breaks": sorted(breaks), "nameCount": len(before)}))
