// Produces with Confluent's client of the REST Proxy, and prints each partition and offset, and then an error's code.
//   node rest-proxy.js URL TOPIC
const { promisify } = require("node:util");
const KafkaRest = require("kafka-rest");

async function main([url, name]) {
  const topic = new KafkaRest({ url }).topic(name);
  const produce = (target, ...records) => promisify(target.produce.bind(target))(...records);
  const first = await produce(topic.partition(2), "a", "b");
  const second = await produce(topic, { key: "k", value: "c", partition: 4 });
  const code = await produce(topic.partition(99), "d").catch((error) => error.data.error_code);
  console.log(...[...first.offsets, ...second.offsets].map(({ partition, offset }) => `${partition}:${offset}`), code);
}

main(process.argv.slice(2));
