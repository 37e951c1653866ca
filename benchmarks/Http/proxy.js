// A plain REST proxy on KafkaJS, as the peer of the benchmark `http`.
//   node proxy.js PORT BOOTSTRAP
const http = require("node:http");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const [port, bootstrap] = process.argv.slice(2);
const kafka = new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING });
const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });

async function produce(topic, body) {
  const messages = JSON.parse(body).records.map(({ value }) => ({ value: JSON.stringify(value), partition: 0 }));
  const [{ partition, baseOffset }] = await producer.send({ topic, messages });
  return { offsets: messages.map((_, index) => ({ partition, offset: Number(baseOffset) + index })) };
}

const server = http.createServer((request, response) => {
  const chunks = [];
  request.on("data", (chunk) => chunks.push(chunk));
  request.on("end", async () => {
    response.end(JSON.stringify(await produce(request.url.split("/")[2], Buffer.concat(chunks))));
  });
});

producer.connect().then(() => server.listen(Number(port), "127.0.0.1"));
