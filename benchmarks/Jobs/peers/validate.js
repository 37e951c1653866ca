// Parses and validates lines of JSON twice, and prints the CPU seconds of the second pass.
const Ajv = require('ajv');
const input = require('fs').readFileSync(0);

const isValid = new Ajv().compile(require('./order.json'));
function validate() {
    const before = process.cpuUsage();
    for (let start = 0, end; (end = input.indexOf(10, start)) >= 0; start = end + 1) {
        if (!isValid(JSON.parse(input.toString('utf8', start, end)))) throw Error('an order is invalid');
    }
    const spent = process.cpuUsage(before);
    return (spent.user + spent.system) / 1e6;
}
validate();
console.log(validate());
