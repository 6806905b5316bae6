// Runs the commands that dump, load and probe a database against the real ones.

import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import t, { type Test } from "tap";
import { databasesUnavailable } from "../../../scripts/databases.ts";
import {
  dumpCommand,
  findDumpLimit,
  loadCommand,
  probeCommand,
} from "../../../src/model/state/backups/database-tools/commands.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { buildImage } from "../../e2e/images/build.ts";
import { notLong } from "../../tier.ts";
import { until } from "../../until.ts";

const skip = notLong ?? databasesUnavailable() ?? false;
const timeout = 900_000;
t.setTimeout(4 * timeout);

const password = `it's "a" $ecret`;

type Setup = {
  readonly target: Parameters<typeof dumpCommand>[0];
  readonly image: string;
  readonly variables?: readonly string[];
  readonly command?: readonly string[];
  /** Runs in the entrypoint's temporary server. */
  readonly init?: string;
};

/** Starts a new database, and returns as soon as the probe succeeds. */
async function start(t: Test, { target, image, variables = [], command = [], init = "" }: Setup) {
  const directory = shortDirectory(t);
  buildImage(`skein-test/${image}:1`, directory);
  mkdirSync(join(directory, "init"));
  writeFileSync(join(directory, "init", target.type === "mongodb" ? "1.sh" : "1.sql"), init);
  writeFileSync(join(directory, "password"), `${password}\n`);
  const flags = [
    ...variables.map((variable) => `--env=${variable}`),
    `--volume=${directory}/init:/docker-entrypoint-initdb.d`,
    `--volume=${directory}/password:/password`,
  ];
  const run = ["run", "--detach", "--network=none", ...flags, `skein-test/${image}:1`, ...command];
  const id = execFileSync("docker", run, { encoding: "utf8" }).trim();
  t.teardown(() => execFileSync("docker", ["rm", "--force", "--volumes", id]));
  const exec = (argv: readonly string[], input?: Buffer) => {
    const { status, stdout, stderr } = spawnSync("docker", ["exec", "-i", id, ...argv], {
      input,
      maxBuffer: 64 << 20,
    });
    return { status, stdout, output: `${stdout}${stderr}` };
  };
  const must = (argv: readonly string[], input?: Buffer) => {
    const { status, stdout, output } = exec(argv, input);
    if (status !== 0) throw new Error(`Status ${status}: ${output}`);
    return stdout;
  };
  let probed = "";
  const isReady = () => {
    const { status, output } = exec(probeCommand(target));
    if (output.includes("is not running")) throw new Error(output);
    probed = output;
    return status === 0;
  };
  await until("the probe succeeds", isReady, { pollMs: 500, describe: () => probed });
  const sh = (script: string) => must(["sh", "-ec", script]);
  return {
    exec,
    must,
    sh,
    text: (script: string) => String(sh(script)).trim(),
    dump() {
      const { status, output } = exec(dumpCommand(target, "/tmp/a dump"));
      if (status !== 0) throw new Error(`Status ${status}: ${output}`);
      return { limit: findDumpLimit(output), content: sh("cat '/tmp/a dump'") };
    },
    load: (content: Buffer) => must(loadCommand(target), content),
    /** The output of a load that fails. */
    refuse(content: Buffer) {
      const { status, output } = exec(loadCommand(target), content);
      return status === 0 ? "it has succeeded" : output;
    },
  };
}

const cutBefore = (content: Buffer, text: string) => content.subarray(0, content.lastIndexOf(text));

t.test(
  "PostgreSQL loads each format of its dumps, and no broken one",
  { skip, timeout },
  async (t) => {
    const setup: Setup = {
      target: { type: "postgres" },
      image: "postgres",
      variables: [
        "POSTGRES_USER=shop",
        "POSTGRES_DB=My shop",
        "POSTGRES_PASSWORD_FILE=/password",
        "PGPORT=5433",
      ],
      init: "create role reader; create table items (name text primary key); select pg_sleep(2); insert into items values ('seed');",
    };
    const login = "export PGUSER=shop PGDATABASE='My shop';";
    const rows = `${login} psql -Atc 'select name from items order by 1'`;
    const source = await start(t, setup);
    t.equal(source.text(rows), "seed", "the probe waits for the init scripts");
    source.sh(`${login} psql -v ON_ERROR_STOP=1 -c "update items set name = 'DROP ROLE x;'" \
    -c 'grant select on items to reader' -c 'create database other'; psql -d other -c 'create table t ()'`);
    const own = source.dump();
    t.equal(own.limit, undefined);
    const dumps = {
      own: own.content,
      ...Object.fromEntries(
        [
          "pg_dumpall",
          "pg_dumpall --clean | gzip",
          "pg_dump",
          "pg_dump --clean --inserts -n public",
          "pg_dump --clean --create",
          "pg_dump -Fc",
          "pg_dump -Ft | gzip",
        ].map((command) => [command, source.sh(`${login} ${command}`)]),
      ),
    };
    const fresh = await start(t, setup);
    for (const [name, content] of Object.entries(dumps)) {
      fresh.sh(`${login} psql -c "update items set name = 'seed'"`);
      fresh.load(content);
      t.equal(fresh.text(rows), "DROP ROLE x;", name);
    }
    t.equal(fresh.text(`${login} psql -d other -Atc 'select count(*) from t'`), "0");

    t.match(fresh.refuse(gzipSync("")), /dump is empty/);
    t.match(fresh.refuse(Buffer.from("password authentication failed\n")), /no dump of pg_dump/);
    t.equal(fresh.text(rows), "DROP ROLE x;", "those two change nothing");
    t.match(fresh.refuse(cutBefore(own.content, "DROP ROLE x;")), /incomplete/);
    t.match(fresh.refuse(gzipSync(own.content).subarray(0, -4)), /gzip/);
    const wrong = String(own.content).replace("name text", "name missing");
    t.match(fresh.refuse(Buffer.from(wrong)), /type "missing" does not exist/);

    const { target } = setup;
    const elsewhere = ["env", "PGHOST=other.invalid", ...dumpCommand(target, "/tmp/d")];
    t.equal(source.exec(elsewhere).status, 0, "the variables of clients are ignored");
    const unknown = source.exec(["env", "POSTGRES_USER=nobody", ...dumpCommand(target, "/tmp/d")]);
    t.match(unknown, { status: 1, output: /no superuser.*"nobody" does not exist/s });
    t.equal(source.text("ls /tmp"), "a dump", "a failure leaves no earlier dump");
  },
);

for (const [image, dumper] of [
  ["mariadb", "mariadb-dump"],
  ["mysql", "mysqldump"],
] as const) {
  t.test(
    `${image} is dumped as root, or as a user who can read all`,
    { skip, timeout },
    async (t) => {
      const setup: Setup = {
        target: { type: "mysql" },
        image,
        variables: [
          "MYSQL_DATABASE=blog",
          "MYSQL_USER=blog",
          "MYSQL_PASSWORD_FILE=/password",
          `${image.toUpperCase()}_ROOT_PASSWORD=root`,
        ],
        init: "create table seeds (id int); do sleep(2); insert into seeds values (1);",
      };
      const root = `MYSQL_PWD=root ${image} -u root -N blog -e`;
      const withoutRoot = ["env", "MYSQL_ROOT_PASSWORD=", "MARIADB_ROOT_PASSWORD="];
      const dumpAsUser = [...withoutRoot, ...dumpCommand(setup.target, "/tmp/user.sql")];
      const source = await start(t, setup);
      t.equal(
        source.text(`${root} 'select * from seeds'`),
        "1",
        "the probe waits for init scripts",
      );
      source.sh(
        `${root} 'drop table seeds; create table posts (b blob); insert into posts values (0x00ff0a)'`,
      );
      t.match(findDumpLimit(source.exec(dumpAsUser).output), /no accounts/);
      const asUser = source.sh("cat /tmp/user.sql");
      const plain = source.sh(`MYSQL_PWD=root ${dumper} -u root --single-transaction blog | gzip`);

      source.sh(`${root} 'create database other; create table other.t (id int) engine = MyISAM'`);
      t.match(source.exec(dumpAsUser), { status: 1, output: /cannot read all 2 databases/ });
      const unsafe = source.exec(dumpCommand(setup.target, "/tmp/d"));
      t.match(unsafe, { status: 1, output: /other.t \(MyISAM\) has no transactions/ });
      source.sh(`${root} 'alter table other.t engine = InnoDB; create user extra;
      grant select on other.* to extra; create view v as select * from posts'`);
      const own = source.dump();
      t.equal(own.limit, undefined);

      const fresh = await start(t, setup);
      const takeRows = () => fresh.text(`${root} 'select hex(b) from posts; delete from posts'`);
      fresh.must([...withoutRoot, ...loadCommand(setup.target)], asUser);
      t.equal(takeRows(), "00FF0A", "the user's dump");
      t.equal(fresh.text(`${root} 'show tables'`), "posts", "nothing is left of the init script");
      fresh.load(plain);
      t.equal(takeRows(), "00FF0A", "a compressed dump that names no database");
      fresh.load(own.content);
      t.equal(takeRows(), "00FF0A", "root's dump");
      t.equal(fresh.text(`${image} -u extra -Ne 'select count(*) from other.t'`), "0");
      if (image === "mariadb") t.equal(fresh.exec(["healthcheck.sh"]).status, 0);

      t.match(fresh.refuse(cutBefore(asUser, "INSERT INTO")), /incomplete/);
      t.match(fresh.refuse(Buffer.from("insert into missing values (1);")), /doesn't exist/);
    },
  );
}

for (const isMember of [false, true]) {
  const kind = isMember ? "a member of a replica set" : "a single server with a login";
  t.test(`MongoDB is dumped and loaded as ${kind}`, { skip, timeout }, async (t) => {
    const login = ["MONGO_INITDB_ROOT_USERNAME=admin", "MONGO_INITDB_ROOT_PASSWORD_FILE=/password"];
    const setup: Setup = {
      target: { type: "mongodb" },
      image: "mongodb-8",
      variables: isMember ? [] : login,
      command: ["--wiredTigerCacheSizeGB=0.25", ...(isMember ? ["--replSet=rs0"] : [])],
      init: "sleep 3",
    };
    const host = isMember
      ? "localhost"
      : `mongodb://admin:${encodeURIComponent(password)}@localhost`;
    const startServer = async () => {
      const server = await start(t, setup);
      const evaluate = (code: string) => String(server.must(["mongo-eval", host, code])).trim();
      if (isMember) {
        evaluate(`client.admin.command("replSetInitiate",
          {"_id": "rs0", "members": [{"_id": 0, "host": "localhost"}]})`);
        await until("it is the primary", () => evaluate("print(client.is_primary)") === "True");
      } else t.match(server.text("cat /proc/1/cmdline"), /^mongod/, "the entrypoint has ended");
      return { ...server, evaluate };
    };
    const source = await startServer();
    source.evaluate("client.app.items.insert_one({'n': 7}); client.app.items.create_index('n')");
    const { limit, content } = source.dump();
    t.equal(limit, undefined);

    const writer = "while True: client.app.log.insert_one({}); __import__('time').sleep(0.05)";
    source.must(["sh", "-c", 'mongo-eval "$0" "$1" >/dev/null 2>&1 &', host, writer]);
    await until("it writes", () => source.evaluate("print(client.app.log.find_one())") !== "None");
    const busy = source.exec(dumpCommand(setup.target, "/tmp/busy"));
    if (isMember) t.equal(busy.status, 0, "its oplog makes a dump under writes consistent");
    else t.match(busy, { status: 1, output: /written to during the dump/ });

    const fresh = await startServer();
    fresh.evaluate("client.app.items.insert_one({'n': 1})");
    const { status, output } = fresh.exec(loadCommand(setup.target), gzipSync(content));
    t.equal(status, 0, status === 0 ? "it loads" : output);
    t.equal(output.includes("replaying oplog"), isMember);
    const summary =
      "print(client.app.items.distinct('n'), len(client.app.items.index_information()))";
    t.equal(fresh.evaluate(summary), "[7] 2");
    t.match(fresh.refuse(content.subarray(0, -20)), /Failed/);
  });
}

t.test(
  "SQLite loads a copy or SQL, and keeps its file if they are broken",
  { skip, timeout },
  async (t) => {
    const target = { type: "sqlite", file: `/tmp/it's "a".db` } as const;
    const database = await start(t, { target, image: "sqlite", command: ["sleep", "infinity"] });
    const sql = (statements: string) => database.must(["sqlite3", target.file, statements]);
    t.match(database.exec(dumpCommand(target, "/tmp/d")), { status: 1, output: /does not exist/ });
    sql("pragma journal_mode = wal; create table notes (text); insert into notes values ('a')");
    const { content } = database.dump();
    const text = sql(".dump");
    for (const [name, dump] of Object.entries({ copy: content, text: gzipSync(text) })) {
      sql("delete from notes");
      database.load(dump);
      t.equal(String(sql("select * from notes")), "a\n", name);
    }
    t.match(database.refuse(content.subarray(0, 4096)), /damaged/);
    t.match(database.refuse(cutBefore(text, "COMMIT")), /incomplete/);
    t.equal(String(sql("select * from notes; pragma journal_mode")), "a\nwal\n");
    t.equal(database.exec(loadCommand(target, "/tmp/a dump")).status, 0, "from a path");
  },
);
