"""Lists the changes between two packs of message models, and whom each change breaks.

A change breaks senders if the new pack refuses a message, in JSON or XML, that the old pack
accepts. It breaks recipients if the new pack accepts a message that the old pack refuses. So a
change that breaks senders from A to B breaks recipients from B to A. Where that cannot be decided,
the change counts as breaking (docs/reference/model-packs.md#comparing-packs).

This file compares the manifests, and `compare_fields.py` the schemas. The only I/O is reading the
packs' files.
"""

from collections.abc import Iterator
from typing import Final

from admin.models.changes import FieldChange as FieldChange
from admin.models.compare_fields import FieldComparison
from admin.models.fields import Models
from router.core.message.perimeter import may_leave
from validators.manifest import Manifest, UseCase
from validators.xml.tables import own_aliases

ALL_XML: Final = "XML"
"""The `model` of a change that concerns every message in XML."""


def compare(old: Models, new: Models) -> list[FieldChange]:
    """Return every change between two packs, starting with those that break senders.

    The changes that break only recipients come next. A change names its model as the new pack
    does, unless only the old pack has the model.
    """
    # The header may be a use case too, and is then compared twice.
    changes = dict.fromkeys(
        (*_base_namespace(old.manifest, new.manifest), *_frame(old, new), *_use_cases(old, new))
    )
    return sorted(
        changes, key=lambda change: (not change.breaks_senders, not change.breaks_recipients)
    )


def _base_namespace(old: Manifest, new: Manifest) -> Iterator[FieldChange]:
    """Yield the changes of the namespace of `message`, and of the aliases that stand for any."""
    was = old.base_namespace
    is_now = new.base_namespace
    if was != is_now:
        is_refused = was not in new.namespace_aliases
        is_new = is_now not in old.namespace_aliases
        yield FieldChange(ALL_XML, "", "namespace", is_refused, is_new, was, is_now)
    if gone := [each for each in old.namespace_aliases if each not in new.namespace_aliases]:
        yield FieldChange(ALL_XML, "", "aliases_removed", True, False, old=", ".join(gone))
    if come := [each for each in new.namespace_aliases if each not in old.namespace_aliases]:
        yield FieldChange(ALL_XML, "", "aliases_added", False, True, new=", ".join(come))


def _frame(old: Models, new: Models) -> Iterator[FieldChange]:
    """Yield the changes of the envelope and of the header."""
    before = old.manifest.envelope
    after = new.manifest.envelope
    if before.root != after.root:
        yield FieldChange(after.model, "", "root", True, True, before.root, after.root)
    if before.namespace != after.namespace:
        yield FieldChange(
            after.model, "", "namespace", True, True, before.namespace, after.namespace
        )
    envelope, header, _ = old.pack.classes()
    new_envelope, new_header, _ = new.pack.classes()
    yield from _renamed(before.model, after.model)
    yield from FieldComparison(after.model, old, new, after.root).changes(envelope, new_envelope)
    # No message has the header's own root element or namespace, unless they are a use case's.
    model = new.manifest.header.model
    yield from _renamed(old.manifest.header.model, model)
    yield from FieldComparison(model, old, new).changes(header, new_header)


def _renamed(was: str, is_now: str) -> Iterator[FieldChange]:
    if was != is_now:
        yield FieldChange(is_now, "", "renamed", False, False, was)


def _use_cases(old: Models, new: Models) -> Iterator[FieldChange]:
    """Yield the changes of all use cases, matching them by root element, or else by name."""
    old_roots = {case.root for case in old.manifest.use_cases}
    unmatched = {case.root: case for case in new.manifest.use_cases}
    new_roots = {case.model: root for root, case in unmatched.items() if root not in old_roots}
    for before in old.manifest.use_cases:
        root = before.root if before.root in unmatched else new_roots.get(before.model, "")
        if root in unmatched:
            yield from _use_case(before, unmatched.pop(root), old, new)
        else:
            yield FieldChange(before.model, "", "model_removed", True, False)
    for after in unmatched.values():
        yield FieldChange(after.model, "", "model_added", False, True)


def _use_case(before: UseCase, after: UseCase, old: Models, new: Models) -> Iterator[FieldChange]:
    model = after.model
    yield from _renamed(before.model, model)
    if before.root != after.root:
        yield FieldChange(model, "", "root", True, True, before.root, after.root)
    if before.header != after.header:
        # XML has the header exactly where the use case requires it.
        what = "header_added" if after.header else "header_removed"
        yield FieldChange(model, "", what, True, True)
    leaves = may_leave(model, new.manifest)
    if leaves != may_leave(before.model, old.manifest):
        what = "let_out_of_health" if leaves else "kept_in_health"
        yield FieldChange(model, "", what, not leaves, leaves)
    yield from _namespace(before, after, old.manifest, new.manifest)
    yield from FieldComparison(model, old, new).changes(
        old.pack.classes()[2][before.root], new.pack.classes()[2][after.root]
    )


def _namespace(
    before: UseCase, after: UseCase, old: Manifest, new: Manifest
) -> Iterator[FieldChange]:
    """Yield the changes of the namespaces that the root element of one use case may have."""
    if own_aliases(before) != own_aliases(after):
        if gone := ", ".join(own_aliases(before)):
            yield FieldChange(after.model, "", "aliases_removed", True, False, old=gone)
        if come := ", ".join(own_aliases(after)):
            yield FieldChange(after.model, "", "aliases_added", False, True, new=come)
    was = before.namespace
    is_now = after.namespace
    follows_base = is_now == was.replace(old.base_namespace, new.base_namespace, 1)
    is_all_xml_broken = (
        old.base_namespace not in new.namespace_aliases
        and new.base_namespace not in old.namespace_aliases
    )
    if was != is_now and not (follows_base and is_all_xml_broken):
        is_refused = was not in (*new.namespace_aliases, *own_aliases(after))
        is_new = is_now not in (*old.namespace_aliases, *own_aliases(before))
        yield FieldChange(after.model, "", "namespace", is_refused, is_new, was, is_now)
