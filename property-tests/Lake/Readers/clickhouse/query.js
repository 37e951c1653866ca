// Runs SQL in ClickHouse. Each line of the input is a query as a JSON string, and gets a line with its error or null.
const readline = require('node:readline');
const { Session } = require('chdb');

const session = new Session(process.argv[2]);

readline.createInterface({ input: process.stdin }).on('line', (line) => {
    try {
        session.query(JSON.parse(line));
        console.log('null');
    } catch (error) {
        console.log(JSON.stringify(error.message));
    }
});
