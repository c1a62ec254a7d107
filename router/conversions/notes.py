"""Render a value as labelled French text, for a model that has no field for it (docs/conversions.md#text)."""

from collections.abc import Mapping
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
    "healthMotive": "motif",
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
    **dict.fromkeys(("freetext", "complete", "detail", "description", "point", "coord", "uri", "URI"), ""),
}
"""Field -> its label. A field that only an imported pack has keeps its name."""
UNREADABLE: Final = frozenset(("derefURI", "digest", "sketch", "locID"))
"""A file's encoded content, its checksum, a drawing, a technical id: they would bury the text that people need."""


def render(label: str, value: Any) -> str:
    """Return "label : value". An object that holds other objects gets one line for each field."""
    if type(value) is dict and dict in map(type, value.values()):
        return "\n- ".join((f"{label} :", *_render_fields(value, " : ")))
    text = value if type(value) is str else _render_value(value)
    return f"{label} : {text}" if label else text


def _render_value(value: Any) -> str:
    kind = type(value)
    if kind is dict:
        if len(value) == 2 and "code" in value and "label" in value:
            return f"{value['label']} ({value['code']})"
        return ", ".join(_render_fields(value, " "))
    if kind is list:
        return " ; ".join(map(_render_value, value))
    return ("oui" if value else "non") if kind is bool else str(value)


def _render_fields(fields: dict[str, Any], separator: str) -> list[str]:
    texts = []
    for name, value in fields.items():
        if name in UNREADABLE:
            continue
        label = LABELS.get(name, name)
        if type(value) is str:
            text = value
        elif (text := _render_value(value)) and label and separator == " " and type(value) in (dict, list):
            text = f"[{text}]"
        if text:
            texts.append(f"{label}{separator}{text}" if label else text)
    return texts
