# client: kafka-python | python-clients | artifacts/python-clients/bin/python -B FILE
# roles: producer consumer pipeline
# backoff: 1 | reconnect_backoff_ms doubles with each failure.
#
# Sender._maybe_send_transactional_request drops its request if the coordinator's connection has closed. A misspelled
# name in TxnOffsetCommitHandler does the same after any error code.
# known: restart|scaling|killed|waking|outage|switchover|rejoin | pipeline failed (.*TimeoutError|NoBrokersAvailable)
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.consumer.fetcher import ConsumerRecord
from roles import Role, login_arguments, new_key, run

TIMEOUT_SECONDS = 15

# Creating a client fails after two seconds by default, which is too short while all clients start at once.
for client in (KafkaConsumer, KafkaProducer):
    client.DEFAULT_CONFIG["api_version_auto_timeout_ms"] = 30000


def subscribe(role: Role, commits: bool) -> KafkaConsumer:
    return KafkaConsumer(
        *role.topics,
        bootstrap_servers=role.brokers,
        group_id=role.name,
        auto_offset_reset="earliest",
        enable_auto_commit=commits,
        **login_arguments(),
    )


def produce(role: Role) -> None:
    with closing(KafkaProducer(bootstrap_servers=role.brokers, **login_arguments())) as producer:
        while True:
            key = new_key()
            producer.send(role.topics[0], key, key).get()
            role.print(f"sent {key.decode()}")
            time.sleep(role.interval_seconds)


def consume(role: Role) -> None:
    with closing(subscribe(role, commits=True)) as consumer:
        for record in consumer:
            role.receive(record.topic, record.partition, record.offset, record.key)


def transact(role: Role, producer: KafkaProducer, batches: dict[TopicPartition, list[ConsumerRecord]]) -> None:
    producer.begin_transaction()
    for record in (record for batch in batches.values() for record in batch):
        producer.send("out", b"", role.receive(record.topic, record.partition, record.offset, record.key))
    offsets = {partition: OffsetAndMetadata(batch[-1].offset + 1, "", -1) for partition, batch in batches.items()}
    producer.send_offsets_to_transaction(offsets, role.name)
    producer.commit_transaction()


def copy(role: Role) -> None:
    producer = KafkaProducer(bootstrap_servers=role.brokers, transactional_id=role.name, **login_arguments())
    # Transactional calls have no timeout of their own.
    thread = ThreadPoolExecutor(1)
    try:
        thread.submit(producer.init_transactions).result(TIMEOUT_SECONDS)
        with closing(subscribe(role, commits=False)) as consumer:
            while True:
                if batches := consumer.poll(1000):
                    thread.submit(transact, role, producer, batches).result(TIMEOUT_SECONDS)
                    role.print("committed")
    finally:
        producer.close(0)


run(sys.argv[1:], producer=produce, consumer=consume, pipeline=copy)
