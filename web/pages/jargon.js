// What French control rooms say, and what the nomenclatures call it: words of a label, or a code.
// The best comes first. It helps to search and is no medical rule: the person sees the label, and
// chooses.

export const JARGON = {
  // Reasons for a call
  "ACR, ACC, AC, RCP, arrêt cardio-respiratoire, arrêt cardio-circulatoire, ne respire pas, ne respire plus":
    "arrêt cardiaque",
  "IDM, SCA, DT, infarctus, infarctus du myocarde, syndrome coronarien, syndrome coronarien aigu, angor, crise cardiaque":
    "douleur thoracique",
  "poitrine, thorax": "thoracique",
  "AIT, accident vasculaire cérébral, attaque cérébrale, hémiplégie, aphasie, paralysie faciale":
    "AVC",
  "OAP, DRA, œdème pulmonaire, œdème aigu du poumon, asphyxie, étouffement, fausse route, arrêt respiratoire":
    "détresse respiratoire",
  "dyspnée, essoufflement, asthme, crise d'asthme, BPCO, difficulté respiratoire, respire mal, bronchiolite":
    "gêne respiratoire, détresse respiratoire",
  "PC, PCI, PDC, syncope, évanouissement, perte de conscience": "perte de connaissance",
  "coma, inconscient, inconscience, trouble de la conscience, non conscient, sans connaissance":
    "altération de la conscience",
  "convulsion, crise convulsive, crise d'épilepsie, comitialité": "épilepsie",
  "HTA, hypertension, palpitation, tachycardie": "cardio-vasculaire",
  "allergie, anaphylaxie, choc anaphylactique, Quincke, œdème de Quincke, urticaire": "allergique",
  "vomissement, diarrhée, gastro, GEA": "digestif",
  "hypo, hypoglycémie, hyperglycémie, diabète": "M03.00",
  "malaise vagal, lipothymie": "malaise",
  "colique néphrétique, rétention urinaire": "uro-génital",
  "mal de dos, lombalgie, sciatique": "autre douleur",
  "épistaxis": "saignement",
  "overdose, surdosage": "intoxication",
  "mal de tête": "céphalée",
  "mal de ventre": "douleur abdominale",
  "infection, sepsis, hyperthermie": "fièvre",
  "idées suicidaires, dépression": "problème psychiatrique",
  "angoisse, crise d'angoisse": "anxiété",
  "grossesse, femme enceinte, MAP, contractions, accouchement, obstétrique, obstétrical":
    "obstétrique, obstétrical",
  "hémorragie, hémorragique": "hémorragie, saignement",
  "AEG": "altération de l'état général",
  "DCD, décédé, décès": "décès, décédé, cadavre",
  "relevage": "personne restant à terre, chute de faible hauteur",
  "TC, traumatisme crânien, trauma crânien, trauma, fracture, entorse":
    "C02.08.00, M02.00, traumatisme",
  "polytraumatisé, polytrauma": "traumatisme grave",
  "amputation": "section de membre",
  "grave, sévère, gravité": "grave, sévère, gravité",
  "léger, bénin, bénigne, non grave, sans gravité": "bénin, sans gravité",
  "IMV, TS médicamenteuse, intoxication médicamenteuse volontaire":
    "suicide médicamenteuse, intoxication volontaire",
  "TS, TDS, autolyse, suicide, tentative de suicide":
    "tentative de suicide, problème psychiatrique",
  "CO, monoxyde, monoxyde de carbone, intoxication CO, intox CO":
    "produits toxiques, présence de matière chimique",
  "OH, alcool, alcoolisé, ivre, IPM": "ivresse, éthylique",
  "IEA, coma éthylique": "intoxication éthylique",
  // Events
  "AVP, accident de la voie publique, accident de la route":
    "accident routier, voie publique, M02.00",
  "VL, voiture, auto": "véhicule léger",
  "PL, poids lourd, camion": "camion, véhicule routier de marchandises",
  "2RM, 2R, deux roues, moto, motard, scooter, vélo, cycliste, trottinette": "2-roues",
  "feu, incendie": "incendie, feux de poubelles, feux de matériaux",
  "appartement, appart, maison, pavillon, immeuble, logement": "bâtiment d'habitation",
  "FDF": "incendie de forêt",
  "broussaille": "végétation",
  "odeur de gaz": "fuite de gaz, présence de gaz",
  "AT": "accident du travail",
  "arme blanche, couteau, coup de couteau": "objet tranchant, arme blanche",
  "balle, plaie par balle": "arme à feu",
  "VIF, violence conjugale": "violences intra familiales",
  "électrocution": "électrisation",
  "pendu": "pendaison",
  "noyé": "noyade",
  "guêpe, frelon, abeille": "hyménoptères, insectes",
  "PNRPA, ne répond pas, ne répond pas aux appels, personne ne répondant pas aux appels":
    "absence de réponse aux appels",
  "désincarcération": "incarcéré, secours routiers",
  "TMD": "matière dangereux",
  // Places, people and vehicles
  "VP, rue, trottoir": "voie publique",
  "ERP": "lieu accueillant du public",
  "maison de retraite": "EHPAD",
  "hôpital, clinique, CH, CHU, SAU": "établissement de santé",
  "supermarché": "grande surface",
  "SP, SDIS, pompier, sapeur-pompier": "pompier, SIS",
  "IDE, IDEL": "infirmier",
  "SOS médecins": "SOS",
  "VSAV, VSAB": "VSAV, pompiers",
  "FPT, CCF, EPA": "moyens incendie",
  "VSR": "secours routiers",
  "UMH": "ambulance de réanimation",
  "hélico, hélicoptère": "hélicoptère, HéliSmur",
  "DSA": "défibrillateur",
  "SLL, ASL, sur place": "arrivée sur les lieux",
};

/** The same for a person who reads the English pages, since the nomenclatures are in French only. */
export const ENGLISH = {
  // Reasons for a call
  "cardiac arrest, not breathing": "arrêt cardiaque",
  "chest pain, heart attack": "douleur thoracique",
  "chest": "thoracique",
  "pain": "douleur",
  "heart, palpitations": "cardio-vasculaire, cardiaque",
  "stroke": "AVC",
  "seizure, epilepsy": "épilepsie",
  "unconscious, unresponsive": "altération de la conscience",
  "faint, fainting, loss of consciousness": "perte de connaissance",
  "unwell, dizziness": "malaise",
  "respiratory distress, choking": "détresse respiratoire",
  "breathing, breathing difficulty, shortness of breath, asthma":
    "gêne respiratoire, détresse respiratoire",
  "injury, wound": "blessure, traumatisme",
  "bleeding, haemorrhage, hemorrhage": "saignement, hémorragie",
  "burn": "brûlure",
  "severe, serious": "grave, sévère",
  "minor": "bénin, sans gravité",
  "hypothermia, heatstroke": "hypothermie",
  "childbirth, labour, labor": "accouchement",
  "pregnancy, pregnant": "obstétrique, obstétrical",
  "headache": "céphalée",
  "abdominal pain, stomach ache": "douleur abdominale",
  "vomiting, diarrhoea": "digestif",
  "fever": "fièvre",
  "allergy, anaphylaxis": "allergique",
  "psychiatric, mental health": "psychiatrique",
  "anxiety, panic": "anxiété",
  "poisoning": "intoxication",
  "drunk, alcohol": "ivresse, éthylique",
  "death, dead": "décès, décédé, cadavre",
  // Events
  "fall": "chute",
  "road accident, traffic accident, car accident, car crash": "accident routier",
  "car": "véhicule léger",
  "lorry, truck": "camion, véhicule routier de marchandises",
  "motorbike, motorcycle, bicycle": "2-roues",
  "pedestrian": "piéton",
  "fire": "incendie",
  "gas leak": "fuite de gaz",
  "drowning": "noyade",
  "assault": "agression",
  "stabbing, knife": "objet tranchant, arme blanche",
  "gunshot, firearm": "arme à feu",
  "flood": "inondation",
  // Places and vehicles
  "home": "domicile",
  "house, flat, apartment": "bâtiment d'habitation",
  "street, road": "voie publique",
  "motorway, highway": "autoroute",
  "hospital": "établissement de santé",
  "nursing home, care home": "EHPAD",
  "helicopter": "hélicoptère, HéliSmur",
};
