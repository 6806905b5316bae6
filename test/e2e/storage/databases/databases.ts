// The databases of the backup test: how each is deployed, written to, read and checked.

import type { Database } from "../../../../src/model/state/backups/backup-status.ts";

/** The commands are shell scripts for the database's container. */
export type TestDatabase = {
  readonly name: string;
  readonly type: Database["type"];
  readonly image: string;
  readonly path: string;
  readonly environment: Readonly<Record<string, string>>;
  /** Commits about ten rows a second to the host `db`, each with the next id and a random token. */
  readonly writer: string;
  /** Prints the last id. */
  readonly last: string;
  /** Prints the count and the sum of tokens of the rows up to `$1`. */
  readonly digest: string;
  /** The database's own check. It also fails on half of a transaction. */
  readonly check: string;
  /** Makes the database write to its files, as it does now and then by itself. */
  readonly flush: string;
  /** Files that do not fit the others if they are read after a flush. */
  readonly readLate: string;
  /** What the database or its check says about a copy with such files. */
  readonly torn: RegExp;
  /** What the database logs when it starts on files that were overwritten. */
  readonly overwritten: RegExp;
};

const schema = `create table if not exists commits (id integer primary key, token integer, padding text);
create table if not exists receipts (id integer primary key);`;

/** The updates keep changing earlier pages. `read` waits without starting a process. */
const writeSql = (client: string, settings = "") => `exec 5<> <(:)
while :; do
  { echo "${settings}${schema}"
    while printf "begin;
      insert into commits select coalesce(max(id), 0) + 1, $RANDOM, '%01000d' from commits;
      update commits set padding = '%01000d' where id = $((RANDOM % 200));
      insert into receipts select max(id) from commits;
      commit;\\n" $RANDOM $RANDOM
    do read -t 0.1 -u 5; done
  } | ${client}
  sleep 1
done`;

function queriesOf(query: string, ownCheck: string) {
  const unmatched = "(select count(*) from commits) - (select count(*) from receipts)";
  return {
    last: `${query} 'select max(id) from commits'`,
    digest: `${query} "select count(*), sum(token) from commits where id <= $1"`,
    check: `${ownCheck}; test "$(${query} 'select ${unmatched}')" = 0`,
  };
}

function mysqlFamily(name: string, checker: string, root: Record<string, string>): TestDatabase {
  const prefix = name.toUpperCase();
  const login = "-u shop -psecret shop";
  const query = `MYSQL_PWD=secret ${name} -u shop -N shop -e`;
  const verdicts = `$(MYSQL_PWD=secret ${checker} -u shop --extended shop)`;
  return {
    name,
    type: "mysql",
    image: `skein-test/${name}:1`,
    path: "/var/lib/mysql",
    environment: {
      [`${prefix}_DATABASE`]: "shop",
      [`${prefix}_USER`]: "shop",
      [`${prefix}_PASSWORD`]: "secret",
      ...root,
    },
    writer: writeSql(`${name} -h db ${login}`),
    ...queriesOf(query, `echo "${verdicts}" | tee /dev/stderr | grep -c ' OK$' | grep -qx 2`),
    flush: `MYSQL_PWD=root ${name} -u root shop -e 'flush tables commits for export'`,
    readLate: "shop/commits.ibd",
    torn: /log sequence number \d+ is in the future|'InnoDB' registration .* failed/,
    overwritten: /InnoDB.* Plugin initialization aborted/,
  };
}

const sqlite = "sqlite3 -bail -cmd '.timeout 60000' /data/shop.db";
const mongo = (code: string, host = "localhost") =>
  `mongo-eval mongodb://admin:secret@${host} "commits = client.shop.commits
last = lambda: (commits.find_one(sort=[('_id', -1)]) or {'_id': 0})['_id']
${code}"`;

export const postgres: TestDatabase = {
  name: "postgres",
  type: "postgres",
  image: "skein-test/postgres:1",
  path: "/var/lib/postgresql/data",
  environment: { POSTGRES_USER: "shop", POSTGRES_PASSWORD: "secret" },
  writer: writeSql("PGPASSWORD=secret psql -q -v ON_ERROR_STOP=1 -h db -U shop"),
  ...queriesOf("psql -U shop -Atc", "pg_amcheck -U shop --install-missing --heapallindexed shop"),
  flush: "psql -U shop -c checkpoint",
  readLate: "global pg_wal pg_xact",
  torn: /relation "commits" does not exist|It has the rows|lacks matching index tuple|zero page/,
  overwritten: /postgresql\.conf.* contains errors/,
};

export const databases: readonly TestDatabase[] = [
  postgres,
  {
    ...mysqlFamily("mariadb", "mariadb-check", { MARIADB_RANDOM_ROOT_PASSWORD: "yes" }),
    // The user may not flush, but a table is flushed when it is rebuilt.
    flush: "MYSQL_PWD=secret mariadb -u shop shop -e 'optimize table commits'",
  },
  mysqlFamily("mysql", "mysqlcheck", { MYSQL_ROOT_PASSWORD: "root" }),
  {
    name: "mongodb",
    type: "mongodb",
    image: "skein-test/mongodb-8:1",
    path: "/data/db",
    environment: { MONGO_INITDB_ROOT_USERNAME: "admin", MONGO_INITDB_ROOT_PASSWORD: "secret" },
    // MongoDB shows a write before it is in the journal, so only a later one proves its commit.
    writer: `while :; do ${mongo(
      `import random, time
commits = commits.with_options(write_concern=pymongo.WriteConcern(j=True))
commits.create_index('token')
while True:
  commits.insert_one({'_id': last() + 1, 'token': random.randrange(32768), 'padding': '0' * 1000})
  commits.update_one({'_id': random.randrange(200)}, {'\\$set': {'padding': '%01000d' % time.time()}})
  time.sleep(0.1)`,
      "db",
    )}; sleep 1; done`,
    last: mongo("print(last() - 1)"),
    digest: mongo(`tokens = [row['token'] for row in commits.find({'_id': {'\\$lte': $1}})]
print(len(tokens), sum(tokens))`),
    check: mongo("assert client.shop.validate_collection('commits', full=True)['valid']"),
    flush: mongo("client.admin.command('fsync')"),
    readLate: "WiredTiger* journal",
    torn: /WiredTiger metadata corruption detected/,
    overwritten: /WT_TRY_SALVAGE|WiredTiger metadata corruption detected/,
  },
  {
    name: "sqlite",
    type: "sqlite",
    image: "skein-test/sqlite:1",
    path: "/data",
    environment: {},
    writer: writeSql(sqlite, "pragma journal_mode = wal;"),
    ...queriesOf(sqlite, `${sqlite} 'pragma integrity_check' | tee /dev/stderr | grep -qx ok`),
    flush: `${sqlite} 'pragma wal_checkpoint(truncate)'`,
    readLate: "shop.db-wal",
    torn: /It has the rows|disk image is malformed/,
    overwritten: /file is not a database/,
  },
];

/** A Compose file without any key of Skein's. A SQLite database has no server but its writer. */
export function composeFileOf({ name, type, image, path, environment, writer }: TestDatabase) {
  const writing = { image, init: true, command: ["bash", "-c", writer.replaceAll("$", "$$$$")] };
  const db = { image, environment, volumes: [`data:${path}`], restart: "unless-stopped" };
  const services =
    type === "sqlite"
      ? { db: { ...db, ...writing } }
      : { db, writer: { ...writing, depends_on: ["db"] } };
  return { name, services };
}
