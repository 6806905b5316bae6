import { readFileSync } from "node:fs";
import t from "tap";
import { pickErrorLines, quoteErrorLines } from "../../src/lib/error-lines.ts";

/** What the real program printed when it failed. Only paths were shortened. */
function outputOf(program: string): readonly string[] {
  return readFileSync(new URL(`program-output/${program}.txt`, import.meta.url), "utf8").split(
    "\n",
  );
}

const chatter = (count: number) => Array.from({ length: count }, (_, i) => `step ${i}`);

const expected: Record<string, readonly string[]> = {
  gunicorn: ["KeyError: 'DATABASE_URL'"],
  python: [
    "sqlite3.OperationalError: no such table: orders",
    "MigrationError: 0007_total could not be applied",
  ],
  node: ["Error: ENOENT: no such file or directory, open '/app/missing/config.json'"],
  java: [
    'Exception in thread "main" java.lang.IllegalStateException: Failed to start the application',
    "Caused by: java.io.UncheckedIOException: cannot read the settings",
    "Caused by: java.io.FileNotFoundException: /app/shop.properties (No such file or directory)",
  ],
  etcd: ["panic: cannot open database at e/member/snap/db (invalid database)"],
  "etcd-json": [
    "discovery failed: cannot access data directory: mkdir /proc/none: no such file or directory",
  ],
  postgres: [
    'LOG:  invalid authentication method "scram"',
    'CONTEXT:  line 99 of configuration file "/app/pg/pg_hba.conf"',
    "FATAL:  could not load pg_hba.conf",
  ],
  nginx: [
    '[emerg] 22794#22794: unknown directive "listn" in /app/n.conf:3',
    "nginx: configuration file /app/n.conf test failed",
  ],
};
for (const [program, lines] of Object.entries(expected)) {
  t.test(`the error is picked from the output of ${program}`, async (t) => {
    t.strictSame(pickErrorLines([...chatter(5), ...outputOf(program)], 3), lines);
  });
}

t.test("short output stays whole, and other output without an error keeps its end", async (t) => {
  t.strictSame(pickErrorLines(["up", "", "Error: no"], 3), ["up", "Error: no"]);
  t.strictSame(pickErrorLines(chatter(9), 2), ["step 7", "step 8"]);
  t.equal(quoteErrorLines([], 300), "");
});

t.test("an error that the program survived does not hide why it exits", async (t) => {
  const survived = "ERROR request failed";
  const last = "DATABASE_URL is not set";
  t.strictSame(pickErrorLines([survived, ...chatter(5), last], 3), [survived, last]);
  t.strictSame(pickErrorLines([survived, ...chatter(30), last], 2), ["step 29", last]);
  const mention = "INFO retrying after ERROR 503";
  t.strictSame(pickErrorLines([mention, ...chatter(3)], 2), ["step 1", "step 2"]);
});

t.test("a quotation is one line without control characters, within its limit", async (t) => {
  const entry = JSON.stringify({ level: 50, msg: "\u001b[31mno\ndb", err: { message: "refused" } });
  t.equal(quoteErrorLines([...chatter(5), entry, "INFO bye"], 300), "no db: refused");
  const long = "x".repeat(100_000);
  const quoted = quoteErrorLines([...chatter(5), `Error: ${long}`, "Error: b", `{${long}`], 300);
  t.match(quoted, /^Error: x+… Error: b \{x+…$/);
  t.equal(quoted.length, 300);
});
