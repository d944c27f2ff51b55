# Three brokers for development, which form a cluster by themselves:
#
#   docker compose -f compose.cluster.yaml up --detach --wait
#
# They have no TLS and no logins, so their ports are published on loopback only. docs/container.md has more.
name: rapidmq-cluster

x-broker: &broker
  image: rapidmq
  # `docker load` brings the image.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  command: [serve, --insecure]
  restart: unless-stopped
  stop_grace_period: 30s

x-environment: &environment
  # A broker without data joins these. broker1 founds the cluster, but only if both others are empty too.
  RAPIDMQ_SEEDS: broker1:9494,broker2:9494,broker3:9494
  RAPIDMQ_HTTP__HOSTS: broker1,broker2,broker3
  # Docker's DNS finds the brokers.
  RAPIDMQ_PEER_MDNS: "false"
  RAPIDMQ_LISTENER__INTERNAL__ADDRESS: 0.0.0.0:19092
  # For client commands under `docker compose exec`.
  RAPIDMQ_BOOTSTRAP: 127.0.0.1:19092
  RAPIDMQ_HTTP: 127.0.0.1:9494

# Clients on the host use localhost:9092 to 9094. Clients in other containers use broker1:19092 and so on.
services:
  broker1:
    <<: *broker
    environment:
      <<: *environment
      RAPIDMQ_PEER_ADVERTISE: broker1
      RAPIDMQ_KAFKA_ADVERTISE: localhost:9092
      RAPIDMQ_LISTENER__INTERNAL__ADVERTISE: broker1:19092
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9494:9494"]
    volumes: ["data1:/var/lib/rapidmq"]

  broker2:
    <<: *broker
    environment:
      <<: *environment
      RAPIDMQ_PEER_ADVERTISE: broker2
      RAPIDMQ_KAFKA_ADVERTISE: localhost:9093
      RAPIDMQ_LISTENER__INTERNAL__ADVERTISE: broker2:19092
    ports: ["127.0.0.1:9093:9092", "127.0.0.1:9495:9494"]
    volumes: ["data2:/var/lib/rapidmq"]

  broker3:
    <<: *broker
    environment:
      <<: *environment
      RAPIDMQ_PEER_ADVERTISE: broker3
      RAPIDMQ_KAFKA_ADVERTISE: localhost:9094
      RAPIDMQ_LISTENER__INTERNAL__ADVERTISE: broker3:19092
    ports: ["127.0.0.1:9094:9092", "127.0.0.1:9496:9494"]
    volumes: ["data3:/var/lib/rapidmq"]

volumes:
  data1:
  data2:
  data3:
