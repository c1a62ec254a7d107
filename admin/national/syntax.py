"""Parses YAML, keeping every value as the string that was written."""

from collections.abc import Hashable
from contextlib import suppress
from typing import Any, Final

import yaml  # type: ignore[import-untyped]

from router.settings.saved_text import Unreadable

_MERGE: Final = "tag:yaml.org,2002:merge"
_KEPT_TAGS: Final = (_MERGE, "tag:yaml.org,2002:null")


class _TextLoader(yaml.SafeLoader):  # type: ignore[misc]
    """A YAML loader that keeps numbers as strings, and refuses a repeated key.

    As a number, version 1.10 would equal 1.1. A standard loader silently drops the first value of a
    repeated key.
    """

    yaml_implicit_resolvers = {
        first: [(tag, pattern) for tag, pattern in resolvers if tag in _KEPT_TAGS]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }

    def compose_mapping_node(self, anchor: Any) -> yaml.MappingNode:
        node = super().compose_mapping_node(anchor)
        seen: set[Hashable] = set()
        for key, _ in node.value:
            if isinstance(key, yaml.ScalarNode) and key.tag != _MERGE:
                if key.value in seen:
                    raise Unreadable(
                        f"line {key.start_mark.line + 1}: the key {key.value} is there twice"
                    )
                seen.add(key.value)
        return node


class _LibyamlLoader(_TextLoader):
    """The same loader on the events of libyaml, which parses several times as fast.

    The nodes are still composed in Python: libyaml's composer cannot refuse a repeated key, and
    crashes on deep nesting.
    """

    def __init__(self, text: str) -> None:
        super().__init__("")
        parser = yaml.cyaml.CParser(text)
        self.check_event = parser.check_event
        self.peek_event = parser.peek_event
        self.get_event = parser.get_event


def parse_yaml(text: str) -> object:
    """Parse YAML, keeping every scalar except null as a string. Raises Unreadable."""
    with suppress(yaml.YAMLError, RecursionError, ValueError, KeyError):
        return yaml.load(text, _LibyamlLoader)  # noqa: S506 (a SafeLoader)
    # PyYAML's own parser says more about an error, such as which character it has found.
    try:
        return yaml.load(text, _TextLoader)  # noqa: S506 (a SafeLoader)
    except yaml.MarkedYAMLError as error:
        line = f"line {error.problem_mark.line + 1}: " if error.problem_mark else ""
        raise Unreadable(f"{line}is not YAML ({error.problem})") from None
    except Unreadable:
        raise
    except yaml.YAMLError, RecursionError, ValueError, KeyError:
        # ValueError and KeyError come from a value that does not fit its explicit `!!tag`.
        raise Unreadable("is not YAML") from None
