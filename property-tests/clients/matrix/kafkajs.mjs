// client: kafkajs | kafkajs | node FILE
// roles: producer consumer pipeline
// backoff: 10 | A consumer waits for its other fetches (maxWaitTimeInMs), for a new leader and for a new coordinator.
import { Kafka } from 'kafkajs'
import { run } from './roles.mjs'
/** @import { Role } from './roles.mjs' */
/** @import { ConsumerRunConfig, Producer, ProducerConfig } from 'kafkajs' */

/** @type {(role: Role, config: ProducerConfig) => Promise<Producer>} */
async function connect(role, config) {
  const producer = new Kafka({ brokers: role.brokers }).producer(config)
  role.cleanups.push(() => producer.disconnect())
  await producer.connect()
  return producer
}

/** @type {(role: Role, config: (fail: (error: unknown) => void) => ConsumerRunConfig) => Promise<never>} */
async function subscribe(role, config) {
  const consumer = new Kafka({ brokers: role.brokers }).consumer({ groupId: role.name })
  role.cleanups.push(() => consumer.disconnect())
  await consumer.connect()
  await consumer.subscribe({ topics: role.topics, fromBeginning: true })
  return new Promise((_, fail) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error))
    consumer.run(config(fail)).catch(fail)
  })
}

run({
  async producer(role) {
    const producer = await connect(role, {})
    await role.keepSending(key => producer.send({ topic: role.topics[0], messages: [{ key, value: key }] }))
  },

  consumer: role =>
    subscribe(role, () => ({
      async eachMessage({ topic, partition, message }) {
        role.receive({ topic, partition, ...message })
      },
    })),

  async pipeline(role) {
    const producer = await connect(role, { transactionalId: role.name, idempotent: true, maxInFlightRequests: 1 })
    let hasFailed = false
    await subscribe(role, fail => ({
      autoCommit: false,
      async eachBatch({ batch: { topic, partition, messages } }) {
        if (hasFailed) return
        try {
          const transaction = await producer.transaction()
          const copies = messages.map(message => ({ key: role.receive({ topic, partition, ...message }), value: '' }))
          await transaction.send({ topic: 'out', messages: copies })
          const partitions = [{ partition, offset: `${Number(messages.at(-1)?.offset) + 1}` }]
          await transaction.sendOffsets({ consumerGroupId: role.name, topics: [{ topic, partitions }] })
          await transaction.commit()
          role.print('committed')
        } catch (error) {
          hasFailed = true
          fail(error)
        }
      },
    }))
  },
})
