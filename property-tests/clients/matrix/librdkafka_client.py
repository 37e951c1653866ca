# client: librdkafka | python-clients | artifacts/python-clients/bin/python -B FILE classic
# client: librdkafka-848 | python-clients | artifacts/python-clients/bin/python -B FILE consumer
# client: librdkafka-old | old-librdkafka | /usr/bin/python3 -B FILE classic
# roles: producer consumer pipeline
# backoff: 2 | It looks up leaders and coordinators once per second each.
import sys
import time
from contextlib import closing
from typing import Callable

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from roles import PASSWORD, Role, new_key, run


def connection(role: Role) -> dict[str, str]:
    settings = {"bootstrap.servers": role.brokers}
    if PASSWORD is not None:
        settings |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
        settings |= {"sasl.username": "matrix", "sasl.password": PASSWORD}
    return settings


def subscribe(role: Role, commits: bool) -> Consumer:
    settings = {
        **connection(role),
        "group.id": role.name,
        "auto.offset.reset": "earliest",
        "enable.auto.commit": commits,
    }
    if sys.argv[1] != "classic":
        settings["group.protocol"] = sys.argv[1]
    consumer = Consumer(settings)
    consumer.subscribe(role.topics)
    return consumer


def poll(role: Role, consumer: Consumer) -> tuple[list[bytes], list[TopicPartition]]:
    """Returns the keys for the copies of the next records, and the offsets after them."""
    keys = []
    offsets = {}
    for record in consumer.consume(1, 1) + consumer.consume(500, 0):
        if not record.error():
            keys.append(role.receive(record.topic(), record.partition(), record.offset(), record.key()))
            offsets[record.topic(), record.partition()] = record.offset() + 1
        elif record.error().fatal():
            raise KafkaException(record.error())
    return keys, [TopicPartition(*partition, offset) for partition, offset in offsets.items()]


def retry(call: Callable[[], None]) -> None:
    while True:
        try:
            return call()
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


def produce(role: Role) -> None:
    producer = Producer(connection(role))
    errors: list[KafkaError] = []
    while True:
        key = new_key()
        producer.produce(role.topics[0], key, key, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        if error := errors.pop():
            raise KafkaException(error)
        role.print(f"sent {key.decode()}")
        time.sleep(role.interval_seconds)


def consume(role: Role) -> None:
    with closing(subscribe(role, commits=True)) as consumer:
        while True:
            poll(role, consumer)


def copy(role: Role) -> None:
    producer = Producer({**connection(role), "transactional.id": role.name})
    retry(producer.init_transactions)
    with closing(subscribe(role, commits=False)) as consumer:
        while True:
            keys, offsets = poll(role, consumer)
            if keys:
                producer.begin_transaction()
                for key in keys:
                    producer.produce("out", b"", key)
                retry(lambda: producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata()))
                retry(producer.commit_transaction)
                role.print("committed")


run(sys.argv[2:], producer=produce, consumer=consume, pipeline=copy)
