// Runs the roles of a Node.js client.
import { setTimeout as sleep } from 'node:timers/promises'

const password = process.env.MATRIX_PASSWORD

/** The credentials, if the cell needs a login. */
export const login = password === undefined ? undefined : { username: 'matrix', password }

/** A producer, consumer or pipeline, as an argument describes it. */
export class Role {
  /** @type {(() => Promise<unknown>)[]} Closes the role's clients after a failure. */
  cleanups = []

  /** @param {string} argument */
  constructor(argument) {
    const [kind, name, brokers, intervalMs, ...topics] = argument.split(' ')
    this.kind = kind
    this.name = name
    this.brokers = brokers.split(',')
    this.intervalMs = Number(intervalMs)
    this.topics = topics
  }

  /** @param {string} line */
  print(line) {
    console.log(`${this.name} ${line}`)
  }

  /**
   * Prints a record, and returns the key of its copy.
   * @param {{ topic: string, partition: number, offset: string | bigint, key: Buffer | null }} record
   */
  receive({ topic, partition, offset, key }) {
    const text = `${topic} ${partition} ${offset} ${key}`
    this.print(`received ${text}`)
    return Buffer.from(text)
  }

  /** @param {(key: Buffer) => Promise<unknown>} send */
  async keepSending(send) {
    for (;;) {
      const key = Buffer.from(`${process.hrtime.bigint()}`)
      await send(key)
      this.print(`sent ${key}`)
      await sleep(this.intervalMs)
    }
  }
}

/** @type {(error: unknown) => string} */
const describe = error => (error instanceof AggregateError ? `${error} ${describe(error.errors.at(-1))}` : `${error}`)

/**
 * Runs each role's loop, and restarts it after a failure.
 * @param {Record<string, (role: Role) => Promise<unknown>>} loops
 */
export function run(loops) {
  process.argv.slice(2).forEach(async argument => {
    for (;;) {
      const role = new Role(argument)
      role.print(`failed ${await loops[role.kind](role).then(() => 'without an error', describe)}`)
      await Promise.race([Promise.allSettled(role.cleanups.map(cleanup => cleanup())), sleep(3000)])
      await sleep(1000)
    }
  })
}
