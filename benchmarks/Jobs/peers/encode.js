// Encodes lines of JSON as Protobuf with the schema registry's framing, and ends each record with @@END@@.
const fs = require('fs');
const type = require('protobufjs').loadSync(`${__dirname}/order.proto`).lookupType('Order');

const [head, end] = [Buffer.from([0, 0, 0, 0, 1, 0]), Buffer.from('@@END@@')];
const parts = [];
const flush = () => fs.writeFileSync(1, Buffer.concat(parts.splice(0)));
for (const line of fs.readFileSync(0).toString().split('\n')) {
    if (line && parts.push(head, type.encode(JSON.parse(line)).finish(), end) > 900) flush();
}
flush();
