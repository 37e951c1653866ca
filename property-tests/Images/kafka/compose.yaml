# A service in the manner of each of Kafka's images, with only the image changed.
services:
  apache:
    image: &image tansu-for-apache-kafka:8.0.0
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["apache:/var/lib/kafka/data"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@apache:9093
      KAFKA_LISTENERS: INSIDE://:9092,OUTSIDE://:19092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INSIDE://apache:9092,OUTSIDE://127.0.0.1:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
    healthcheck:
      test: /opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 && nc -z localhost 19092

  zookeeper:
    image: *image
    environment:
      ZOOKEEPER_CLIENT_PORT: 2181
    healthcheck:
      test: echo ruok | nc localhost 2181 | grep imok

  controller:
    image: *image
    environment:
      KAFKA_PROCESS_ROLES: controller

  confluent:
    image: *image
    user: "4711"
    ports: ["127.0.0.1:29092:29092"]
    volumes: ["./confluent:/var/lib/kafka/data"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://confluent:9092,HOST://_{HOSTNAME_COMMAND}:29092
      HOSTNAME_COMMAND: echo 127.0.0.1
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_CREATE_TOPICS: orders:3:1

  bitnami:
    image: *image
    ports: ["127.0.0.1:39092:9094"]
    volumes: ["bitnami:/bitnami"]
    entrypoint: /opt/bitnami/scripts/kafka/entrypoint.sh
    command: /opt/bitnami/scripts/kafka/run.sh
    environment:
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://bitnami:9092,EXTERNAL://127.0.0.1:39092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT

  topics:
    image: *image
    profiles: [init]
    entrypoint: [/bin/sh, -ec]
    command:
      - |
        cub kafka-ready -b confluent:9092 1 30
        nc -z zookeeper 2181
        for try in $$(seq 50); do echo ruok | nc zookeeper 2181 | grep -q imok; done
        for host in apache bitnami; do
          kafka-topics --bootstrap-server $$host:9092 --create --if-not-exists --topic orders --partitions 3
        done

volumes:
  apache:
  bitnami:
