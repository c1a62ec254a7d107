"""Determines the XML namespaces and the generation (v1, v2…) of a release of the national models.

Invariant: each fact comes from a file of the release or from a command-line option, and is never
guessed from a name or a resemblance. A fact that neither provides is a fault, which names the
option to give. An option that contradicts the files is a fault too
(docs/reference/model-packs.md#importing-a-release).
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
"""Pairs of a field's name in v1 and its name in later generations.

They distinguish v1 from v2, which have the same namespaces.
"""


class Options(NamedTuple):
    """The operator's import options: generation, base namespace, and namespaces by root element."""

    generation: str | None = None
    base: str | None = None
    namespaces: Mapping[str, str] = {}


class Release:
    """Reads the generation and the namespaces of one release.

    `faults` collects what could not be determined, and `sources` says where each fact came from.
    """

    def __init__(
        self, files: Mapping[str, bytes], options: Options, shipped: Sequence[Manifest]
    ) -> None:
        """Read the XSDs among `files`. `shipped` has the manifest of each generation."""
        self.faults: list[str] = []
        self.sources: list[str] = []
        self._options = options
        self._shipped = shipped
        self._declared: dict[str, dict[str, str]] = {}
        """The namespace of each root element, by element name and then by the XSD that declares it.
        """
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
        """Return the namespace of a root element and the XSD that declares it, or None.

        The XSD named after the model takes precedence, because releases also keep the XSDs of the
        model's earlier names. A fault is added if the XSDs disagree or give no namespace.
        """
        by_file = self._declared.get(root, {})
        own = {
            file: declared_namespace
            for file, declared_namespace in by_file.items()
            if file.lower() == f"{model}{XSD_SUFFIX}".lower()
        }
        by_file = own or by_file
        if len(set(by_file.values())) > 1:
            self.faults.append(
                f"{root}: the XSDs disagree: "
                f"{', '.join(f'{f} has {n}' for f, n in by_file.items())}"
            )
        elif "" in by_file.values():
            self.faults.append(f"{root}: {min(by_file)} has no targetNamespace")
        return next(((namespace, file) for file, namespace in by_file.items()), None)

    def base(self, root: str, model: str) -> str:
        """Return the base namespace (that of the header's root element), or "" if it is unknown.

        A fault is added if the namespace is unknown, or if `--namespace` contradicts the XSD.
        """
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
                f"no XSD declares {root}, so generation and namespaces are unknown: import the "
                "whole release, with its folder xsd, or give --generation "
                f"{'|'.join(pack.generation for pack in self._shipped)}"
            )
            return ""
        self.sources.append(f"base namespace {base}, from {source}")
        return base

    def generation(self, base: str, fields: Sequence[str]) -> Manifest | None:
        """Return the manifest of the hub's own schemas of the release's generation (v1, v2…).

        Add a fault and return None if the generation is unknown, or if `--generation` contradicts
        the files.

        `fields` are the fields of `RENAMED` that the release has.
        """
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
        evidence = " and ".join(reasons)
        given = self._options.generation
        choices = {pack.generation: pack for pack in possible or self._shipped}
        if given is not None and given not in choices:
            self.faults.append(
                f"--generation {given} contradicts the release: "
                f"it is {' or '.join(choices)} by {evidence}"
            )
            return None
        if len(possible) == 1:
            self.sources.append(f"generation {possible[0].generation}, from {evidence}")
            return possible[0]
        if given is not None:
            self.sources.append(f"generation {given}, from --generation: the files do not tell")
            return choices[given]
        problem = (
            "do not tell the generation"
            if possible
            else f"are of several generations, by {evidence}"
        )
        self.faults.append(f"the files {problem}: give --generation {'|'.join(choices)}")
        return None

    def namespaces(
        self, models: Mapping[str, str], header: str, base: str, like: Manifest
    ) -> dict[str, str]:
        """Return the namespace of each root element in `models`, which maps roots to model names.

        The root `header` has the base namespace. For a root without an XSD, the namespace of the
        shipped pack `like` is used, but only if the operator gave a generation or a base namespace,
        and `like` has the same base namespace. The operator's option for that root takes precedence
        over `like`. A root whose namespace stays unknown is left out, and adds a fault.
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
        by_root: dict[str, str] = {}
        by_source: dict[str, list[str]] = {}
        for root, model in models.items():
            given = options.namespaces.get(root)
            if (declared := self.declared(root, model)) is not None:
                by_root[root] = declared[0]
                source = "the XSDs"
                if given not in (None, by_root[root]):
                    self.faults.append(
                        f"--namespace {root}={given} contradicts {declared[1]}, "
                        f"which has {by_root[root]}"
                    )
            elif root == header:
                by_root[root] = base
                continue
            elif given is not None:
                by_root[root] = given
                source = "--namespace"
            elif root in known:
                by_root[root] = known[root]
                source = f"the shipped pack {like.pack}: no XSD declares them"
            else:
                self.faults.append(
                    f"{model}: no XSD declares {root}: add one, or give --namespace {root}=URI"
                )
                continue
            by_source.setdefault(source, []).append(model)
        for source, source_models in by_source.items():
            subject = (
                ", ".join(source_models)
                if 2 * len(source_models) < len(models)
                else f"{len(source_models)} use cases"
            )
            self.sources.append(f"namespaces of {subject}, from {source}")
        return by_root
