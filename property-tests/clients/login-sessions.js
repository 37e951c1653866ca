// Logs in with kafkajs by each mechanism, with and without TLS, and produces for longer than a session lasts. Then
// consumes the records, and prints how many of them came back.
//   node login-sessions.js <seconds> <broker> <broker with TLS> <authority> <user> <password> <token>
const fs = require('fs')
const { Kafka, logLevel } = require('kafkajs')

const [seconds, plain, encrypted, authority, username, password, token] = process.argv.slice(2)

const attempt = async (topic, settings) => {
  const kafka = new Kafka({ ...settings, connectionTimeout: 30000, logLevel: logLevel.NOTHING, retry: { retries: 2 }, reauthenticationThreshold: 500 })
  const producer = kafka.producer()
  const consumer = kafka.consumer({ groupId: topic, maxWaitTimeInMs: 200 })
  try {
    await producer.connect()
    let sent = 0
    // Count the pauses instead of reading the clock, so that a delay leaves enough time for a renewal.
    for (; sent < seconds * 10; sent++) {
      await producer.send({ topic, messages: [{ value: 'x' }] })
      await new Promise(resolve => setTimeout(resolve, 100))
    }
    await consumer.connect()
    await consumer.subscribe({ topic, fromBeginning: true })
    const read = new Set()
    await new Promise((resolve, reject) => {
      // A request that is delayed beyond its session loses the connection, and the consumer restarts by itself.
      consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || reject(payload.error))
      consumer.run({ eachMessage: async ({ message }) => { if (read.add(message.offset).size === sent) resolve() } }).catch(reject)
      setTimeout(resolve, 20000).unref()
    })
    return read.size === sent ? 'all' : `${read.size} of ${sent}`
  } catch (error) {
    return error.message
  } finally {
    await Promise.all([producer.disconnect(), consumer.disconnect()])
  }
}

const main = async () => {
  const told = {}
  const logins = [
    { mechanism: 'plain', username, password },
    { mechanism: 'scram-sha-256', username, password },
    { mechanism: 'scram-sha-512', username, password },
    { mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: token }) }
  ]
  const ssl = { ca: fs.readFileSync(authority) }
  await Promise.all(logins.flatMap(sasl => [
    attempt(`js-${sasl.mechanism}`, { brokers: [plain], sasl }).then(outcome => { told[sasl.mechanism] = outcome }),
    attempt(`js-${sasl.mechanism}-tls`, { brokers: [encrypted], sasl, ssl }).then(outcome => { told[`${sasl.mechanism} tls`] = outcome })
  ]))
  console.log(JSON.stringify(told))
}

main().then(() => process.exit(0), error => { console.error(error); process.exit(1) })
