// client: kafkajs | kafkajs | node FILE
// roles: producer consumer pipeline
// backoff: 10 | A consumer waits for its other fetches (maxWaitTimeInMs), for a new leader and for a new coordinator.
//
// The eosManager does not retry most requests, and BrokerPool.withBroker asks departed brokers for coordinators.
// known: restart|scaling|killed|waking|outage|switchover | pipeline failed KafkaJS.*([Cc]oordinator|[Cc]onnection)
import { setTimeout as sleep } from 'node:timers/promises'
import { Kafka } from 'kafkajs'
import { login, run } from './roles.mjs'
/** @import { Role } from './roles.mjs' */
/** @import { Batch, ConsumerRunConfig, Producer, ProducerConfig } from 'kafkajs' */

/** @type {(role: Role) => Kafka} */
const clientOf = role => new Kafka({ brokers: role.brokers, sasl: login && { mechanism: 'plain', ...login } })

/** @type {(role: Role, config: ProducerConfig) => Promise<Producer>} */
async function connect(role, config) {
  const producer = clientOf(role).producer(config)
  role.cleanups.push(() => producer.disconnect())
  await producer.connect()
  return producer
}

/** @type {(role: Role, config: ConsumerRunConfig) => Promise<never>} */
async function subscribe(role, config) {
  const consumer = clientOf(role).consumer({ groupId: role.name })
  await consumer.connect()
  await consumer.subscribe({ topics: role.topics, fromBeginning: true })
  return new Promise((_, fail) => {
    consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error))
    consumer.run(config).catch(fail)
  })
}

/** @type {(role: Role, producer: Producer, batch: Batch, from: number) => Promise<void>} */
async function transact(role, producer, { topic, partition, messages }, from) {
  const left = messages.filter(message => Number(message.offset) >= from)
  if (left.length > 0) {
    const transaction = await producer.transaction()
    const copies = left.map(message => ({ key: role.receive({ topic, partition, ...message }), value: '' }))
    await transaction.send({ topic: 'out', messages: copies })
    const partitions = [{ partition, offset: `${Number(left.at(-1)?.offset) + 1}` }]
    await transaction.sendOffsets({ consumerGroupId: role.name, topics: [{ topic, partitions }] })
    await transaction.commit()
  }
}

/** @type {(role: Role, batch: Batch) => Promise<number>} */
async function committedOffset(role, { topic, partition }) {
  const admin = clientOf(role).admin()
  role.cleanups.push(() => admin.disconnect())
  await admin.connect()
  const [{ partitions }] = await admin.fetchOffsets({ groupId: role.name, topics: [topic] })
  return Number(partitions.find(one => one.partition === partition)?.offset)
}

run({
  async producer(role) {
    const producer = await connect(role, {})
    await role.keepSending(async key => {
      // A send to several partitions must be stored whole, although KafkaJS retries it by broker.
      const others = [...'abcde'].map(suffix => `${key}${suffix}`)
      await producer.send({ topic: role.topics[0], messages: [key, ...others].map(key => ({ key, value: key })) })
      others.forEach(other => role.print(`sent ${other}`))
    })
  },

  consumer: role =>
    subscribe(role, {
      async eachMessage({ topic, partition, message }) {
        role.receive({ topic, partition, ...message })
      },
    }),

  // Only the producer is replaced after a failure, since stopping a consumer can block the event loop for good.
  async pipeline(role) {
    const config = { transactionalId: role.name, idempotent: true, maxInFlightRequests: 1 }
    let producer = await connect(role, config)
    await subscribe(role, {
      autoCommit: false,
      async eachBatch({ batch }) {
        for (let hasFailed = false; ; hasFailed = true) {
          try {
            if (hasFailed) {
              producer = await connect(role, config)
              // Completes or aborts the failed transaction.
              await (await producer.transaction()).abort()
            }
            await transact(role, producer, batch, hasFailed ? await committedOffset(role, batch) : 0)
            return role.print('committed')
          } catch (error) {
            role.print(`failed ${error}`)
            await sleep(1000)
          }
        }
      },
    })
  },
})
