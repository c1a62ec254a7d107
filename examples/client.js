// Un client du hub qui tient les cinq règles du protocole. Node 18 ou plus récent.
//
//     npm install amqplib @xmldom/xmldom      (au moins @AMQPLIB@ et @XMLDOM@)
//     node client.js [message.json ...]
//
// Le dossier boite/ tient lieu de base de données : dans votre logiciel, ce sont trois tables.

const amqp = require('amqplib');
const { DOMParser, XMLSerializer } = require('@xmldom/xmldom');
const { createHash, randomUUID } = require('crypto');
const fs = require('fs');
const { dirname, join } = require('path');
const { setTimeout: sleep } = require('timers/promises');

const HOST = '@HOST@', PORT = Number('@PORT@');
const VHOST = '@VHOST@';
const CLIENT = '@CLIENT@';
const KEYS = new Map([['message', '@KEY_MESSAGE@'], ['Ack', '@KEY_ACK@'], ['Error', '@KEY_INFO@']]);
const QUEUES = ['@QUEUE_MESSAGE@', '@QUEUE_ACK@', '@QUEUE_INFO@'];
const SAMPLE = '@SAMPLE@';
const STEP = '@STEP@'; // vide pour les modèles v1 et v2
const MAX_BYTES = Number('@MAX_BYTES@');
const CONFIRM_MS = 30_000, REMIND_MS = 30_000, RESUBSCRIBE_MS = 600_000, MAX_PAUSE_MS = 30_000, DAY_MS = 86_400_000;

const BOX = join(__dirname, 'boite');
const OUTBOX = join(BOX, 'a-envoyer'), RECEIVED = join(BOX, 'recus'), UNACKNOWLEDGED = join(BOX, 'sans-acquittement');
let sequence = 0;

/** Un message JSON ou XML. Un chemin est 'senderID' dans l'enveloppe, 'message/sentAt' dans le contenu. */
class Message {
  /** Lève une erreur si le corps est illisible. */
  constructor(body) {
    const text = body.toString().trimStart();
    this.isXml = text.startsWith('<');
    this.root = this.isXml ? new DOMParser().parseFromString(text, 'text/xml').documentElement : JSON.parse(text);
  }

  #steps(path) {
    const above = this.isXml ? 'content/contentObject/contentXML/embeddedXMLContent' : 'content/jsonContent/embeddedJsonContent';
    return (path.startsWith('message/') ? `${above}/${path}` : path).split('/');
  }

  #find(steps) {
    const inXml = (node, name) => Array.from(node?.childNodes ?? []).find((child) => child.localName === name); // quel que soit le préfixe
    const inJson = (node, name) => (Array.isArray(node?.[name]) ? node[name][0] : node?.[name]);
    return steps.reduce(this.isXml ? inXml : inJson, this.root);
  }

  /** Rend la valeur en texte, ou '' si le champ manque. */
  get(path) {
    const node = this.#find(this.#steps(path));
    return String((this.isXml ? node?.textContent : node) ?? '');
  }

  /** Change la valeur d'un champ, s'il est là. */
  replace(path, value) {
    const steps = this.#steps(path), node = this.#find(steps);
    if (node === undefined) return;
    if (this.isXml) node.textContent = value;
    else this.#find(steps.slice(0, -1))[steps.at(-1)] = value;
  }

  body() {
    return Buffer.from(this.isXml ? new XMLSerializer().serializeToString(this.root) : JSON.stringify(this.root));
  }
}

/** Un identifiant peut contenir tout caractère, un nom de fichier non. */
const fileName = (id) => createHash('sha256').update(id).digest('hex');
/** Les modèles demandent un décalage horaire, et refusent « Z ». */
const dateTime = (ms) => `${new Date(ms).toISOString().slice(0, 19)}+00:00`;

/** Écrit le fichier en entier ou pas du tout, et revient quand il est sur le disque. */
function store(file, body) {
  const flush = (path, flags) => {
    const opened = fs.openSync(path, flags);
    fs.fsyncSync(opened);
    fs.closeSync(opened);
  };
  const draft = join(BOX, `${randomUUID()}.tmp`);
  fs.writeFileSync(draft, body);
  flush(draft, 'r+');
  fs.renameSync(draft, file);
  if (process.platform !== 'win32') flush(dirname(file), 'r');
}

/** Donne au message un identifiant et des dates, et le met dans la boîte d'envoi. */
function send(message) {
  const id = `${CLIENT}_${randomUUID()}`, now = Date.now();
  for (const path of ['distributionID', 'message/messageId']) message.replace(path, id);
  for (const path of ['dateTimeSent', 'message/sentAt']) message.replace(path, dateTime(now));
  message.replace('dateTimeExpires', dateTime(now + DAY_MS));
  const body = message.body();
  // Le broker fermerait le canal à chaque essai.
  if (body.length > MAX_BYTES) return console.log(`non envoyé : plus de ${MAX_BYTES} octets`);
  if (!['Ack', 'Error'].includes(message.get('distributionKind'))) store(join(UNACKNOWLEDGED, fileName(id)), id);
  store(join(OUTBOX, `${now}-${String(sequence++).padStart(9, '0')}`), body);
}

function acknowledgement(message) {
  const sender = message.get('senderID');
  const status = message.get('distributionStatus') === 'Exercise' ? 'Exercise' : 'Actual';
  const content = {
    messageId: '',
    sender: { name: CLIENT, URI: `hubex:${CLIENT}` },
    sentAt: '',
    kind: 'Ack',
    status,
    recipient: [{ name: sender, URI: `hubex:${sender}` }],
    reference: { distributionID: message.get('distributionID'), ...(STEP ? { step: STEP } : {}) },
  };
  return new Message(JSON.stringify({
    distributionID: '',
    senderID: CLIENT,
    dateTimeSent: '',
    dateTimeExpires: '',
    distributionStatus: status,
    distributionKind: 'Ack',
    descriptor: { language: 'fr-FR', explicitAddress: { explicitAddressScheme: 'hubex', explicitAddressValue: sender } },
    content: [{ jsonContent: { embeddedJsonContent: { message: content } } }],
  }));
}

function processMessage(message, body) {
  const kind = message.get('distributionKind'), id = message.get('distributionID');
  let about = '', detail = '';
  if (kind === 'Ack') {
    about = message.get('message/reference/distributionID');
    const isRefused = ['true', '1'].includes(message.get('message/reference/refused'));
    const hasFailed = message.get('message/reference/step') === 'ERREUR';
    detail = `\n  ${isRefused || hasFailed ? 'refusé par le destinataire' : 'acquitté'} ${about}`;
  } else if (kind === 'Error') { // règle 5 : montrez la cause à vos utilisateurs
    about = message.get('message/error/referencedDistributionID');
    const code = message.get('message/error/errorCode/statusCode');
    detail = `\n  ${String(code) === '500' ? 'réception non prouvée' : 'non remis'} ${about}\n  ${code} ${message.get('message/error/errorCause')}`;
  }
  const file = join(RECEIVED, fileName(`${message.get('senderID')} ${id}`));
  if (fs.existsSync(file)) { // règle 3 : une seule fois, même après un redémarrage
    console.log(`doublon ${id}`);
  } else {
    store(file, body); // votre logiciel traite le message ici, dans la même transaction
    console.log(`reçu ${kind} ${id}${detail}`);
  }
  if (['Ack', 'Error'].includes(kind)) fs.rmSync(join(UNACKNOWLEDGED, fileName(about)), { force: true });
  else send(acknowledgement(message)); // règle 4 ; un doublon aussi, car une panne a pu empêcher la première réponse
}

/** Règle 2 : lit les trois files, et n'acquitte un message qu'une fois enregistré. */
async function readInboxes(channel, signal, end) {
  function delivered(delivery) {
    if (delivery === null) throw new Error('abonnement annulé par le broker');
    let message;
    try {
      message = new Message(delivery.content);
    } catch {
      console.log('message illisible, rendu à son expéditeur');
      return channel.reject(delivery, false);
    }
    processMessage(message, delivery.content);
    channel.ack(delivery);
  }
  await channel.prefetch(100);
  for (const queue of QUEUES) {
    await channel.consume(queue, (delivery) => {
      try {
        if (!signal.aborted) delivered(delivery);
      } catch (error) {
        end(error);
      }
    });
  }
  // Après une panne entre ses nœuds, le broker peut se taire sur un ancien canal.
  await sleep(RESUBSCRIBE_MS, null, { signal });
  end('réabonnement périodique');
}

/** Règle 1 : un message ne quitte la boîte d'envoi que confirmé. Sinon il repart tel quel. */
async function publishOutbox(channel, signal, end) {
  channel.on('return', () => end('le broker a rendu le message'));
  for (;;) {
    for (const name of fs.readdirSync(OUTBOX).sort()) {
      const body = fs.readFileSync(join(OUTBOX, name)), message = new Message(body);
      const key = KEYS.get(message.get('distributionKind')) ?? KEYS.get('message');
      const contentType = message.isXml ? 'application/xml' : 'application/json';
      channel.publish('hubsante', key, body, { contentType, persistent: true, mandatory: true });
      const timer = setTimeout(end, CONFIRM_MS, 'pas de confirmation');
      await channel.waitForConfirms().finally(() => clearTimeout(timer));
      signal.throwIfAborted();
      fs.rmSync(join(OUTBOX, name));
      console.log(`envoyé ${message.get('distributionID')}`);
    }
    await sleep(100, null, { signal });
  }
}

/** Donne un canal à `work`, et rend la raison pour laquelle la connexion a fini. */
async function connectAnd(work) {
  const [ca, cert, key] = ['autorite.pem', 'certificat.pem', 'cle.pem'].map((name) => fs.readFileSync(join(__dirname, name)));
  const server = { protocol: 'amqps', hostname: HOST, port: PORT, vhost: encodeURIComponent(VHOST), heartbeat: 30 };
  const credentials = amqp.credentials.external(); // l'utilisateur est le CN du certificat
  const connection = await amqp.connect(server, { ca, cert, key, credentials, noDelay: true, timeout: CONFIRM_MS });
  const ending = new AbortController();
  const reason = await new Promise((resolve) => {
    const end = (why) => {
      ending.abort();
      resolve(why ?? 'connexion fermée');
    };
    connection.on('error', end).on('close', end);
    connection.createConfirmChannel().then((channel) => work(channel.on('error', end), ending.signal, end)).catch(end);
  });
  connection.close().catch(() => {}); // elle peut être déjà fermée
  return reason;
}

/** Se reconnecte sans fin, après une pause qui grandit et qui a une part de hasard. */
async function keepConnected(name, work) {
  for (let pause = 1000; ; pause = Math.min(2 * pause, MAX_PAUSE_MS)) {
    const began = Date.now(), reason = await connectAnd(work).catch((error) => error);
    if (Date.now() - began > MAX_PAUSE_MS) pause = 1000;
    console.log(`reconnexion (${name}) : ${reason}`);
    await sleep(pause * (0.5 + Math.random() / 2));
  }
}

/** Règle 4 : montrez à vos utilisateurs ce qui n'a pas d'acquittement. */
function remind() {
  for (const name of fs.readdirSync(UNACKNOWLEDGED)) console.log(`sans acquittement ${fs.readFileSync(join(UNACKNOWLEDGED, name))}`);
}

for (const folder of [OUTBOX, RECEIVED, UNACKNOWLEDGED]) fs.mkdirSync(folder, { recursive: true });
remind();
for (const name of process.argv.length > 2 ? process.argv.slice(2) : [join(__dirname, SAMPLE)]) {
  try {
    send(new Message(fs.readFileSync(name)));
  } catch (error) {
    console.error(`${name} : ${error.message}`);
    process.exit(1);
  }
}
// Deux connexions : quand le broker freine celle qui publie, l'autre lit encore.
keepConnected('lecture', readInboxes);
keepConnected('envoi', publishOutbox);
setInterval(remind, REMIND_MS);
