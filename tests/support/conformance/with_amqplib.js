// A client of tests/cluster/test_conformance.py, with amqplib.
const amqp = require("amqplib");
const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

const { HOST, PORT, VHOST, AUTHORITY, CERTIFICATE, INBOX, KEY, BODY } = process.env;
const options = {
  ca: [readFileSync(AUTHORITY)],
  cert: readFileSync(CERTIFICATE),
  key: readFileSync(CERTIFICATE),
  credentials: amqp.credentials.external(),
};
let number = 0;
let outagesLeft = 2;
let previousHandler = Promise.resolve(); // It outlives a connection.

class StorageDown extends Error {}

async function store(id) {
  await sleep(Math.random() * 5); // Handlers that ran side by side would end out of order.
  if (id.startsWith("bad-")) {
    console.log("failed", id);
    throw new Error("cannot be processed");
  }
  if (id === "outage" && outagesLeft-- > 0) {
    console.log("failed", id);
    throw new StorageDown();
  }
  console.log("read", id);
}

async function work(connection) {
  const channel = await connection.createConfirmChannel();
  await channel.prefetch(100);
  let isClosing = false;
  channel.on("close", () => (isClosing = true));
  async function handle(message) {
    // Prefetched messages must not overtake the one that could not be stored.
    if (isClosing) {
      return;
    }
    try {
      await store(message.properties.messageId);
    } catch (error) {
      if (error instanceof StorageDown) {
        isClosing = true;
        channel.close().catch(() => {}); // The next publish fails, and `main` connects again.
      } else {
        channel.reject(message, false);
      }
      return;
    }
    channel.ack(message);
  }
  await channel.consume(INBOX, (message) => {
    previousHandler = previousHandler
      .then(() => handle(message))
      .catch((error) => console.log("error", error.message));
  });
  for (;;) {
    const body = Buffer.from(BODY.replaceAll("NUMBER", number));
    channel.publish("hubsante", KEY, body, {
      contentType: "application/json",
      persistent: true,
      messageId: `${number}`,
    });
    await channel.waitForConfirms();
    console.log("confirmed", number++);
    await sleep(200);
  }
}

async function main() {
  for (;;) {
    let connection;
    try {
      connection = await amqp.connect(`amqps://${HOST}:${PORT}/${VHOST}`, options);
      connection.on("error", (error) => console.log("error", error.message));
      await work(connection);
    } catch (error) {
      console.log("error", error.message);
      await connection?.close().catch(() => {});
      await sleep(1000);
    }
  }
}

main();
