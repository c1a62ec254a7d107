"""Parses XML safely: no DTD, no entities, no network, at most 256 levels (the parser's own limit).

Comments and processing instructions are dropped, but text that continues after one is reported,
because many readers stop there. A DOCTYPE is refused before the parser sees it.

libxml2 keeps each name that it has read in a dictionary, which lxml shares among all parsers of a
thread and never empties. One client can fill it with new names. That must cost no other client a
message, so a body that meets a full dictionary is parsed again in a thread of its own.
"""

import re
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final, NamedTuple, cast

from lxml import etree

from validators.faults import ContentFaults, Fault
from validators.reading import (
    BYTE_ORDER_MARK,
    CROWDED,
    DEEP,
    half_a_character,
    is_crowded_xml,
    refuse_other_encodings,
    refuse_wide,
)

_PROLOG: Final = re.compile(rb"(?:\xef\xbb\xbf)?(?:\s+|<\?.*?\?>|<!--.*?-->)*", re.DOTALL)
_ENCODING: Final = re.compile(rb"(?:\xef\xbb\xbf)?<\?xml\s[^>]*?encoding\s*=\s*[\"']([^\"']*)[\"']")
_DECLARED: Final = (b"<?", BYTE_ORDER_MARK + b"<?")
_READ_AS_UTF8: Final = (b"utf-8", b"utf8", b"us-ascii", b"utf-16")
"""The encoding declarations that are accepted on a UTF-8 body.

Python writes `utf8`, and .NET writes `utf-16` even when it sends UTF-8.
"""
MAX_XML_LEVELS: Final = 256
"""The deepest nesting that libxml2 parses."""
BLANKS_FIRST: Final = "blanks"
_LATE_DECLARATION: Final = re.compile(rb"(?:\xef\xbb\xbf)?\s+<\?xml\s").match
_SURROGATE_REFERENCE: Final = re.compile(
    rb"&#(?:x0{0,4}[dD][89a-fA-F][0-9a-fA-F]{2}|5529[6-9]|55[3-9]\d\d|56\d{3}|57[0-2]\d\d|"
    rb"573[0-3]\d|5734[0-3]);"
).search
"""Finds a character reference from U+D800 to U+DFFF. XML forbids these, even in pairs."""
MAX_NAMESPACE_BYTES: Final = 512
"""The maximum length of a namespace in a large body. The models' longest has 45 bytes.

lxml prefixes every element's name with its namespace, so a long namespace is costly.
"""
_SPARE_BYTES: Final = 32 * 1024  # a shorter body costs about 20 ms at most, whatever its namespaces
_LONG_NAMESPACE: Final = re.compile(
    # Runs in linear time: the repeated parts cannot start another match, and a quote ends one.
    rb"xmlns(?::[^\s=<:]*)?\s*=\s*(?:\"[^\"<]{%d}|'[^'<]{%d})"
    % (MAX_NAMESPACE_BYTES + 1, MAX_NAMESPACE_BYTES + 1)
).search


class ParserMemoryError(MemoryError):
    """libxml2 has no room for a body or its names. That is never the message's fault."""


class Parsed(NamedTuple):
    """A parsed XML tree.

    `torn` has the elements whose text is split, for example by a comment. Some XML readers would
    truncate such a text.
    """

    root: etree._Element
    torn: frozenset[etree._Element] = frozenset()


class Source(NamedTuple):
    """A body that may be given to the parser, with the line ends that XML reads.

    It `is_plain` if it has no comment, CDATA or processing instruction after its declaration.
    """

    body: bytes
    is_plain: bool

    @property
    def markup(self) -> bytes:
        """The body without its declaration, or the instruction that stands in its place."""
        return self.body.partition(b"?>")[2] if self.body.startswith(_DECLARED) else self.body


class _NoTree:
    """A parser's target that wants no event, so that the parser only checks."""

    def close(self) -> None: ...


def _parser(remove_blank_text: bool, whole: bool = False, target: Any = None) -> etree.XMLParser:
    return etree.XMLParser(
        target=target,
        encoding="utf-8",
        resolve_entities=False,
        load_dtd=False,
        dtd_validation=False,
        no_network=True,
        huge_tree=False,
        recover=False,
        remove_comments=not whole,
        remove_pis=not whole,
        strip_cdata=not whole,
        remove_blank_text=remove_blank_text,
    )


class _Parsers:
    """One parser for each way in which a body is read."""

    def __init__(self) -> None:
        self.plain = _parser(remove_blank_text=True)
        self.exact = _parser(remove_blank_text=False)
        self.whole = _parser(remove_blank_text=False, whole=True)


_SHARED_PARSERS: Final = _Parsers()
_CHECKER: Final = _parser(remove_blank_text=False, target=_NoTree())
_MAX_TEXT_BYTES: Final = 10_000_000
"""The longest text that libxml2 puts into a tree."""
_TORN: Final = etree.XPath(
    "descendant-or-self::*[node()[2] and not(*) and text()[normalize-space()][last()]["
    "preceding-sibling::comment() or preceding-sibling::processing-instruction()"
    " or (namespace-uri(..) = $envelope and preceding-sibling::text())]]"
)
"""Finds text that continues after a comment or processing instruction.

In the envelope, it also finds text that continues after CDATA. Elsewhere CDATA may split a text,
since a text that contains `]]>` needs two sections.
"""


def parse(body: bytes, envelope: str = "") -> Parsed:
    """Parse XML, or raise like `screen` and `build_tree`."""
    return build_tree(screen(body), envelope)


def screen(body: bytes) -> Source:
    """Raise ContentFaults for a body that must not reach the parser."""
    if is_crowded_xml(body):
        raise ContentFaults([CROWDED])
    refuse_other_encodings(body)
    declared = _ENCODING.match(body)
    if declared is not None and declared[1].lower() not in _READ_AS_UTF8:
        raise _refused("utf8", "UTF-8", "declared")
    if len(body) > _SPARE_BYTES and _LONG_NAMESPACE(body) is not None:
        raise _refused("xml", "XML 1.0", "bytes")
    # A search for one byte is many times faster than one for two, and most bodies lack this byte.
    has_comment_cdata_or_doctype = b"!" in body and b"<!" in body
    if has_comment_cdata_or_doctype and _has_doctype(body):
        raise _refused("doctype", "XML without DOCTYPE", "bytes")
    # Line ends as XML 1.0 reads them (2.11); left to the parser, it would drop blanks before them.
    if b"\r" in body:
        body = body.replace(b"\r\n", b"\n").replace(b"\r", b"\n")
    return Source(body, not (has_comment_cdata_or_doctype or _has_processing_instruction(body)))


def is_well_formed(source: Source) -> bool:
    """Return whether the parser finds nothing to remark. This costs 60 % of building the tree.

    After False, `build_tree` gives the verdict.
    """
    try:
        etree.fromstring(source.body, _CHECKER)
    except etree.XMLSyntaxError:
        return False
    return not _CHECKER.error_log and len(source.body) < _MAX_TEXT_BYTES


def build_tree(source: Source, envelope: str = "", *, keep_blanks: bool = False) -> Parsed:
    """Parse XML, or raise ContentFaults. `envelope` is the envelope's namespace.

    White space between elements may be dropped, unless `keep_blanks`; white space in a text never
    is. Raises ParserMemoryError if libxml2 lacks memory even with a new dictionary.
    """
    body = source.body
    try:
        try:
            return _parse_with(_SHARED_PARSERS, source, envelope, keep_blanks)
        except ParserMemoryError:
            return _parse_in_new_thread(source, envelope, keep_blanks)
    except (etree.XMLSyntaxError, ValueError) as error:
        refuse_wide(body)
        if _LATE_DECLARATION(body) is not None:
            raise _refused("xml", "XML 1.0", BLANKS_FIRST) from None
        if str(error).startswith("Excessive depth"):  # its code is that of all libxml2's limits
            raise _refused("xml", str(MAX_XML_LEVELS), DEEP) from None
        line, column = getattr(error, "position", (0, 0))
        if (
            getattr(error, "code", 0) == etree.ErrorTypes.ERR_INVALID_CHAR
            and _SURROGATE_REFERENCE(body) is not None
        ):
            raise half_a_character(f"{line}:{column}") from None
        raise _refused("xml", "XML 1.0", f"{line}:{column}" if line else "bytes") from None


def _parse_with(parsers: _Parsers, source: Source, envelope: str, keep_blanks: bool) -> Parsed:
    """Parse the body. Raises ParserMemoryError, which lxml would report as a syntax error."""
    try:
        # Beside comments and CDATA the parser would take a text's own blanks for blanks between
        # elements.
        if not source.is_plain:
            return _split(source.body, envelope, parsers)
        return Parsed(_tree(source.body, parsers.exact if keep_blanks else parsers.plain))
    except etree.XMLSyntaxError as error:
        if getattr(error, "code", 0) == etree.ErrorTypes.ERR_NO_MEMORY:
            raise ParserMemoryError from None
        raise


def _parse_in_new_thread(source: Source, envelope: str, keep_blanks: bool) -> Parsed:
    """Parse the body with an empty dictionary of names, which lxml frees with the returned tree.

    The parsers must be new too, because a thread adopts the dictionary of its first parser.
    """
    with ThreadPoolExecutor(max_workers=1) as executor:
        return executor.submit(_parse_with, _Parsers(), source, envelope, keep_blanks).result()


def _has_doctype(body: bytes) -> bool:
    if b"<!DOCTYPE" not in body:
        return False
    prolog = _PROLOG.match(body)
    return prolog is not None and body.startswith(b"<!DOCTYPE", prolog.end())


def _has_processing_instruction(body: bytes) -> bool:
    """Return whether `<?` occurs elsewhere than in the place of the XML declaration."""
    # The last question mark is quick to find, and is usually the end of the declaration.
    last = body.rfind(b"<?", 0, body.rfind(b"?") + 1)
    return last > (len(BYTE_ORDER_MARK) if body.startswith(BYTE_ORDER_MARK) else 0)


def _tree(body: bytes, parser: etree.XMLParser) -> etree._Element:
    """Parse the body and refuse any namespace error, even one that lxml hides behind a warning."""
    root = etree.fromstring(body, parser)
    if parser.error_log:
        # The log may have been another thread's.
        etree.fromstring(body, own := _parser(remove_blank_text=False))
        for error in own.error_log.filter_from_errors():
            raise _refused("xml", "XML 1.0", f"{error.line}:{error.column}")
    return root


def _split(body: bytes, envelope: str, parsers: _Parsers) -> Parsed:
    """Parse a body with comments, CDATA or processing instructions, and find the split texts.

    The body is parsed twice, with and without these nodes. The returned tree does not have them.
    """
    root = _tree(body, parsers.exact)
    whole = etree.fromstring(body, parsers.whole)
    torn = set(cast("list[etree._Element]", _TORN(whole, envelope=envelope)))
    if not torn:
        return Parsed(root)
    pairs = zip(root.iter("*"), whole.iter("*"), strict=True)
    return Parsed(root, frozenset(ours for ours, theirs in pairs if theirs in torn))


def _refused(rule: str, expected: str, found: str) -> ContentFaults:
    return ContentFaults([Fault("$", rule, expected, found)])
