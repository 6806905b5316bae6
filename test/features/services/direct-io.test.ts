import t from "tap";
import { findDirectIoRemedy } from "../../../src/features/services/protection/direct-io.ts";
import { template } from "../../builders.ts";

type Changes = Parameters<typeof template>[0];

const dataMount = {
  kind: "volume",
  source: "d",
  target: "/var/lib/mysql",
  readOnly: false,
} as const;

const direct: readonly Changes[] = [
  { image: "mysql" },
  { image: "mysql:8" },
  { image: `registry.example.com:5000/library/mysql:8.4.2@sha256:${"0".repeat(64)}` },
  { image: "bitnami/mariadb:10.11" },
  { image: "mariadb:lts", command: ["--max-connections=500"] },
  { image: "mariadb:11", command: ["sh", "-c", "exec mariadbd --user=mysql"] },
  { image: "mysql:8.0", command: ["--innodb_flush_method=O_DIRECT"] },
  { image: "mysql:8.0", command: ["--innodb-dedicated-server"] },
  { image: "shop-db", mounts: [dataMount] },
];

const buffered: readonly Changes[] = [
  { image: "mysql:8.0" },
  { image: "mysql:5" },
  { image: "mariadb:10.5" },
  { image: "mysql:8.4", command: ["--innodb-flush-method", "fsync"] },
  { image: "bitnami/mysql", environment: { MYSQL_EXTRA_FLAGS: "--innodb_flush_method=fsync" } },
  { image: "mysql:8.4", command: ["mysqldump", "--all-databases"] },
  { image: "prom/mysqld-exporter" },
  { image: "postgres:17" },
];

t.test("InnoDB uses direct I/O by its version's default, or by a flag", async (t) => {
  for (const changes of direct)
    t.match(findDirectIoRemedy(template(changes)), /flush-method=fsync/, JSON.stringify(changes));
  for (const changes of buffered)
    t.equal(findDirectIoRemedy(template(changes)), undefined, JSON.stringify(changes));
});

t.test("PostgreSQL uses it only on request", async (t) => {
  const command = ["postgres", "-c", "debug_io_direct=data"];
  t.match(findDirectIoRemedy(template({ image: "postgres:17", command })), /debug_io_direct/);
});
