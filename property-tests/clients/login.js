// Logs in with kafkajs by each mechanism, with the right password and with a wrong one; prints what came of it.
//   node login.js <broker> <user> <password> <topic> <token>
const { Kafka, logLevel } = require('kafkajs')

const [broker, username, password, topic, token] = process.argv.slice(2)

const attempt = async sasl => {
  const kafka = new Kafka({ brokers: [broker], sasl, connectionTimeout: 30000, logLevel: logLevel.NOTHING, retry: { retries: 0 } })
  const producer = kafka.producer()
  try {
    await producer.connect()
    await producer.send({ topic, messages: [{ value: sasl.mechanism }] })
    return 'in'
  } catch (error) {
    return error.message
  } finally {
    await producer.disconnect()
  }
}

const main = async () => {
  const told = {}
  for (const mechanism of ['plain', 'scram-sha-256', 'scram-sha-512']) {
    told[mechanism] = await attempt({ mechanism, username, password })
    told[`${mechanism} wrong`] = await attempt({ mechanism, username, password: 'wrong' })
  }
  told.oauthbearer = await attempt({ mechanism: 'oauthbearer', oauthBearerProvider: async () => ({ value: token }) })
  console.log(JSON.stringify(told))
}

main().catch(error => { console.error(error); process.exit(1) })
