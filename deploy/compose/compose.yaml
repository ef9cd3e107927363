# Three members and the dashboard on one machine, for development and evaluation:
#
#     docker compose -f deploy/compose/compose.yaml up --detach --wait
#
# There is no TLS and there are no users, so every port is published on loopback only.
# See docs/operate/docker.md.
name: portal

x-container: &container
  image: portal:0.6.0
  # No registry has this image, and one with the same name would not be Portal.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  restart: unless-stopped
  mem_limit: 512m

x-member-settings: &member-settings
  ETCD_DATA_DIR: /var/lib/portal/data
  ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
  ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
  ETCD_INITIAL_CLUSTER: member1=http://member1:2380,member2=http://member2:2380,member3=http://member3:2380
  ETCD_INITIAL_CLUSTER_TOKEN: portal-compose
  ETCD_AUTO_COMPACTION_RETENTION: 1h

services:
  member1:
    <<: *container
    # One service builds the image for all of them.
    build:
      context: ../..
      dockerfile: deploy/image/Dockerfile
    command: [portal, server]
    environment:
      <<: *member-settings
      ETCD_NAME: member1
      ETCD_ADVERTISE_CLIENT_URLS: http://member1:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://member1:2380
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["member1:/var/lib/portal"]

  member2:
    <<: *container
    command: [portal, server]
    environment:
      <<: *member-settings
      ETCD_NAME: member2
      ETCD_ADVERTISE_CLIENT_URLS: http://member2:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://member2:2380
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["member2:/var/lib/portal"]

  member3:
    <<: *container
    command: [portal, server]
    environment:
      <<: *member-settings
      ETCD_NAME: member3
      ETCD_ADVERTISE_CLIENT_URLS: http://member3:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://member3:2380
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["member3:/var/lib/portal"]

  dashboard:
    <<: *container
    command: [portal, transfer, --listen, "0.0.0.0:2377"]
    environment:
      PORTAL_ENDPOINTS: member1:2379,member2:2379,member3:2379
    ports: ["127.0.0.1:2377:2377"]
    depends_on:
      member1: { condition: service_healthy }
      member2: { condition: service_healthy }
      member3: { condition: service_healthy }

volumes:
  member1:
  member2:
  member3:
