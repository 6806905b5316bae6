import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { serviceKey } from "../../../src/lib/index.ts";
import { isDatabase } from "../../../src/model/spec/database.ts";
import { findDatabaseRevision } from "../../../src/model/state/releases/database-revision.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";

const compile = (keys: string) =>
  parseValid(`name: shop\nservices:\n  db: {${keys}}\nvolumes: {data: {}}`);
const matches = (keys: string) =>
  compile(keys).services.some(({ template }) => isDatabase(template));
const words = (text: string) => text.trim().split(/\s+/);

const serverImages = words(`
  postgres:16 postgres:17-alpine docker.io/library/postgres localhost:5000/postgres:16
  bitnami/postgresql bitnamilegacy/postgresql-repmgr supabase/postgres postgis/postgis
  pgautoupgrade/pgautoupgrade:18-alpine localhost/patroni:3 ghcr.io/zalando/spilo-17
  pgvector/pgvector:pg16 tensorchord/pgvecto-rs ghcr.io/immich-app/postgres timescale/timescaledb-ha
  mysql:8.4 mysql/mysql-server mariadb bitnami/mariadb-galera lscr.io/linuxserver/mariadb
  percona/percona-server percona/percona-xtradb-cluster percona/percona-server-mongodb
  mongo:7 bitnami/mongodb bitnami/mongodb-sharded mongodb/mongodb-community-server
  redis:7 valkey/valkey redis/redis-stack-server bitnami/redis-cluster eqalpha/keydb
  docker.elastic.co/elasticsearch/elasticsearch opensearchproject/opensearch
  clickhouse/clickhouse-server cassandra scylladb/scylla couchdb influxdb neo4j
  cockroachdb/cockroach quay.io/coreos/etcd mcr.microsoft.com/mssql/server:2022-latest
`);
const otherImages = words(`
  mongo-express dpage/pgadmin4 adminer phpmyadmin rediscommander/redis-commander redis/redisinsight
  prometheuscommunity/postgres-exporter prom/mysqld-exporter oliver006/redis_exporter
  percona/mongodb_exporter edoburu/pgbouncer bitnami/pgpool mysql/mysql-router bitnami/redis-sentinel
  postgrest/postgrest supabase/postgres-meta prodrigestivill/postgres-backup-local
  databack/mysql-backup docker.elastic.co/kibana/kibana opensearchproject/opensearch-dashboards
  zabbix/zabbix-web-nginx-mysql ghcr.io/umami-software/umami:postgresql-latest memcached wordpress
`);

t.test("isDatabase knows servers by their images, also without a declared volume", async (t) => {
  t.strictSame(
    serverImages.filter((image) => !matches(`image: "${image}"`)),
    [],
  );
  t.strictSame(
    otherImages.filter((image) => matches(`image: "${image}", volumes: ["data:/app"]`)),
    [],
  );
});

const cases: readonly (readonly [boolean, string])[] = [
  [true, 'image: own, volumes: ["data:/var/lib/postgresql/data"]'],
  [true, 'image: own, volumes: ["/srv/mysql:/var/lib/mysql"]'],
  [true, 'image: own, volumes: ["data:/store"], command: [/usr/bin/mongod, --dbpath, /store]'],
  [false, 'image: own, volumes: ["data:/store"], expose: [5432]'],
  [false, 'image: own, volumes: ["data:/files"], ports: ["9200:9200"]'],
  [true, "image: postgres, command: [-c, max_connections=200]"],
  [true, "image: mongo, command: [sh, -c, 'mongod --replSet a & mongosh --eval x; wait']"],
  [true, "image: mysql, command: [sh, -c, 'docker-entrypoint.sh mysqld & mysql -e x; wait']"],
  [true, 'image: redis, command: [redis-server, --save, "", --appendonly, "yes"]'],
  [false, 'image: redis, command: [redis-server, --save, ""]'],
  [false, "image: redis, command: [redis-sentinel, /etc/sentinel.conf]"],
  [false, "image: postgres, tmpfs: [/var/lib/postgresql/data]"],
  [false, "image: postgres, command: [psql, -U, postgres, -f, /seed.sql]"],
  [
    false,
    "image: postgres, command: [sh, -c, 'while true; do pg_dump -U postgres; sleep 9; done']",
  ],
  [false, 'image: own, volumes: ["data:/dumps"], command: [mysql, -h, db]'],
  [false, 'image: own, volumes: ["data:/var/lib/postgresql/data:ro"]'],
  [false, `image: ${"a_".repeat(60)}redis${"1".repeat(60)}-x`],
];

t.test("isDatabase tells a server from its clients by mounts and program", async (t) => {
  for (const [expected, keys] of cases) t.equal(matches(keys), expected, keys);
});

const written = "deploy: {update_config: {failure_action: rollback}}";

t.test("a written `failure_action: rollback` is stored only for a database", async (t) => {
  const isStored = (keys: string) => compile(keys).services[0]?.rollsBackDatabase;
  t.equal(isStored(`image: postgres, ${written}`), true);
  t.equal(isStored("image: postgres"), undefined);
  t.equal(isStored(`image: web, ${written}`), undefined);
  t.equal(isStored("image: postgres, deploy: {update_config: {failure_action: pause}}"), undefined);
  const manifest = compile(`image: postgres, ${written}`);
  t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services, "export");
});

t.test(
  "a database that fails on a new image pauses, unless its file says `rollback`",
  async (t) => {
    for (const [keys, rollout] of [
      ["", "paused"],
      [written, "rolled_back"],
    ]) {
      const cluster = new FakeCluster(["n1"], {
        behaviourOf: (image) => (image === "postgres:17" ? "crashes" : "serves"),
      });
      for (const tag of [16, 17]) {
        const { services: specs } = compile(`image: "postgres:${tag}", ${keys}`);
        cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
        cluster.run(30_000);
      }
      t.equal(cluster.state.services.get(serviceKey("shop", "db"))?.rollout, rollout);
    }
  },
);

t.test("a paused update binds a database to its image only if that has run", async (t) => {
  const cluster = new FakeCluster(["n1"], {
    behaviourOf: (image) => (image === "postgres:16.1" ? "crashes" : "serves"),
    dataRefusalOf: (image) => (image === "postgres:17" ? "The files are older" : undefined),
  });
  const keys = 'volumes: ["data:/data"], deploy: {update_config: {failure_action: pause}}';
  const outcomes = ["16", "17", "16.1"].map((tag) => {
    const { services: specs } = compile(`image: "postgres:${tag}", ${keys}`);
    cluster.submit({ kind: "put_services", specs, nowMs: cluster.now });
    cluster.run(30_000);
    const service = cluster.state.services.get(serviceKey("shop", "db"));
    return service && [service.rollout, findDatabaseRevision(cluster.state, service, 1)];
  });
  t.strictSame(outcomes.slice(1), [
    ["paused", undefined],
    ["paused", 3],
  ]);
});
