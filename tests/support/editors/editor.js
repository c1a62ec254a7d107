// A vendor's software in Node, by amqplib with its defaults: takes or publishes one message.
//   node editor.js URL CERTIFICATE AUTHORITY take QUEUE
//   node editor.js URL CERTIFICATE AUTHORITY publish KEY JSON_PROPERTIES <BODY
const amqp = require("amqplib");
const { readFileSync } = require("fs");

const [, , url, certificate, authority, what, name, given] = process.argv;
const tls = {
  cert: readFileSync(certificate),
  key: readFileSync(certificate),
  ca: [readFileSync(authority)],
};

async function take(connection) {
  const channel = await connection.createChannel();
  const message = await new Promise((resolve) => channel.consume(name, resolve));
  const { headers, timestamp } = message.properties;
  channel.ack(message);
  await channel.close();
  const { redelivered } = message.fields;
  console.log(
    JSON.stringify({
      body: message.content.toString(),
      headers: Object.keys(headers),
      timestamp,
      redelivered,
    }),
  );
}

async function publish(connection) {
  const channel = await connection.createConfirmChannel();
  const { content_type: contentType, ...more } = JSON.parse(given);
  channel.publish("hubsante", name, readFileSync(0), {
    persistent: true,
    mandatory: true,
    contentType,
    ...more,
  });
  await channel.waitForConfirms();
}

(async () => {
  const connection = await amqp.connect(url, { ...tls, credentials: amqp.credentials.external() });
  connection.on("error", (error) => {
    console.error(`connection lost: ${error.message}`);
    process.exit(1);
  });
  console.log("connected");
  await (what === "take" ? take : publish)(connection);
  await connection.close();
})().catch((error) => {
  console.error(error.message);
  process.exit(1);
});
