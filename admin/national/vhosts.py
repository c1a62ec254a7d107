"""Finds or adds the directory's entries for the vhosts that national files name. Does no I/O.

Invariant: the generation of a vhost's message models is never guessed.
"""

from collections.abc import Mapping
from typing import Final

from msgspec.structs import replace

from admin.national.files import COMMON, GENERATIONS_KEY, NationalFiles
from admin.national.findings import ImportFindings
from admin.national.published import PERIMETERS, VHOST_GENERATIONS, national_perimeter
from router.core.directory.version import Content
from router.core.directory.vhosts import FIRE, IN_ALL_PERIMETERS, Vhost

_VEHICLES: Final = "RC-RI"
_LACKS_VEHICLES: Final = (
    "The supported messages lack ResourcesInfoCisuWrapper (RC-RI), which NexSIS sends"
)


class Vhosts:
    """The directory's vhosts, including those that the import adds.

    `pack_generations` maps each model pack on this machine to its generation.
    """

    def __init__(
        self,
        before: Content,
        national_files: NationalFiles,
        pack_generations: Mapping[str, str],
        findings: ImportFindings,
    ) -> None:
        self.by_name = {vhost.name: vhost for vhost in before.vhosts}
        self._files = national_files
        self._findings = findings
        self._pack_generations = pack_generations
        self._perimeters = {
            **{each.name.lower(): each.name for each in before.perimeters},
            **PERIMETERS,
        }
        for name, generation in national_files.generations.items():
            vhost = self._known(name)
            if vhost is not None and (has := pack_generations.get(vhost.pack)) != generation:
                pack = f"its pack {vhost.pack} is " + (
                    "missing" if has is None else has or "of no generation"
                )
                findings.faults.add(
                    f"vhost {name}: {GENERATIONS_KEY} says {generation}, but {pack}; change `pack`"
                )
            self.get(name)

    def _known(self, name: str) -> Vhost | None:
        alike = (vhost for vhost in self.by_name.values() if vhost.name.lower() == name.lower())
        return self.by_name.get(name) or next(alike, None)

    def get(self, name: str, *needed_by: str) -> Vhost | None:
        """Return the vhost of this name, adding it if it is new.

        If the vhost cannot be added, report an error that names `needed_by`, and return None.
        """
        if vhost := self._known(name):
            return vhost
        perimeter = self._perimeters.get(national_perimeter(name))
        generation = self._files.generations.get(name) or VHOST_GENERATIONS.get(name)
        if perimeter is None or generation is None:
            lacks = (
                "is of no known perimeter"
                if perimeter is None
                else f"has no line in {GENERATIONS_KEY}"
            )
            advice = "give it a [[vhost]] table in the directory's file"
            self._findings.faults.add(f"unknown vhost {name!r} {lacks}; {advice}", *needed_by)
            return None
        if name not in self._files.generations:
            rule = (
                f"Without a line in {GENERATIONS_KEY}, "
                "a published national vhost has its published generation"
            )
            self._findings.rules.add(rule, f"{name} is {generation}", in_full=True)
        self.by_name[name] = Vhost(name, generation, perimeter)
        return self.by_name[name]

    def give_pack(self, name: str, pack: str) -> None:
        """Set a vhost's model pack; report an error if it is missing or of another generation."""
        vhost = self.by_name[name]
        generation = self._pack_generations.get(pack)
        wanted = self._pack_generations.get(vhost.pack)
        if generation is None:
            self._findings.faults.add(
                f"there is no pack {pack!r}; `hubex schemas list` shows those of this machine"
            )
        elif wanted and generation != wanted:
            self._findings.faults.add(
                f"vhost {name} needs a pack of the generation {wanted}, and {pack} is not"
            )
        else:
            self.by_name[name] = replace(vhost, pack=pack)

    def restrict_use_cases(self, adds_vehicles: bool) -> None:
        """Limit each vhost to the message types that `supported.messages.csv` lists for it.

        `adds_vehicles` also allows the vehicle message (RC-RI) in the fire services' vhosts. A
        vhost for which the file has no line stays as it is.
        """
        lines = dict(self._files.use_cases)
        findings = self._findings
        if not lines:
            return
        common = lines.pop(COMMON, ())
        restricted = set()
        if missing := [case for case in IN_ALL_PERIMETERS if case not in common]:
            findings.rules.add(
                f"Every vhost carries these, although the line `{COMMON}` lacks them", *missing
            )
        for name, listed in lines.items():
            if self._known(name) is None and name not in VHOST_GENERATIONS:
                findings.unapplied.add(
                    "Supported messages of a vhost that the hub lacks; import again with it", name
                )
            elif vhost := self.get(name):
                cases = tuple(
                    case
                    for case in dict.fromkeys((*listed, *common))
                    if case not in IN_ALL_PERIMETERS
                )
                if vhost.perimeter == FIRE and _VEHICLES not in cases:
                    # Keep RC-RI if an earlier import has added it.
                    if adds_vehicles or _VEHICLES in vhost.use_cases:
                        cases += (_VEHICLES,)
                        findings.rules.add(
                            f"{_LACKS_VEHICLES}. These carry it all the same", vhost.name
                        )
                    else:
                        advice = "Import again with --add-vehicles to correct that for"
                        findings.to_check.add(
                            f"Vehicles will be refused (501). {_LACKS_VEHICLES}. {advice}",
                            vhost.name,
                        )
                self.by_name[vhost.name] = replace(vhost, use_cases=cases or IN_ALL_PERIMETERS)
                restricted.add(vhost.name)
        if others := [name for name in self.by_name if name not in restricted]:
            findings.to_check.add(
                "Without a line of supported messages, a vhost carries what it did", *others
            )
