"""Reads the XML namespaces and the generation of a release of the models from its files.

The law: each fact comes from a file of the release or from an option, never from a name or a
likeness. What neither tells is a fault that names the option; an option that contradicts the files
is a fault too (docs/reference/model-packs.md#importing-a-release).
"""

from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from lxml import etree

from validators.manifest import Manifest

XSD_SUFFIX: Final = ".xsd"
_XS: Final = "{http://www.w3.org/2001/XMLSchema}"
_PARSER: Final = etree.XMLParser(resolve_entities=False, load_dtd=False, no_network=True)

_FIRST: Final = "v1"
RENAMED: Final = (
    ("createCaseHealth.patient.idPat", "createCaseHealth.patient.patientId"),
    ("createCase.location.geometry.obsDatime", "createCase.location.geometry.datetime"),
    ("resourcesInfo.mobilizedResource", "resourcesInfo.resource"),
    ("resourcesStatus.status", "resourcesStatus.state"),
    ("geoPositionsUpdate.position.id", "geoPositionsUpdate.position.resourceId"),
    ("geoResourcesDetails.resource.id", "geoResourcesDetails.resource.resourceId"),
)
"""Fields of v1, each with its name in all later generations. They tell v1 from v2, which share
their namespaces."""


class Options(NamedTuple):
    """What the operator says of a release: its generation, its base namespace, and namespaces by
    root element."""

    generation: str | None = None
    base: str | None = None
    namespaces: Mapping[str, str] = {}


class Release:
    """The facts of one release. `faults` gathers what cannot be known, and `sources` what was read
    from where."""

    def __init__(
        self, files: Mapping[str, bytes], options: Options, shipped: Sequence[Manifest]
    ) -> None:
        """Read the XSDs among `files`. `shipped` has the manifest of each generation."""
        self.faults: list[str] = []
        self.sources: list[str] = []
        self._options = options
        self._shipped = shipped
        self._declared: dict[str, dict[str, str]] = {}
        """By root element: its namespace in each XSD that declares it."""
        for file in sorted(files):
            if file.endswith(XSD_SUFFIX):
                self._read(file, files[file])

    def _read(self, file: str, text: bytes) -> None:
        try:
            schema = etree.fromstring(text, _PARSER)
        except etree.XMLSyntaxError as error:
            self.faults.append(f"{file}: {error.msg}")
            return
        for element in schema.iterfind(f"{_XS}element"):
            self._declared.setdefault(element.get("name", ""), {})[file] = schema.get(
                "targetNamespace", ""
            )

    def declared(self, root: str, model: str) -> tuple[str, str] | None:
        """Return the namespace that the XSDs give a root element and the file that says so, or
        None.

        The XSD that is named after the model decides: releases keep the XSDs of its earlier names
        beside it.
        """
        found = self._declared.get(root, {})
        own = {
            file: told
            for file, told in found.items()
            if file.lower() == f"{model}{XSD_SUFFIX}".lower()
        }
        found = own or found
        if len(set(found.values())) > 1:
            self.faults.append(
                f"{root}: the XSDs disagree: {', '.join(f'{f} has {n}' for f, n in found.items())}"
            )
        elif "" in found.values():
            self.faults.append(f"{root}: {min(found)} has no targetNamespace")
        return next(((namespace, file) for file, namespace in found.items()), None)

    def base(self, root: str, model: str) -> str:
        """Return the base namespace, which is that of the header's root element; "" if it is
        unknown."""
        given = self._options.base
        named = next(
            (pack for pack in self._shipped if pack.generation == self._options.generation), None
        )
        if (declared := self.declared(root, model)) is not None:
            base, source = declared
            if given not in (None, base):
                self.faults.append(f"--namespace {given} contradicts {source}, which has {base}")
        elif given is not None:
            base = given
            source = "--namespace"
        elif named is not None:
            base = named.base_namespace
            source = f"the shipped pack {named.pack}: no XSD declares it"
        else:
            self.faults.append(
                f"no XSD declares {root}, so generation and namespaces are unknown: "
                "import the whole release, with its"
                " folder xsd, or give --generation "
                f"{'|'.join(pack.generation for pack in self._shipped)}"
            )
            return ""
        self.sources.append(f"base namespace {base}, from {source}")
        return base

    def generation(self, base: str, fields: Sequence[str]) -> Manifest | None:
        """Return the shipped pack of the release's generation, or None. `fields` are those of
        `RENAMED` that it has."""
        of_base = [
            pack for pack in self._shipped if base in (pack.base_namespace, *pack.namespace_aliases)
        ]
        possible = list(of_base or self._shipped)
        reasons = [f"the namespace {base}"] if of_base else []
        for is_first, names in zip((True, False), zip(*RENAMED, strict=True), strict=True):
            field = next((name for name in names if name in fields), None)
            left = [pack for pack in possible if (pack.generation == _FIRST) is is_first]
            if field is not None and left != possible:
                possible = left
                reasons.append(f"the field {field}")
        why = " and ".join(reasons)
        given = self._options.generation
        choices = {pack.generation: pack for pack in possible or self._shipped}
        if given is not None and given not in choices:
            self.faults.append(
                f"--generation {given} contradicts the release: "
                f"it is {' or '.join(choices)} by {why}"
            )
            return None
        if len(possible) == 1:
            self.sources.append(f"generation {possible[0].generation}, from {why}")
            return possible[0]
        if given is not None:
            self.sources.append(f"generation {given}, from --generation: the files do not tell")
            return choices[given]
        told = "do not tell the generation" if possible else f"are of several generations, by {why}"
        self.faults.append(f"the files {told}: give --generation {'|'.join(choices)}")
        return None

    def namespaces(
        self, models: Mapping[str, str], header: str, base: str, like: Manifest
    ) -> dict[str, str]:
        """Return the namespace of each root element in `models`, which maps them to their models.

        The root `header` has the base namespace. Without an XSD, those of the shipped pack `like`
        hold, but only if an option has said which pack that is.
        """
        options = self._options
        is_named = options.generation is not None or options.base is not None
        shipped = like.use_cases if is_named and like.base_namespace == base else ()
        known = {case.root: case.namespace for case in shipped}
        self.faults += [
            f"--namespace {root}=…: no such use case"
            for root in options.namespaces
            if root not in models
        ]
        found: dict[str, str] = {}
        by_source: dict[str, list[str]] = {}
        for root, model in models.items():
            given = options.namespaces.get(root)
            if (declared := self.declared(root, model)) is not None:
                found[root] = declared[0]
                source = "the XSDs"
                if given not in (None, found[root]):
                    self.faults.append(
                        f"--namespace {root}={given} contradicts {declared[1]}, "
                        f"which has {found[root]}"
                    )
            elif root == header:
                found[root] = base
                continue
            elif given is not None:
                found[root] = given
                source = "--namespace"
            elif root in known:
                found[root] = known[root]
                source = f"the shipped pack {like.pack}: no XSD declares them"
            else:
                self.faults.append(
                    f"{model}: no XSD declares {root}: add one, or give --namespace {root}=URI"
                )
                continue
            by_source.setdefault(source, []).append(model)
        for source, those in by_source.items():
            which = ", ".join(those) if 2 * len(those) < len(models) else f"{len(those)} use cases"
            self.sources.append(f"namespaces of {which}, from {source}")
        return found
