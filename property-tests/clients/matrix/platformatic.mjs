// client: platformatic | platformatic | artifacts/node/bin/node FILE
// roles: producer consumer pipeline
// backoff: 8 | It retries three times after retryDelay, and then waits for its other fetches (maxWaitTime).
//
// Consumer.#fetchNodeForRequest falls back to the departed node if its partitions have moved to two leaders.
// known: restart|scaling|killed | consumer failed .*PLT_KFK
// A message keeps the id of its coordinator for addOffset. A rejoin rewinds the stream, but keeps its buffered messages.
// known: restart|scaling|killed|waking|outage|switchover | pipeline (failed|hangs|pauses|duplicates|replays)
// known: rejoin | pipeline duplicates
// A message that arrives during a rejoin has a null member id. No broker can parse its TxnOffsetCommit, which is
// retried forever.
// known: rejoin | pipeline hangs
// The three retries last three seconds.
// known: waking|outage | (producer|consumer) failed .*PLT_KFK_MULTIPLE
// MessagesStream ends when its topic is deleted, and keeps fetching while its consumer rejoins.
// known: undelete | consumer (failed|hangs|replays)
import { Consumer, Producer } from '@platformatic/kafka'
import { login, run } from './roles.mjs'
/** @import { Role } from './roles.mjs' */
/** @import { ProducerOptions } from '@platformatic/kafka' */

const sasl = login && { sasl: { mechanism: /** @type {const} */ ('PLAIN'), ...login } }

/** @type {(role: Role, options: Partial<ProducerOptions<Buffer, Buffer, Buffer, Buffer>>) => Producer} */
function connect(role, options) {
  const producer = new Producer({ clientId: role.name, bootstrapBrokers: role.brokers, ...sasl, ...options })
  role.cleanups.push(() => producer.close())
  return producer
}

/**
 * @param {Role} role
 * @param {boolean} autocommit
 */
async function subscribe(role, autocommit) {
  // The instance id lets a restarted consumer join at once, instead of after its old session of a minute.
  const ids = { clientId: role.name, groupId: role.name, groupInstanceId: role.name }
  const consumer = new Consumer({ bootstrapBrokers: role.brokers, ...sasl, ...ids }).on('error', console.error)
  role.cleanups.push(async () => consumer.close(true))
  const { topics } = role
  const stream = await consumer.consume({ topics, autocommit, mode: 'committed', fallbackMode: 'earliest' })
  consumer.on('error', error => stream.destroy(error))
  return stream
}

run({
  async producer(role) {
    const producer = connect(role, {})
    await role.keepSending(key => producer.send({ messages: [{ topic: role.topics[0], key, value: key }] }))
  },

  async consumer(role) {
    for await (const message of await subscribe(role, true)) {
      role.receive(message)
    }
  },

  async pipeline(role) {
    // By default it claims to be producer 0, which Kafka too fences once the transactional id exists.
    const producer = connect(role, { transactionalId: role.name, idempotent: true, producerId: -1n, producerEpoch: -1 })
    // Fence an earlier instance before the consumer reads its offsets.
    await (await producer.beginTransaction()).cancel()
    const stream = await subscribe(role, false)
    for await (const message of stream) {
      const transaction = await producer.beginTransaction()
      await transaction.send({ messages: [{ topic: 'out', key: role.receive(message), value: message.value }] })
      await transaction.addConsumer(stream.consumer)
      await transaction.addOffset(message)
      await transaction.commit()
      role.print('committed')
    }
  },
})
