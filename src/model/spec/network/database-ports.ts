// The default ports of databases and caches, which are rarely meant for clients outside the cluster.

/** Web applications use it too, so it counts only together with the image. */
export const searchPort = 9200;

/** Other ports that web applications use, such as 8000, 8080 and 9000, are left out. */
const databasesByPort: ReadonlyMap<number, string> = new Map([
  [1433, "SQL Server"],
  [1521, "Oracle Database"],
  [2379, "etcd"],
  [3306, "MySQL"],
  [5432, "PostgreSQL"],
  [5984, "CouchDB"],
  [6379, "Redis"],
  [6432, "PgBouncer"],
  [7687, "Neo4j"],
  [8086, "InfluxDB"],
  [9042, "Cassandra"],
  [searchPort, "Elasticsearch"],
  [11_211, "Memcached"],
  [26_257, "CockroachDB"],
  [26_379, "Redis Sentinel"],
  [27_017, "MongoDB"],
]);

/** Returns the name of the database that listens on this container port by default. */
export function findDatabaseName(port: number): string | undefined {
  return databasesByPort.get(port);
}
