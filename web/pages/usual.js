// The fields that the form shows first and open, by use case: [heading, …fields]. A field is its
// path, with a French and an English label where the model's own says too little out of its group.
// One that a pack lacks is left out.

const REASON = [
  ["Motif", "Reason"],
  ["qualification.healthMotive.code", "Motif de recours", "Medical reason"],
  ["qualification.whatsHappen.code", "Nature de fait", "What happened"],
  ["qualification.details.priority", "Priorité", "Priority"],
  ["qualification.victims.count"],
];
const PLACE = [
  ["Lieu", "Place"],
  ["location.detailedAddress.complete", "Adresse", "Address"],
  ["location.city.name", "Commune", "Town"],
  ["qualification.locationKind.code", "Type de lieu", "Kind of place"],
  ["location.name", "Nom du lieu", "Name of the place"],
];
const CALLER = [
  ["Appelant", "Caller"],
  [
    "initialAlert.caller.detailedName.complete",
    "Prénom et nom de l'appelant",
    "Caller's full name",
  ],
  ["initialAlert.caller.callerContact.detail", "Téléphone", "Telephone"],
  // RC-EDA takes no caller without these.
  ["initialAlert.qualification.whatsHappen.code", "Fait signalé", "What was reported"],
  ["initialAlert.reporting"],
  ["initialAlert.callTaker.controlRoom"],
];
const CASE = [["Dossier", "Case"], ["caseId"], ["requestId"], ["resourceId"]];
const VEHICLE = [
  ["Véhicule", "Vehicle"],
  ["resource[0].vehicleType"],
  ["resource[0].name"],
  ["resource[0].team.medicalLevel"],
  ["resource[0].state.status"],
  ["resource[0].state[0].status"],
  ["resource[0].freetext[0]"],
  // As v1 names them.
  ["mobilizedResource[0].resourceType"],
  ["mobilizedResource[0].name"],
  ["mobilizedResource[0].state[0].status"],
];

export const USUAL = {
  "RS-EDA": [REASON, PLACE, CALLER],
  "RC-EDA": [[...REASON, ["freetext[0]"]], PLACE, CALLER],
  "RS-EDA-MAJ": [[...CASE, ["qualification.details.priority"], ["freetext"]]],
  "RS-DR": [
    CASE,
    [["Demande", "Request"], ["request.purpose"], ["request.deadline"], ["request.freetext"]],
  ],
  "RS-RR": [
    CASE,
    [["Réponse", "Answer"], ["response.answer"], ["response.deadline"], ["response.freetext"]],
  ],
  "RS-RI": [CASE, VEHICLE],
  "RC-RI": [CASE, VEHICLE],
  "RS-ER": [CASE, VEHICLE],
  "RS-BPV": [
    [...CASE, ["reportId"], ["redactor.role"]],
    [
      ["Patient", "Patient"],
      ["patient.lastName"],
      ["patient.firstName"],
      ["patient.age"],
      ["patient.sex"],
    ],
    [
      ["Bilan", "Findings"],
      ["evaluation.mainDiagnosis"],
      ["evaluation.medicalHistory"],
      ["evaluation.treatment"],
      ["evaluation.freetext[0]"],
    ],
  ],
};

const PATIENT = [
  ["identity.nonStrictFeatures.complete", "Prénom et nom du patient", "Patient's full name"],
  ["detail.age"],
  ["identity.strictFeatures.sex"],
];
/**
 * The fields of a victim's card, from the patient. An update shows the id, by which it names a
 * victim that is already known.
 */
export const VICTIM = { "RS-EDA": PATIENT, "RS-EDA-MAJ": [["patientId"], ["idPat"], ...PATIENT] };
/** The fields of a medical note, from the note. */
export const NOTE = [
  ["freetext", "Observation médicale", "Medical note"],
  ["operator.role", "Écrite par", "Written by"],
];

/**
 * What says the same as a usual field, out of sight. It goes when that is rewritten: no town keeps
 * another's INSEE code.
 */
export const REPEATED = {
  complete: ["number", "wayName", "lastName", "firstName"],
  name: ["inseeCode"],
};
