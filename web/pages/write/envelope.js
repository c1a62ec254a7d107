// The fields that a message has both in its envelope and in its header (RC-DE), read from its text
// and written to it, in JSON and in XML.

import { isXml } from "../editor.js";
import { isObject } from "../form/values.js";
import { contentOf, rootsBeside } from "../model.js";

/** For each field: its path in the envelope, and its name in the header. */
const FIELDS = {
  to: ["descriptor/explicitAddress/explicitAddressValue", "recipient"],
  status: ["distributionStatus", "status"],
  kind: ["distributionKind", "kind"],
  id: ["distributionID", "messageId"],
  sent: ["dateTimeSent"],
  expires: ["dateTimeExpires"],
};
const XML_HEADER = "content/contentObject/contentXML/embeddedXMLContent/message";

const party = (id) => ({ name: id.split(".").at(-1), URI: `hubex:${id}` });

/** Returns the envelope's fields by the names of `FIELDS`. One that cannot be read is undefined. */
export function envelopeOf(written) {
  const message = parse(written);
  const entries = Object.entries(FIELDS).map(([name, [path]]) => [name, message?.read(path)]);
  return Object.fromEntries(entries);
}

/** Returns the text with other values in fields that `envelopeOf` has found. */
export function withFields(written, values) {
  const message = parse(written);
  for (const [name, value] of Object.entries(values)) {
    const [path, inHeader] = FIELDS[name];
    message.write(path, value);
    message.writeHeader(inHeader, value);
  }
  return message.text();
}

/** Returns the text with other dates, `{sent, expires}`. No other character changes. */
export function withDates(written, before, after) {
  const renew = (field, name, date) => {
    const which = name === "dateTimeExpires" ? "expires" : "sent";
    return date === before[which] ? field.replace(date, after[which]) : field;
  };
  return written.replace(/(dateTimeSent|sentAt|dateTimeExpires)(?:"\s*:\s*"|>)([^"<]+)/g, renew);
}

/** Returns the root element of the use case in an XML text, with or without an envelope; or "". */
export function rootInXml(written) {
  const root = xmlRoot(written);
  if (root?.localName !== "edxlDistribution") {
    return root?.localName ?? "";
  }
  const parts = [...(elementAt(root, XML_HEADER)?.children ?? [])];
  return rootsBeside(Object.fromEntries(parts.map((part) => [part.localName, part])))[0] ?? "";
}

/** Returns whether a text is well-formed XML without an envelope. */
export function isBareXml(written) {
  const root = isXml(written) && xmlRoot(written);
  return Boolean(root) && root.localName !== "edxlDistribution";
}

const parse = (written) => (isXml(written) ? xmlMessage(written) : jsonMessage(written));

function jsonMessage(written) {
  let message;
  try {
    message = JSON.parse(written);
  } catch {
    return null;
  }
  const find = (names) => names.reduce((value, name) => value?.[name], message);
  return {
    read(path) {
      const value = find(path.split("/"));
      return typeof value === "string" ? value : undefined;
    },
    write(path, value) {
      const names = path.split("/");
      find(names.slice(0, -1))[names.at(-1)] = value;
    },
    writeHeader(name, value) {
      const header = contentOf(message);
      if (isObject(header) && name in header) {
        header[name] = name === "recipient" ? [party(value)] : value;
      }
    },
    text: () => JSON.stringify(message, null, 2),
  };
}

function xmlRoot(written) {
  const parsed = new DOMParser().parseFromString(written.trimStart(), "text/xml");
  return parsed.querySelector("parsererror") ? null : parsed.documentElement;
}

const childrenNamed = (element, name) =>
  [...(element?.children ?? [])].filter((child) => child.localName === name);

const elementAt = (from, path) =>
  path.split("/").reduce((element, name) => childrenNamed(element, name)[0], from);

function xmlMessage(written) {
  const root = xmlRoot(written);
  if (!root) {
    return null;
  }
  const find = (path, from = root) => elementAt(from, path);
  return {
    read: (path) => find(path)?.textContent.trim(),
    write: (path, value) => find(path).replaceChildren(value),
    writeHeader(name, value) {
      const [first, ...others] = childrenNamed(find(XML_HEADER), name);
      if (first && name === "recipient") {
        Object.entries(party(value)).forEach(([key, one]) =>
          find(key, first)?.replaceChildren(one),
        );
        others.forEach((other) => other.remove());
      } else {
        first?.replaceChildren(value);
      }
    },
    text: () => new XMLSerializer().serializeToString(root.ownerDocument),
  };
}
