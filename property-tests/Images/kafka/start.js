// Starts an image with Testcontainers, and prints the result of a write through each kind of listener.
//   node start.js IMAGE KEYSTORE
const { readFileSync } = require("node:fs");
const { KafkaContainer } = require("@testcontainers/kafka");
const { Kafka, logLevel } = require("kafkajs");

const [image, keystore] = process.argv.slice(2);

async function write(container, port, settings) {
  const brokers = [`${container.getHost()}:${container.getMappedPort(port)}`];
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, ...settings }).producer();
  try {
    await producer.connect();
    const [written] = await producer.send({ topic: "t", messages: [{ value: "hello" }] });
    return `offset ${written.baseOffset}`;
  } catch (failure) {
    return failure.name;
  } finally {
    await producer.disconnect();
  }
}

async function main() {
  const plain = await new KafkaContainer(image).start();
  console.log("plain:", await write(plain, 9093, {}));
  await plain.stop();

  const secure = await new KafkaContainer(image)
    .withSaslSslListener({
      port: 9096,
      sasl: { mechanism: "SCRAM-SHA-512", user: { name: "anna", password: "right" } },
      keystore: { content: readFileSync(keystore), passphrase: "secret" },
    })
    .start();
  for (const password of ["right", "wrong"]) {
    const sasl = { mechanism: "scram-sha-512", username: "anna", password };
    console.log(`${password}:`, await write(secure, 9096, { ssl: { rejectUnauthorized: false }, sasl }));
  }
  await secure.stop();
}

main();
