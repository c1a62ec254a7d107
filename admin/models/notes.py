"""Advice on filling the unclear fields of cases, lists of vehicles, requests and their answers.

These sentences are this project's interpretation of the models and of their published samples. They
are not a national rule.
"""

from typing import Final

MODELS: Final = ("RC-EDA", "RS-EDA", "RS-RI", "RS-DR", "RS-RR")
# The end of a field's path, which may begin with its model -> French, English. The longest end
# counts.
NOTES: Final = {
    "caseId": (
        "Le même dans tous les messages du dossier : l'identifiant de qui l'a ouvert, un point, "
        "puis son numéro.",
        "The same in all messages of the case: the id of who opened it, a dot, then its number.",
    ),
    "senderCaseId": (
        "Le numéro du dossier dans votre logiciel.",
        "The case's number in your software.",
    ),
    "RC-EDA.creation": ("Quand le dossier a été ouvert.", "When the case was opened."),
    "RS-EDA.creation": ("Quand le dossier a été ouvert.", "When the case was opened."),
    "referenceVersion": (
        "La version des listes d'où viennent les codes de la qualification.",
        "The version of the lists that the codes of the qualification come from.",
    ),
    "owner": (
        "L'identifiant du SAMU qui traite le dossier.",
        "The id of the SAMU that handles the case.",
    ),
    "perimeter": (
        "La filière de régulation qui traite le dossier.",
        "The line of care that handles the case.",
    ),
    "qualification": (
        "Ce qui se passe, dans quel type de lieu, et pourquoi on appelle.",
        "What happens, in what kind of place, and why somebody calls.",
    ),
    "qualification.origin": (
        "La ligne par laquelle l'appel est arrivé.",
        "The line on which the call came in.",
    ),
    "whatsHappen": (
        "L'événement : accident, incendie… L'état du patient va dans le motif de recours.",
        "The event: an accident, "
        "a fire… The patient's condition goes into the reason for the call.",
    ),
    "healthMotive": (
        "Le problème de santé pour lequel on appelle.",
        "The health problem that the call is about.",
    ),
    "riskThreat": (
        "Ce que les équipes doivent savoir avant d'arriver.",
        "What crews must know before they arrive.",
    ),
    "details.attribution": (
        "Le type de dossier, et qui le régule.",
        "The kind of case, and who regulates it.",
    ),
    "details.priority": (
        "L'urgence de la régulation médicale.",
        "How soon a doctor must take the call.",
    ),
    "details.careLevel": (
        "Celui du patient le plus grave.",
        "That of the patient who is worst off.",
    ),
    "victims.count": (
        "Un ordre de grandeur, non un compte.",
        "An order of magnitude, not a count.",
    ),
    "location": ("Où les secours doivent aller.", "Where the crews must go."),
    "locID": (
        "Un identifiant de votre choix pour ce lieu.",
        "An id of your choice for this place.",
    ),
    "locLabel": ("Le lieu en une ligne, pour l'afficher.", "The place in one line, for display."),
    "location.name": (
        "Le nom d'un établissement ou d'un lieu-dit.",
        "The name of an establishment or a locality.",
    ),
    "externalLocationId": (
        "Le numéro de l'établissement dans un répertoire, FINESS ou SIRET par exemple.",
        "The establishment's number in a register such as FINESS or SIRET.",
    ),
    "detailedAddress.complete": (
        "Numéro et voie, sans la commune : 12 rue des Lilas.",
        "Number and street, without the town: 12 rue des Lilas.",
    ),
    "wayName.complete": (
        "Type et nom de la voie : rue des Lilas.",
        "Kind and name of the street: rue des Lilas.",
    ),
    "wayName.type": ("Rue, avenue, chemin…", "Rue, avenue, chemin…"),
    "inseeCode": (
        "Le code de la commune, non son code postal.",
        "The town's code, not its postcode.",
    ),
    "city.detail": (
        "Le quartier, le hameau ou l'ancienne commune.",
        "The district, hamlet or former town.",
    ),
    "access.entity": (
        "Le service dans l'établissement.",
        "The department within the establishment.",
    ),
    "access.phoneNumber": ("Le numéro à appeler pour entrer.", "The number to call to get in."),
    "geometry.datetime": ("Quand cette position a été relevée.", "When this position was taken."),
    "coord.lat": ("En degrés décimaux : 49.1157.", "In decimal degrees: 49.1157."),
    "coord.lon": (
        "En degrés décimaux, négative à l'ouest : -1.0906.",
        "In decimal degrees, negative west: -1.0906.",
    ),
    "coord.precision": (
        "Ce que le point désigne : ville, rue, adresse…",
        "What the point marks: town, street, address…",
    ),
    "isAml": (
        "Oui si le téléphone de l'appelant a envoyé la position.",
        "Yes if the caller's phone sent the position.",
    ),
    "externalInfo": (
        "Un lien vers ce lieu dans un autre système.",
        "A link to this place in another system.",
    ),
    "externalInfo.freetext": (
        "Malgré son nom, un code : le système d'où vient le lien.",
        "Despite its name, a code: the system that the link comes from.",
    ),
    "initialAlert": ("Le premier appel de ce dossier.", "The first call of this case."),
    "newAlert": ("Un appel suivant pour le même dossier.", "A later call about the same case."),
    "reporting": (
        "ATTENTION signale l'alerte au destinataire.",
        "ATTENTION flags the call for the recipient.",
    ),
    "callerContact": ("D'où l'appel est venu.", "Where the call came from."),
    "callbackContact": (
        "Où rappeler, si c'est ailleurs.",
        "Where to call back, if that is elsewhere.",
    ),
    "channel": (
        "Qui a donné l'alerte : une personne ou un appareil.",
        "Who raised the alarm: a person or a device.",
    ),
    "callerContact.detail": (
        "Le numéro ou l'adresse, selon le type.",
        "The number or address, as the type says.",
    ),
    "callbackContact.detail": (
        "Le numéro ou l'adresse, selon le type.",
        "The number or address, as the type says.",
    ),
    "contact.details": (
        "Le numéro ou l'adresse, selon le type.",
        "The number or address, as the type says.",
    ),
    "caller.type": ("Qui est l'appelant pour le patient.", "Who the caller is to the patient."),
    "detailedName.complete": ("Prénom et nom, en une ligne.", "First and last name, in one line."),
    "callTaker.organization": (
        "Son identifiant : fr.health.samu440.",
        "Its id: fr.health.samu440.",
    ),
    "controlRoom": (
        "Le centre qui a pris l'appel : CRRA44.",
        "The centre that took the call: CRRA44.",
    ),
    "attachment.URI": (
        "L'adresse où lire le fichier.",
        "The address at which the file can be read.",
    ),
    "patient.patientId": (
        "Le même dans tous les messages sur ce patient. Il ne contient ni nom ni NIR.",
        "The same in all messages about this patient. It holds no name and no national number.",
    ),
    "patientId": ("L'identifiant d'un patient de ce dossier.", "The id of a patient of this case."),
    "strictFeatures": ("L'identité de l'état civil.", "The identity in the civil register."),
    "nonStrictFeatures": ("Le nom et le prénom d'usage.", "The names that the patient goes by."),
    "detail.weight": ("En kilogrammes.", "In kilograms."),
    "detail.height": ("En centimètres.", "In centimetres."),
    "detail.age": (
        "P51Y pour 51 ans, P6M pour 6 mois, P3D pour 3 jours.",
        "P51Y: 51 years, P6M: 6 months, P3D: 3 days.",
    ),
    "hypothesis": (
        "Ce que le régulateur suspecte, en codes CIM-10.",
        "What the doctor suspects, in ICD-10 codes.",
    ),
    "medicalNote": (
        "Une observation de la régulation.",
        "An observation made during the medical call.",
    ),
    "operator.label": ("Son nom, ou son poste.", "Their name, or their desk."),
    "decision": (
        "Conseil, intervention ou orientation décidés.",
        "The advice, dispatch or destination decided.",
    ),
    "medicalTransport": (
        "Oui si un médecin accompagne le patient.",
        "Yes if a doctor travels with the patient.",
    ),
    "customMap": (
        "Des paires clé-valeur convenues avec le destinataire.",
        "Pairs of key and value agreed with the recipient.",
    ),
    "resource": (
        "Un véhicule ou une équipe engagés sur le dossier.",
        "A vehicle or a crew engaged in the case.",
    ),
    "resource.datetime": ("Quand la ressource a été engagée.", "When the resource was engaged."),
    "resourceId": (
        "Le même dans tous les messages sur ce véhicule.",
        "The same in all messages about this vehicle.",
    ),
    "resource.requestId": (
        "La demande (RS-DR) à laquelle elle répond.",
        "The request (RS-DR) that it answers.",
    ),
    "missionId": (
        "Le numéro de la mission dans votre logiciel.",
        "The mission's number in your software.",
    ),
    "orgId": (
        "À qui elle appartient : fr.health.samu440.",
        "Whom it belongs to: fr.health.samu440.",
    ),
    "centerName": ("La base d'où elle part.", "The base that it leaves from."),
    "centerCity": ("Le code INSEE de la commune de sa base.", "The INSEE code of its base's town."),
    "resource.name": ("Son nom d'usage, ou son indicatif.", "Its usual name, or its call sign."),
    "resource.state": (
        "Ses statuts, chacun avec son heure. Sans statut, elle n'est pas transmise aux pompiers.",
        "Its statuses, each with its time. Without a status, "
        "it is not passed on to the fire service.",
    ),
    "availability": (
        "Oui si elle peut prendre une autre mission.",
        "Yes if it can take another mission.",
    ),
    "request.requestId": (
        "Nouveau pour chaque demande. La réponse et l'annulation le reprennent.",
        "New for each request. The answer and the cancellation repeat it.",
    ),
    "request.convention": (
        "À quel titre vous demandez ce concours.",
        "On what ground you ask for this help.",
    ),
    "request.purpose": (
        "Le résultat attendu, non le véhicule.",
        "The result that you expect, not the vehicle.",
    ),
    "request.deadline": ("Le délai que vous souhaitez.", "How soon you want it."),
    "RS-DR.status": ("Seulement pour annuler la demande.", "Only to cancel the request."),
    "RS-RR.requestId": (
        "Celui de la demande (RS-DR), à recopier.",
        "That of the request (RS-DR): copy it.",
    ),
    "response.deadline": ("Le délai que vous pouvez tenir.", "How soon you can do it."),
    "response.freetext": (
        "La raison d'un refus, ou ce qui manque.",
        "The reason for a refusal, or what is missing.",
    ),
}


def note_of(file: str, path: tuple[str, ...]) -> tuple[str, str]:
    """Return the advice about a field in French and English, or two empty strings.

    `file` is the name of the model's schema file.
    """
    steps = (file.partition(".")[0], *path)
    ends = (".".join(steps[start:]) for start in range(len(steps)) if steps[0] in MODELS)
    return next((NOTES[end] for end in ends if end in NOTES), ("", ""))
