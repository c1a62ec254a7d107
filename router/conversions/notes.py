"""Renders a value as labelled French text, for a target model that has no field for the value.

See docs/concepts/conversions.md#text.
"""

from collections.abc import Mapping
from functools import cache
from typing import Any, Final

LABELS: Final[Mapping[str, str]] = {
    # A place.
    "location": "lieu",
    "locLabel": "libellé",
    "name": "nom",
    "externalLocationId": "identifiant du lieu",
    "detailedAddress": "adresse",
    "number": "numéro",
    "wayName": "voie",
    "pk": "point kilométrique",
    "direction": "sens",
    "city": "commune",
    "inseeCode": "code INSEE",
    "access": "accès",
    "floor": "étage",
    "roomNumber": "porte",
    "interphone": "interphone",
    "accessCode": "digicode",
    "elevator": "ascenseur",
    "buildingName": "bâtiment",
    "entrance": "entrée",
    "entity": "service",
    "phoneNumber": "téléphone",
    "geometry": "position",
    "datetime": "heure",
    "lat": "latitude",
    "lon": "longitude",
    "height": "altitude",
    "heading": "cap",
    "speed": "vitesse",
    "precision": "précision",
    "externalInfo": "lien",
    "country": "pays",
    # What happens.
    "qualification": "qualification",
    "riskThreat": "risque",
    "whatsHappen": "nature de fait",
    "locationKind": "type de lieu",
    "healthMotive": "motif de recours",
    "victims": "victimes",
    "count": "nombre",
    "mainVictim": "victime principale",
    # A call.
    "id": "identifiant",
    "reception": "reçu le",
    "reporting": "signalement",
    "notes": "notes",
    "creation": "heure",
    "caller": "requérant",
    "callerContact": "contact",
    "callbackContact": "contact de rappel",
    "channel": "canal",
    "language": "langue",
    "communication": "difficulté de communication",
    "detailedName": "nom",
    "lastName": "nom de famille",
    "firstName": "prénom",
    "callTaker": "opérateur",
    "organization": "service",
    "controlRoom": "centre",
    "role": "rôle",
    "calltakerContact": "contact",
    "calltakerId": "identifiant",
    "attachment": "pièce jointe",
    "mimeType": "format",
    "size": "taille",
    # A case, a patient and a decision.
    "senderCaseId": "identifiant local du dossier",
    "perimeter": "filière",
    "interventionType": "type d'intervention",
    "origin": "origine de l'appel",
    "initialAlert": "premier appel",
    "newAlert": "nouvel appel",
    "highway": "autoroute",
    "isAml": "position donnée par le téléphone",
    "obsDatime": "heure",
    "customMap": "information complémentaire",
    "identity": "identité",
    "birthName": "nom de naissance",
    "birthDate": "date de naissance",
    "sex": "sexe",
    "age": "âge",
    "weight": "poids",
    "decision": "décision",
    "decisionType": "type de décision",
    "resourceType": "type de ressource",
    "medicalTransport": "transport médicalisé",
    "operator": "auteur",
    "patientId": "identifiant du patient",
    "externalId": "identifiant du patient",
    "generalPractitioner": "médecin traitant",
    "treatment": "traitements",
    "medicalHistory": "antécédents",
    "mainDiagnosis": "diagnostic principal",
    "otherDiagnosis": "diagnostic secondaire",
    "priority": "priorité",
    "careLevel": "niveau de soins",
    "attribution": "attribution du dossier",
    "orientationType": "orientation",
    "destination": "destination",
    "vehiculeType": "type de vecteur",
    # A vehicle.
    "vehicleType": "type de vecteur",
    "missionId": "identifiant de mission",
    "operationId": "identifiant d'opération",
    "requestId": "identifiant de la demande",
    "orgId": "service",
    "centerName": "centre",
    "centerCity": "commune du centre",
    "teamCare": "niveau médical",
    "team": "équipe",
    "medicalLevel": "niveau médical",
    "position": "position",
    "state": "statut",
    "status": "statut",
    "availability": "disponible",
    "deadline": "délai",
    "convention": "cadre conventionnel",
    # Others.
    "rppsId": "RPPS",
    "contact": "contact",
    "type": "type",
    "source": "source",
    "key": "clé",
    "value": "valeur",
    "label": "libellé",
    "code": "code",
    # These need no label.
    **dict.fromkeys(
        (
            "freetext",
            "complete",
            "detail",
            "details",
            "description",
            "point",
            "coord",
            "uri",
            "URI",
        ),
        "",
    ),
    **dict.fromkeys(
        ("administrativeFile", "strictFeatures", "nonStrictFeatures", "hypothesis"), ""
    ),
    "additionalInformation": "",
}
"""The French label of each field. A field that is not listed is labelled with its own name."""
UNREADABLE: Final = frozenset(("derefURI", "digest", "sketch", "locID"))
"""The fields that are never rendered, because they would bury the text that people need.

They are a file's encoded content, its checksum, a drawing and a technical id.
"""
_VAGUE: Final = frozenset(
    ("type", "name", "source", "channel", "datetime", "creation", "id", "value", "label")
)
"""The fields whose label is too vague alone, so the label of the parent object is added."""
Names = Mapping[str, Mapping[str, str]]
"""The French names of codes, by field name and then by code."""


def label_of(way: tuple[str, ...]) -> str:
    """Return the label for a text about the field at a path."""
    *parents, own = map(LABELS.get, way, way, strict=True)
    parent = next(filter(None, reversed(parents)), "")
    label = f"{own} ({parent})" if parent and way[-1] in _VAGUE else own or parent
    return label[:1].upper() + label[1:]


def name_code(names: Names, field: str, value: Any) -> Any:
    """Return "French name (code)" for a known code, and any other value unchanged."""
    name = names[field].get(value) if field in names and type(value) is str else None
    return f"{name} ({value})" if name and name != value else value


def render(label: str, value: Any) -> str:
    """Return "label : value". An object that holds other objects gets one line for each field.

    An empty label is left out, and so are the fields in `UNREADABLE`.
    """
    if type(value) is str:
        text = value
    elif type(value) is dict and dict in map(type, value.values()):
        return "\n- ".join((f"{label} :", *_render_fields(value, " : ")))
    else:
        text = _render_value(value)
    return f"{label} : {text}" if label else text


def _render_value(value: Any) -> str:
    kind = type(value)
    if kind is dict:
        if len(value) == 2 and "code" in value and "label" in value:
            return f"{value['label']} ({value['code']})"
        return ", ".join(_render_fields(value, " "))
    if kind is list:
        return " ; ".join(map(_render_value, value))
    if kind is bool:
        return "oui" if value else "non"
    return str(value)


def _render_fields(fields: dict[str, Any], separator: str) -> list[str]:
    starts = _list_starts(separator)
    texts = []
    for name, value in fields.items():
        start = starts[name] if name in starts else name and name + separator
        if start is None:
            continue
        if type(value) is not str:
            is_bracketed = start and separator == " " and type(value) in (dict, list)
            value = _render_value(value)
            if value and is_bracketed:
                value = f"[{value}]"
        if value:
            texts.append(start + value)
    return texts


@cache
def _list_starts(separator: str) -> dict[str, str | None]:
    """Return the text that precedes each field's value, or None if the field is not rendered."""
    starts = {name: label and label + separator for name, label in LABELS.items()}
    return starts | dict.fromkeys(UNREADABLE)
