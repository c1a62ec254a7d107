"""The messages of the demo's second scenario, the "story".

The story is a rescue that an ambulance service (SAMU) and a fire service handle together.

Each message is written by hand as its sender's software would write it, and not by the hub's
conversions, which the story is meant to show. All people and places are invented.
"""

from datetime import datetime, timedelta
from enum import Enum, auto
from typing import Any, Final

from msgspec import Struct

from clientlib.compose import date_time
from clientlib.language import translate

Body = dict[str, Any]
PATIENT_NAME: Final = "Dupont-Exemple"
"""The patient's name, which must reach both ambulance services and never the fire service."""
_QUALIFICATION: Final = {
    "whatsHappen": {"code": "C02.00.00", "label": "Atteinte aux personnes"},
    "healthMotive": {"code": "M01.01", "label": "Arrêt cardiaque"},
}
_LOCATION: Final = {"name": "Gymnase des Essais", "city": {"name": "Bayeux", "inseeCode": "14047"}}


class ControlRoom(Enum):
    """The three emergency control rooms that take part in the demo's rescue."""

    FIRE = auto()
    SAMU = auto()
    SECOND_SAMU = auto()


class Scene(Struct, frozen=True):
    """One message of the demo's rescue.

    `use_case` is the message's content, and `kind` its `distributionKind`. `arrives_as` names the
    message types that the recipient must receive after conversion.
    """

    title: str
    sender: ControlRoom
    recipient: ControlRoom
    use_case: Body
    arrives_as: tuple[str, ...]
    kind: str = "Report"


class Script(Struct, frozen=True):
    """Writes the messages of one case.

    `generation` is the version of the data models that the first ambulance service uses; the fire
    service uses v3.
    """

    fire_id: str
    samu_id: str
    generation: str
    opened_by: ControlRoom
    number: str
    opened_at: datetime

    def write_scenes(self) -> list[Scene]:
        """Return the messages of the demo's rescue in order.

        They are the case, a request for assistance, its answer, the vehicles and their statuses,
        and the hand-over to a second ambulance service.
        """
        fire = ControlRoom.FIRE
        samu = ControlRoom.SAMU
        opener, other = (fire, samu) if self.opened_by is fire else (samu, fire)
        case, read_as = (
            (self._fire_case(), "RS-EDA") if opener is fire else (self._health_case(), "RC-EDA")
        )
        engine_leaves = self._engine("DEPART", 3)
        engine_arrives = self._engine("ARRIVEE", 9)
        both = ("RS-RI", "RS-SR")
        return [
            Scene(
                translate("Un arrêt cardiaque", "A cardiac arrest"), opener, other, case, (read_as,)
            ),
            Scene(
                translate("Demande de concours", "Request for assistance"),
                opener,
                other,
                self._ask(),
                ("RS-DR",),
            ),
            Scene(
                translate("Demande acceptée", "Request accepted"),
                other,
                opener,
                self._accept(),
                ("RS-RR",),
            ),
            Scene(
                translate("Le VSAV part", "The ambulance leaves"), fire, samu, engine_leaves, both
            ),
            Scene(
                translate("Le SMUR part", "The doctor leaves"),
                samu,
                fire,
                self._doctor_leaves(),
                ("RC-RI",),
            ),
            Scene(
                translate("Le VSAV arrive", "The ambulance arrives"),
                fire,
                samu,
                engine_arrives,
                both,
                "Update",
            ),
            Scene(
                translate("Le SMUR arrive", "The doctor arrives"),
                samu,
                fire,
                self._doctor_arrives(),
                ("RC-RI",),
            ),
            Scene(
                translate("Un autre SAMU prend la suite", "Another SAMU takes over"),
                samu,
                ControlRoom.SECOND_SAMU,
                self._health_case(),
                ("RS-EDA",),
            ),
        ]

    @property
    def case_id(self) -> str:
        return f"{self._opener_id}.{self.number}"

    @property
    def request_id(self) -> str:
        return f"{self._opener_id}.request.{self.number}"

    @property
    def _opener_id(self) -> str:
        return self.fire_id if self.opened_by is ControlRoom.FIRE else self.samu_id

    def _at(self, minute: int) -> str:
        return date_time(self.opened_at + timedelta(minutes=minute))

    def _fire_case(self) -> Body:
        case = {"caseId": self.case_id, "creation": self._at(0), "referenceVersion": "2.0"}
        location = {"locID": self.number, "country": "FR", **_LOCATION}
        return {"createCase": {**case, "qualification": _QUALIFICATION, "location": location}}

    def _health_case(self) -> Body:
        patient = {
            "idPat"
            if self.generation == "v1"
            else "patientId": f"{self.samu_id}.patient.{self.number}",
            "identity": {"strictFeatures": {"birthName": PATIENT_NAME}},
        }
        case = {
            "caseId": self.case_id,
            "creation": self._at(0),
            "owner": self.samu_id,
            "patient": [patient],
        }
        return {
            "createCaseHealth": {**case, "qualification": _QUALIFICATION, "location": _LOCATION}
        }

    def _ask(self) -> Body:
        purpose = "SMUR" if self.opened_by is ControlRoom.FIRE else "SAP"
        request = {
            "requestId": self.request_id,
            "datetime": self._at(1),
            "purpose": purpose,
            "deadline": "DEL0",
        }
        return {"resourcesRequest": {"caseId": self.case_id, "request": request}}

    def _accept(self) -> Body:
        response = {"datetime": self._at(2), "answer": "ACCEPTEE"}
        return {
            "resourcesResponse": {
                "caseId": self.case_id,
                "requestId": self.request_id,
                "response": response,
            }
        }

    def _engine(self, status: str, minute: int) -> Body:
        engine = {
            "datetime": self._at(3),
            "resourceId": f"{self.fire_id}.resource.VSAV1",
            "vehicleType": "SIS",
        }
        state = {"datetime": self._at(minute), "status": status}
        return {
            "resourcesInfoCisu": {"caseId": self.case_id, "resource": [{**engine, "state": state}]}
        }

    def _doctor_leaves(self) -> Body:
        car = {"datetime": self._at(4), "resourceId": f"{self.samu_id}.resource.VLM1"}
        state = [{"datetime": self._at(4), "status": "DEPART"}]
        if self.generation == "v1":
            vehicles = {
                "mobilizedResource": [
                    {**car, "resourceType": "SMUR", "vehiculeType": "VLM", "state": state}
                ]
            }
        else:
            vehicles = {"resource": [{**car, "vehicleType": "SMUR.VLM", "state": state}]}
        return {"resourcesInfo": {"caseId": self.case_id, **vehicles}}

    def _doctor_arrives(self) -> Body:
        car = {"caseId": self.case_id, "resourceId": f"{self.samu_id}.resource.VLM1"}
        if self.generation == "v1":
            return {"resourcesStatus": {**car, "datetime": self._at(14), "status": "ARRIVE"}}
        return {
            "resourcesStatus": {**car, "state": {"datetime": self._at(14), "status": "ARRIVEE"}}
        }
