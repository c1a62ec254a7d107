// A client of tests/cluster/test_conformance.py, with amqplib.
const amqp = require("amqplib");
const { readFileSync } = require("node:fs");
const { setTimeout: sleep } = require("node:timers/promises");

const { HOST, PORT, VHOST, AUTHORITY, CERTIFICATE, INBOX, KEY, BODY, FAILS_ON } = process.env;
const options = {
  ca: [readFileSync(AUTHORITY)],
  cert: readFileSync(CERTIFICATE),
  key: readFileSync(CERTIFICATE),
  credentials: amqp.credentials.external(),
};
let number = 0;
let hasFailed = false;

async function work(connection) {
  const channel = await connection.createConfirmChannel();
  await channel.prefetch(100);
  await channel.consume(INBOX, (message) => {
    if (message.properties.messageId === FAILS_ON && !hasFailed) {
      hasFailed = true;
      console.log("failed", FAILS_ON);
      channel.nack(message);
      return;
    }
    console.log("read", message.properties.messageId);
    channel.ack(message);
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
