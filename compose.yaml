# Starts a broker on 127.0.0.1:9092, backed by PostgreSQL or S3-compatible object storage:
#   docker compose --profile postgres up
#   docker compose --profile s3 up
# Other containers reach it as tansu-postgres:29092 or tansu-s3:29092.
# The console is at http://127.0.0.1:9100/ (the broker prints its access token at startup).
# Authentication is disabled, so ports are published on loopback only. Do not use these passwords in production.
services:
  postgres:
    profiles: [postgres]
    image: postgres:17
    environment:
      POSTGRES_USER: tansu
      POSTGRES_PASSWORD: tansu
    volumes: [postgres:/var/lib/postgresql/data]
    healthcheck:
      test: [CMD, pg_isready, -U, tansu, -h, 127.0.0.1]
      interval: 1s
      retries: 60

  tansu-postgres:
    profiles: [postgres]
    build: .
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9100:9100"]
    environment:
      LISTENER_URL: machine=tcp://[::]:9092,containers=tcp://[::]:29092
      ADVERTISED_LISTENER_URL: machine=tcp://127.0.0.1:9092,containers=tcp://tansu-postgres:29092
      WEB_CONSOLE_TOKEN: random
      STORAGE_ENGINE: postgres://tansu:tansu@postgres/tansu
    depends_on:
      postgres: { condition: service_healthy }

  # The official SeaweedFS image. Conditional writes are not atomic before 4.18.
  # Its master, filer and volume server have no authentication, so they listen only inside the container.
  s3:
    profiles: [s3]
    image: chrislusf/seaweedfs:4.18
    command: server -ip=127.0.0.1 -s3 -s3.ip.bind=0.0.0.0 -s3.port.iceberg=0 -master.volumeSizeLimitMB=64
    environment:
      AWS_ACCESS_KEY_ID: tansuaccess
      AWS_SECRET_ACCESS_KEY: tansusecret
    volumes: [seaweedfs:/data]
    healthcheck:
      test: [CMD, curl, -fsS, "http://127.0.0.1:8333/healthz"]
      interval: 1s
      retries: 60

  s3-bucket:
    profiles: [s3]
    image: chrislusf/seaweedfs:4.18
    entrypoint:
      - sh
      - -c
      - |
        bucket="--aws-sigv4 aws:amz:us-east-1:s3 --user tansuaccess:tansusecret http://s3:8333/tansu"
        curl -fs --head $$bucket || curl -fsS -X PUT $$bucket
    depends_on:
      s3: { condition: service_healthy }

  tansu-s3:
    profiles: [s3]
    build: .
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9100:9100"]
    environment:
      LISTENER_URL: machine=tcp://[::]:9092,containers=tcp://[::]:29092
      ADVERTISED_LISTENER_URL: machine=tcp://127.0.0.1:9092,containers=tcp://tansu-s3:29092
      WEB_CONSOLE_TOKEN: random
      STORAGE_ENGINE: s3://tansu
      AWS_ENDPOINT_URL: http://s3:8333
      AWS_ALLOW_HTTP: "true"
      AWS_ACCESS_KEY_ID: tansuaccess
      AWS_SECRET_ACCESS_KEY: tansusecret
    depends_on:
      s3-bucket: { condition: service_completed_successfully }

volumes:
  postgres:
  seaweedfs:
