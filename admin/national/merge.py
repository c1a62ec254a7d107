"""Merges the data of national files into the directory's content. Does no I/O.

Invariant: the files override only the settings that they cover. Everything else stays as the
operator wrote it, and no client is removed. The rules are in
docs/reference/national.md#what-the-import-does.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Final

from msgspec.structs import replace

from admin.national.choices import Choices
from admin.national.entries import Facts
from admin.national.files import PARTNERS_KEY, NationalFiles, versions_of
from admin.national.findings import ImportFindings
from admin.national.published import (
    ACTIVE_VHOST,
    GENERATION_NAMES,
    NEXSIS,
    PERIMETERS,
    national_perimeter,
)
from admin.national.vhosts import Vhosts
from router.core.directory.clients import Client, Format, Naming
from router.core.directory.listing import Listing
from router.core.directory.routes import share_a_perimeter
from router.core.directory.version import Content
from router.core.directory.vhosts import CROSSINGS, FIRE, HEALTH, Vhost

_GRANTS: Final = "additional_permissions"
_DIRECT_CISU: Final = (
    "directCISU plays no part. A SAMU that lists 15-nexsis gets the fire service's models there; "
    "all others get health models on 15-15"
)


def merge(
    before: Content,
    national_files: NationalFiles,
    choices: Choices,
    pack_generations: Mapping[str, str],
    findings: ImportFindings,
) -> Content:
    """Return the directory's content with the data of the imported files merged in.

    The data are vhosts, clients, and the entries of the public list of recipients.

    The result must not be used if `findings.faults` has errors afterwards.
    """
    entries = national_files.clients()
    vhosts = Vhosts(before, national_files, pack_generations, findings)
    clients = _Clients(before, national_files, vhosts, findings)
    clients.merge(entries, choices.vhosts)
    if choices.turns_on_notices:
        clients.turn_on_notices(entries)
    if choices.nexsis_pack:
        if vhost := nexsis_vhost(clients.by_id.values()):
            vhosts.give_pack(vhost, choices.nexsis_pack)
        else:
            findings.faults.add(
                "--nexsis-pack is given, but no file says where NexSIS receives. Add the line "
                f"`{PARTNERS_KEY}: {{fire: {ACTIVE_VHOST}}}` to the YAML file, which makes NexSIS "
                f"the client {NEXSIS.id}; or leave the option out"
            )
    _explain_packs(clients.by_id.values(), vhosts.by_name, findings)
    vhosts.restrict_use_cases(choices.adds_vehicles)
    listings = _listings(before.listings, entries, findings)
    return replace(
        before,
        clients=(*clients.by_id.values(),),
        vhosts=(*vhosts.by_name.values(),),
        listings=listings,
    )


def nexsis_vhost(clients: Iterable[Client]) -> str:
    """Return the vhost on which NexSIS, the fire services' hub, receives; "" if it is no client."""
    nexsis = next(
        (client for client in clients if client.id == NEXSIS.id and client.speaks_for), None
    )
    return (nexsis.receives or nexsis.vhosts or ("",))[0] if nexsis else ""


def _explain_packs(
    clients: Collection[Client], vhosts: Mapping[str, Vhost], findings: ImportFindings
) -> None:
    """Warn about clients whose schemas may not match those of NexSIS, the fire services' hub.

    The warning names the clients, other than NexSIS, of each vhost for exchanges with fire services
    whose pack is a custom one or differs from NexSIS' pack.
    """
    home = vhosts.get(nexsis_vhost(clients))
    if home is None:
        return
    for vhost in (each for each in vhosts.values() if each.perimeter == FIRE):
        others = [
            client.id for client in clients if client.is_on(vhost.name) and client.id != NEXSIS.id
        ]
        if others and vhost.pack not in GENERATION_NAMES:
            warning = (
                "The software of these must use the vehicle types and code lists of the "
                f"pack {vhost.pack}"
            )
            findings.to_check.add(
                f"{warning}, because they are on {vhost.name}", *others, in_full=True
            )
        elif others and vhost.pack != home.pack:
            findings.to_check.add(
                f"NexSIS has the pack {home.pack}, and {vhost.name} has {vhost.pack}. A vehicle "
                f"of a type that {vhost.pack} lacks, such as VECTEUR_SANTE, is left out, and "
                "pages the on-call. Give that vhost the `pack` of the release that the software "
                "of these clients runs",
                *others,
                in_full=True,
            )


class _Clients:
    """The working copy of the directory's clients during a merge."""

    def __init__(
        self,
        before: Content,
        national_files: NationalFiles,
        vhosts: Vhosts,
        findings: ImportFindings,
    ) -> None:
        self._before = {client.id: client for client in before.clients}
        self.by_id = dict(self._before)
        self._files = national_files
        self._vhosts = vhosts
        self._findings = findings
        self._granted: defaultdict[str, list[str]] = defaultdict(list)
        """By client id, the additional logins that the files allow to act for the client."""

    def merge(self, entries: Mapping[str, Facts], given_vhosts: Sequence[str]) -> None:
        """Merge all entries into `by_id`. `given_vhosts` are the values of `--vhost`."""
        entries = dict(entries)
        has_nexsis = (
            NEXSIS.id in entries or NEXSIS.id in self.by_id or bool(self._files.partner_vhosts)
        )
        if given_vhosts:
            self._check_vhosts_apply(entries)
        sender = entries.pop(NEXSIS.key, None) if has_nexsis else None
        given = [
            vhost.name for name in given_vhosts if (vhost := self._vhosts.get(name, "--vhost"))
        ]
        for client_id, facts in entries.items():
            if facts.get("isLinkedToNexsis") and _speaks_for(NEXSIS, client_id):
                self._leave_to_nexsis(client_id, facts, has_nexsis)
                continue
            if self._files.says(client_id, "isLinkedToNexsis"):
                self._findings.unapplied.add("isLinkedToNexsis changes no route of", client_id)
            self._merge_entry(client_id, facts, given)
        if NEXSIS.id in entries or self._files.partner_vhosts or sender is not None:
            self._merge_nexsis(entries.get(NEXSIS.id), sender)
        self._share_logins(entries)
        for client_id in self.by_id.keys() & {*entries, NEXSIS.id}:
            self.by_id[client_id] = self._with_receives_written(self.by_id[client_id])
        self._explain(entries)

    def turn_on_notices(self, entries: Mapping[str, Facts]) -> None:
        """Have the hub tell imported clients when their messages are not acknowledged in time.

        This applies only to the clients that read error reports.
        """
        for client in tuple(self.by_id.values()):
            if client.id in entries and client.reports:
                self.by_id[client.id] = replace(client, notices=True)

    def _check_vhosts_apply(self, entries: Mapping[str, Facts]) -> None:
        """Refuse `--vhost` if it applies to nobody, unless a file's error explains that already."""
        faults = self._findings.faults
        if faults.texts():
            return
        if not entries:
            faults.add("the files list no client, at most a header: --vhost applies to nobody")
        elif all(map(versions_of, entries.values())):
            faults.add("--vhost is for a file of clients that does not name their versions itself")

    def _perimeter(self, vhost: str) -> str:
        return self._vhosts.by_name[vhost].perimeter if vhost in self._vhosts.by_name else ""

    # ---- one entry -------------------------------------------------------------------------------

    def _merge_entry(self, client_id: str, facts: Facts, given: Sequence[str]) -> None:
        known = self.by_id.get(client_id)
        versions = versions_of(facts)
        # A new client's software was written for the national hub, which sends no overdue notices.
        client = known or Client(client_id, naming=Naming.FLAT, notices=False)
        if any(versions.values()):
            client = self._on_versions(client, versions)
        elif known is None and given and not versions:
            client = self._on_given(client, given, facts.get("directCISU", False))
        elif known is None and facts.get("annuaire") is not None:
            self._findings.rules.add(
                "An entry with `annuaire` and no version is listed, and is no client", client_id
            )
            return
        elif known is None or versions:
            advice = (
                ""
                if versions
                else "; import it with the file that has its versions, or give --vhost"
            )
            self._findings.faults.add(f"a client has no perimeter{advice}", client_id)
            return
        elif given:
            self._findings.unapplied.add(
                "--vhost is for new clients, and these keep their vhosts", client_id
            )
        is_xml = facts.get("useXML", known is not None and known.wire_format is Format.XML)
        form = Format.XML if is_xml else Format.JSON
        own = facts.get("common_name", client.users[0]) or client_id
        others = client.users[1:]
        self.by_id[client_id] = replace(
            _with_users(client, (own, *others)),
            editor=facts.get("editor") or client.editor,
            phone=facts.get("phone") or client.phone,
            email=facts.get("email") or client.email,
            format=client.format if client.wire_format is form else form,
            declines=facts.get("inhibitedUseCases", client.declines),
        )

    def _listed(self, client_id: str, versions: Mapping[str, tuple[str, ...]]) -> list[str]:
        """Return the vhosts for the model versions that a client uses, ordered by perimeter.

        A new vhost is added to the directory. One that cannot be added is reported as an error and
        left out.
        """
        names = (
            f"{perimeter}_v{version}"
            for perimeter, listed in versions.items()
            for version in listed
        )
        vhosts = [vhost.name for name in names if (vhost := self._vhosts.get(name, client_id))]
        order = list(PERIMETERS.values())  # the same for every form of file
        return sorted(
            vhosts, key=lambda name: (*order, self._perimeter(name)).index(self._perimeter(name))
        )

    def _on_versions(self, client: Client, versions: Mapping[str, tuple[str, ...]]) -> Client:
        """Return the client, set to receive in the vhosts of the model versions that it lists.

        The client also keeps its vhosts in perimeters that the files do not cover.
        """
        listed = self._listed(client.id, versions)
        kept = [name for name in client.vhosts if national_perimeter(name) not in versions]
        if kept:
            self._findings.to_check.add(
                f"The files cannot speak of {', '.join(kept)}, so it stays for", client.id
            )
        served = {*map(self._perimeter, listed)}
        receives = [
            name
            for name in client.receives or kept
            if name in kept and self._perimeter(name) not in served
        ]
        return replace(client, vhosts=(*listed, *kept), receives=(*listed, *receives))

    def _on_given(self, client: Client, given: Sequence[str], is_direct: bool) -> Client:
        """Return a new client with access to the vhosts that `--vhost` names.

        If its entry has the national setting `directCISU` (`is_direct`), the client also gets the
        vhosts for exchanges with fire services (the perimeter 15-18). That does not happen if
        `--vhost` already names one of them.
        """
        fire = [name for name in self._vhosts.by_name if self._perimeter(name) == FIRE]
        if is_direct and fire and FIRE not in map(self._perimeter, given):
            given = [
                *given,
                *(
                    [name for name in fire if name != ACTIVE_VHOST or client.id == NEXSIS.id]
                    or fire
                ),
            ]
            self._findings.rules.add(
                "In a file without versions, directCISU puts a client on 15-18 too", client.id
            )
        return replace(client, vhosts=tuple(given), receives=tuple(given))

    def _with_receives_written(self, client: Client) -> Client:
        """Return the client with an explicit `receives`, where one is needed.

        Without `receives`, `topology apply` would keep the client's earlier routes.
        """
        known = self._before.get(client.id)
        perimeters = {name: self._perimeter(name) for name in client.vhosts}
        if known is not None and {*known.vhosts} == {*client.vhosts}:
            client = replace(client, vhosts=known.vhosts)
            is_open = not known.receives and share_a_perimeter(known.vhosts, perimeters)
            if self._routes(known) == self._routes(client) and not is_open:
                return replace(client, receives=known.receives)
        return replace(client, receives=client.receives if len(client.vhosts) > 1 else ())

    def _routes(self, client: Client) -> list[str]:
        """Return a client's receiving vhosts for comparison: order matters only in a perimeter."""
        return sorted(client.receives or client.vhosts, key=self._perimeter)

    # ---- NexSIS ----------------------------------------------------------------------------------

    def _leave_to_nexsis(self, client_id: str, facts: Facts, has_nexsis: bool) -> None:
        """Report that a fire service behind NexSIS, the fire services' hub, is not made a client.

        As a client, the fire service would get an inbox that nobody reads. If the directory already
        has it as a client, an error is added.
        """
        findings = self._findings
        findings.rules.add(
            "A fire service with isLinkedToNexsis is no client. NexSIS sends and receives for",
            client_id,
        )
        if client_id in self.by_id:
            problem = "these have isLinkedToNexsis, but are clients here and so cut off from NexSIS"
            findings.faults.add(
                f"{problem}; run `hubex clients remove` for them first", client_id, in_full=True
            )
        if not has_nexsis:
            findings.to_check.add(
                f"No file has NexSIS ({NEXSIS.id}), so nothing reaches these yet", client_id
            )
        for key in ("common_name", "inhibitedUseCases", _GRANTS):
            if facts.get(key):
                findings.unapplied.add(f"{key} of a fire service that NexSIS serves", client_id)

    def _merge_nexsis(self, facts: Facts | None, sender: Facts | None) -> None:
        """Set up `fr.health.fire` (NexSIS) as the partner hub of the fire services.

        `facts` is NexSIS' own entry, and `sender` is the entry named after its routing key. Either
        is None if the files lack it. Nothing is set up if NexSIS has an entry that made no client,
        and no file names the vhost of NexSIS.
        """
        rules = self._findings.rules
        if NEXSIS.id not in self.by_id:
            if facts is not None and not self._files.partner_vhosts:
                return
            self._findings.to_check.add(
                f"{PARTNERS_KEY} names NexSIS' vhost, but no file lists {NEXSIS.id}. "
                "It was added, with that login"
            )
        client = self.by_id.get(NEXSIS.id, NEXSIS)
        if sender is not None:
            rules.add(
                f"{NEXSIS.key} is NexSIS' routing key, and no client. "
                f"{NEXSIS.id} gets its login and vhosts"
            )
            self._granted[NEXSIS.id].append(sender.get("common_name") or NEXSIS.key)
            client = replace(
                client, vhosts=(*client.vhosts, *self._listed(NEXSIS.key, versions_of(sender)))
            )
            if sender.get("inhibitedUseCases") or sender.get(_GRANTS):
                self._findings.faults.add(
                    f"{NEXSIS.key} is no client: move its inhibitions and rights to {NEXSIS.id}"
                )
        if (target := self._nexsis_vhost(client)) is None:
            return
        vhosts = dict.fromkeys((*client.vhosts, target))
        if others := [name for name in vhosts if self._perimeter(name) not in CROSSINGS]:
            rules.add(
                "Only 15-15 and 15-nexsis reach the fire service, so NexSIS is not on", *others
            )
        self.by_id[NEXSIS.id] = replace(
            client,
            vhosts=tuple(name for name in vhosts if name not in others),
            receives=(target,),
            speaks_for=client.speaks_for or NEXSIS.speaks_for,
            **{key: getattr(NEXSIS, key) for key in ("format", "key", "force", "reports")},
        )
        rules.add(
            f"{NEXSIS.id} is NexSIS, of the fire force. It publishes with the key {NEXSIS.key}, "
            f"receives in XML for {' and '.join(self.by_id[NEXSIS.id].speaks_for)}, and gets no "
            "error reports"
        )
        if facts is not None and self._files.says(NEXSIS.id, "useXML") and not facts["useXML"]:
            self._findings.unapplied.add(
                f"useXML of {NEXSIS.id}: fire services that are not listed always get XML"
            )

    def _nexsis_vhost(self, client: Client) -> str | None:
        """Choose the vhost in which NexSIS (the fire services' hub) receives, and report why.

        If no vhost fits, add an error and return None.
        """
        listed = [name for name in client.vhosts if self._perimeter(name) == FIRE]
        known = self._before.get(NEXSIS.id, NEXSIS)
        current = [
            name
            for name in known.receives or known.vhosts
            if known.speaks_for and self._perimeter(name) == FIRE
        ]
        if named := self._files.partner_vhosts.get("fire"):
            if (vhost := self._vhosts.get(named, PARTNERS_KEY)) is None:
                return None
            if vhost.perimeter != FIRE:
                self._findings.faults.add(
                    f"{PARTNERS_KEY} names {named}, which is not of the perimeter 15-nexsis"
                )
                return None
            target = vhost.name
            reason = f"as {PARTNERS_KEY} says"
        elif current and (current[-1] in listed or ACTIVE_VHOST not in listed):
            target = current[-1]
            reason = f"as before, since no file has {PARTNERS_KEY}"
        elif listed:
            target = ACTIVE_VHOST if ACTIVE_VHOST in listed else listed[-1]
            which = "its own vhost" if target == ACTIVE_VHOST else "the last one that it lists"
            reason = f"{which}, since no file has {PARTNERS_KEY}"
        else:
            self._findings.faults.add(
                f"{NEXSIS.id} is NexSIS: it needs a version of 15-nexsis, or {PARTNERS_KEY}"
            )
            return None
        self._findings.rules.add(f"NexSIS receives on {target}, {reason}")
        return target

    # ---- one login for several ids ---------------------------------------------------------------

    def _share_logins(self, entries: Mapping[str, Facts]) -> None:
        """Apply `additional_permissions`, which lets one client's login act for other clients.

        A client's first login is its own; its further logins belong to other clients. A further
        login is removed if the files list that login's permissions and these no longer name the
        client.
        """
        spoken_of: set[str] = set()
        for client_id, facts in entries.items():
            if _GRANTS in facts and (client := self.by_id.get(client_id)):
                spoken_of |= {client.users[0], self._before.get(client_id, client).users[0]}
                for other in facts[_GRANTS]:
                    self._granted[other].append(client.users[0])
                    if other not in self.by_id and other not in entries:
                        self._findings.faults.add(
                            f"{_GRANTS} has {other}, which is no client", client_id
                        )
                    elif other not in self.by_id:
                        self._findings.unapplied.add(
                            f"{_GRANTS} for {other}, which became no client", client_id
                        )
        for client in tuple(self.by_id.values()):
            own, *others = client.users
            wanted = self._granted[client.id]
            if lost := [login for login in others if login in spoken_of and login not in wanted]:
                advice = (
                    f"No {_GRANTS} gives these rights any more. If another file does, "
                    "import both together"
                )
                self._findings.to_check.add(
                    advice, *(f"{login} for {client.id}" for login in lost), in_full=True
                )
            kept = [login for login in others if login not in lost]
            if client.id in entries and (unsaid := sorted({*kept} - {*wanted})):
                pairs = (f"{login} for {client.id}" for login in unsaid)
                self._findings.to_check.add(
                    "These logins stay, although the files do not give them", *pairs
                )
            self.by_id[client.id] = _with_users(client, (own, *kept, *wanted))

    # ---- what the operator should know -----------------------------------------------------------

    def _explain(self, entries: Mapping[str, Facts]) -> None:
        """Add to the findings the rules that were applied, and what the operator should check."""
        rules = self._findings.rules
        to_check = self._findings.to_check
        nexsis = self.by_id.get(NEXSIS.id)
        self._explain_authorized(entries)
        if any(
            versions_of(facts) and self._files.says(client_id, "directCISU")
            for client_id, facts in entries.items()
        ):
            rules.add(_DIRECT_CISU)
        for client in (
            self.by_id[client_id]
            for client_id in entries
            if client_id in self.by_id and client_id != NEXSIS.id
        ):
            facts = entries[client.id]
            perimeters = [*map(self._perimeter, client.receives or client.vhosts)]
            if len({*perimeters}) < len(perimeters):
                rule = (
                    "With several versions of a perimeter, "
                    "a client gets a message on the vhost where it was sent"
                )
                rules.add(f"{rule}, or else on the last one of its list", client.id)
            if client.is_health and (
                versions_of(facts) or ("directCISU" in facts and client.id in self._before)
            ):
                self._explain_direct_cisu(client.id, facts, perimeters)
            if nexsis and _speaks_for(nexsis, client.id):
                warning = (
                    "A listed fire service is a client itself. It reads its own inboxes, "
                    "and NexSIS can neither"
                )
                to_check.add(f"{warning} receive nor send for it", client.id, in_full=True)
            if client.naming is not Naming.FLAT:
                to_check.add(
                    'These keep their queues and keys; national software needs naming = "flat"',
                    client.id,
                )
            if client.wire_format is Format.XML and "useXML" not in facts:
                to_check.add("The files have no useXML, so XML stays for", client.id)
            if client.declines and "inhibitedUseCases" not in facts:
                to_check.add(
                    "The files have no inhibitedUseCases, so `declines` stays for", client.id
                )
        if any(map(versions_of, entries.values())):
            listed = {*entries, NEXSIS.id} if self._files.partner_vhosts else entries
            if gone := [client_id for client_id in self._before if client_id not in listed]:
                advice = (
                    "In the directory but not in the files; they stay until `hubex clients remove`"
                )
                to_check.add(advice, *gone, in_full=True)
            used = {name for client in self.by_id.values() for name in client.vhosts}
            if idle := [name for name in self._vhosts.by_name if name not in used]:
                to_check.add(
                    "No client is on these vhosts; they stay until their [[vhost]] is deleted",
                    *idle,
                )

    def _explain_authorized(self, entries: Mapping[str, Facts]) -> None:
        with_key = [client_id for client_id in entries if self._files.says(client_id, "authorized")]
        if with_key:
            self._findings.unapplied.add(
                "authorized: no public national code reads this key, so it blocks nobody"
            )
        if denied := [
            each for each in with_key if each in self.by_id and not entries[each]["authorized"]
        ]:
            advice = (
                "If `authorized: false` means that a client may not connect, "
                "run `hubex clients block` for"
            )
            self._findings.to_check.add(advice, *denied, in_full=True)

    def _explain_direct_cisu(self, client_id: str, facts: Facts, perimeters: Sequence[str]) -> None:
        findings = self._findings
        is_direct = facts.get("directCISU", False)
        if FIRE in perimeters or is_direct:
            findings.rules.add(_DIRECT_CISU)
        if FIRE in perimeters and HEALTH in perimeters and not is_direct:
            warning = (
                "These list 15-nexsis without directCISU. "
                "Their software must read its inboxes there"
            )
            findings.to_check.add(warning, client_id, in_full=True)
        elif is_direct and FIRE not in perimeters:
            warning = "These have directCISU without 15-nexsis, so they get health models"
            findings.to_check.add(warning, client_id, in_full=True)


def _speaks_for(partner: Client, party: str) -> bool:
    return f"{party}.".startswith(tuple(f"{each}." for each in partner.speaks_for))


def _with_users(client: Client, users: Iterable[str]) -> Client:
    logins = tuple(dict.fromkeys(users))
    if logins == client.users:
        return client
    has_only_own_login = logins == (client.id,)
    return replace(client, logins=() if has_only_own_login else logins)


def _listings(
    before: Sequence[Listing], entries: Mapping[str, Facts], findings: ImportFindings
) -> tuple[Listing, ...]:
    """Return the entries of the public list of recipients (the "annuaire").

    As on the national hub, a client is listed only if its entry has a table `annuaire`. An earlier
    listing stays if the files lack its client, or have no key `annuaire`.
    """
    listings = {listing.id: listing for listing in before}
    for client_id, facts in entries.items():
        name = facts.get("client_name", "")
        kind = facts.get("client_type", "")
        if facts.get("annuaire") is not None:
            listings[client_id] = Listing(client_id, name, kind, facts["annuaire"])
            continue
        if "annuaire" in facts:
            listings.pop(client_id, None)
        if name or kind:
            findings.unapplied.add(
                "client_name and client_type are published only with a table `annuaire`", client_id
            )
    if any("annuaire" in facts for facts in entries.values()) and (
        gone := sorted(listings.keys() - entries)
    ):
        findings.to_check.add(
            "Listed in the annuaire but not in the files; they stay", *gone, in_full=True
        )
    return tuple(listings.values())
