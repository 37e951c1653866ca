# client: aiokafka | aiokafka | artifacts/aiokafka/bin/python -B FILE
# roles: producer consumer pipeline
# backoff: 0.1 | retry_backoff_ms
#
# ClusterMetadata.add_coordinator raises KeyError when both coordinators leave the same node.
# known: restart|scaling|killed | pipeline failed KafkaError.'Unexpected error during batch delivery
# TxnOffsetCommitHandler raises UNKNOWN_MEMBER_ID in the sender, which ends the producer.
# known: rejoin | pipeline failed KafkaError.'Unexpected error during batch delivery
# The transactional handlers look for a coordinator only after an error code, so they wait for a closed port to reopen.
# known: (restart|scaling).*(separate|mixed) | pipeline pauses
# known: scaling.*(separate|mixed) | (slow|idle)-pipeline hangs
import asyncio
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from roles import Role, login_arguments, new_key, run


def subscribe(role: Role, commits: bool) -> AIOKafkaConsumer:
    return AIOKafkaConsumer(
        *role.topics,
        bootstrap_servers=role.brokers,
        group_id=role.name,
        auto_offset_reset="earliest",
        enable_auto_commit=commits,
        **login_arguments(),
    )


async def produce(role: Role) -> None:
    async with AIOKafkaProducer(bootstrap_servers=role.brokers, **login_arguments()) as producer:
        while True:
            key = new_key()
            await producer.send_and_wait(role.topics[0], key, key)
            role.print(f"sent {key.decode()}")
            await asyncio.sleep(role.interval_seconds)


async def consume(role: Role) -> None:
    async with subscribe(role, commits=True) as consumer:
        async for record in consumer:
            role.receive(record.topic, record.partition, record.offset, record.key)


async def copy(role: Role) -> None:
    producer = AIOKafkaProducer(bootstrap_servers=role.brokers, transactional_id=role.name, **login_arguments())
    async with producer, subscribe(role, commits=False) as consumer:
        while True:
            if batches := await consumer.getmany(timeout_ms=1000):
                async with producer.transaction():
                    for record in (record for batch in batches.values() for record in batch):
                        key = role.receive(record.topic, record.partition, record.offset, record.key)
                        await producer.send("out", b"", key)
                    offsets = {partition: batch[-1].offset + 1 for partition, batch in batches.items()}
                    await producer.send_offsets_to_transaction(offsets, role.name)
                role.print("committed")


run(
    sys.argv[1:],
    producer=lambda role: asyncio.run(produce(role)),
    consumer=lambda role: asyncio.run(consume(role)),
    pipeline=lambda role: asyncio.run(copy(role)),
)
