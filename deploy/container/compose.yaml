# A broker for development, and two clients that show that it works:
#
#   docker compose run --rm consumer
#
# It has no TLS and no logins, so its ports are published on loopback only. docs/container.md shows a secure broker.
name: rapidmq

x-rapidmq: &rapidmq
  image: rapidmq
  # `docker load` brings the image.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  broker:
    <<: *rapidmq
    command: [serve, --insecure]
    environment:
      # Clients on the host use localhost:9092.
      RAPIDMQ_KAFKA_ADVERTISE: localhost:9092
      # Clients in other containers use broker:19092.
      RAPIDMQ_LISTENER__INTERNAL__ADDRESS: 0.0.0.0:19092
      RAPIDMQ_LISTENER__INTERNAL__ADVERTISE: broker:19092
      RAPIDMQ_HTTP__HOSTS: broker
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9494:9494"]
    volumes: ["data:/var/lib/rapidmq"]
    restart: unless-stopped
    stop_grace_period: 30s

  producer:
    <<: *rapidmq
    command: [produce, hello, it works, -b, "broker:19092"]
    healthcheck: { disable: true }
    depends_on:
      broker: { condition: service_healthy }

  consumer:
    <<: *rapidmq
    command: [consume, hello, -o, start, -n, "1", -b, "broker:19092"]
    healthcheck: { disable: true }
    depends_on:
      producer: { condition: service_completed_successfully }

volumes:
  data:
