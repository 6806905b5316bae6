import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type { LogEntry } from "../../../src/api/contract/index.ts";
import { mergeLogStreams } from "../../../src/cli/commands/logs/log-sources.ts";
import { logs } from "../../../src/cli/commands/logs/logs.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession, serviceView } from "../views.ts";

const services = [serviceView(), serviceView({ name: "db" }), serviceView({ namespace: "test" })];
const entry: LogEntry = {
  time: "1970-01-01T00:00:01.000Z",
  namespace: "shop",
  task: "db.1",
  node: "n1",
  stream: "stdout",
  text: "ready",
};

/** Runs `skein logs` and returns its query and output. */
async function runLogs(
  names: readonly string[],
  options: Parameters<typeof logs>[2] = {},
  {
    namespace,
    output = "table",
    entries = [entry],
  }: Partial<
    Pick<Session, "namespace" | "output"> & { readonly entries: readonly LogEntry[] }
  > = {},
) {
  let query: Record<string, string> = {};
  let printed = "";
  let noted = "";
  let status = 0;
  const client = createApiClient({
    send: async ({ path }) => {
      const { pathname, searchParams } = new URL(path, "http://daemon");
      const requested = searchParams.get("namespace");
      const isLogs = pathname === "/v1/logs";
      if (isLogs) query = Object.fromEntries(searchParams);
      const found = services.filter((each) => requested === null || each.namespace === requested);
      const lines = (isLogs ? entries : [found]).map((each) => JSON.stringify(each));
      return { status: 200, lines: ReadableStream.from(lines) };
    },
  });
  const print = (text: string) => {
    printed += text;
  };
  const note = (text: string) => {
    noted += text;
  };
  const setExitCode = (code: number) => {
    status = code;
  };
  await logs(
    quietSession(client, { print, note, setExitCode, namespace, output, now: () => 3_600_000 }),
    names,
    options,
  );
  return { query, printed, noted, status };
}

t.test("logs prefixes lines with the task name if there are several tasks", async (t) => {
  const cases: readonly (readonly [readonly string[], string | undefined, string, string])[] = [
    [["db"], undefined, "shop/db", "db.1 (n1) | ready\n"],
    [["db.1"], undefined, "shop/db/1", "ready\n"],
    [["db/1"], undefined, "shop/db/1", "ready\n"],
    [["db", "web"], "shop", "shop/db,shop/web", "db.1 (n1) | ready\n"],
    [["db", "test/web"], undefined, "shop/db,test/web", "shop/db.1 (n1) | ready\n"],
    [[], "shop", "", "db.1 (n1) | ready\n"],
    [[], undefined, "", "shop/db.1 (n1) | ready\n"],
  ];
  for (const [names, namespace, object, printed] of cases) {
    const seen = await runLogs(names, {}, { namespace });
    t.match(seen, { query: { object }, printed }, names.join(" "));
    t.equal(seen.query["namespace"], namespace);
  }
});

t.test("logs reports an unreachable node once, on stderr", async (t) => {
  const missing = { ...entry, node: "n3", stream: "missing", text: "timed out" } as const;
  const entries = [missing, entry, missing];
  const noted = "logs are missing from an unreachable node: n3\n";
  const table = await runLogs(["db"], {}, { entries });
  t.match(table, { printed: "db.1 (n1) | ready\n", noted });
  const json = await runLogs(["db"], {}, { entries, output: "json" });
  t.strictSame([JSON.parse(json.printed), json.noted], [[entry], noted]);
  t.equal(table.status, 0);
  t.equal((await runLogs(["db"], {}, { entries: [missing] })).status, 9, "nothing was shown");
});

t.test("logs validates and passes on --tail and --since", async (t) => {
  const { query } = await runLogs(["db"], { since: "10m", tail: "5" });
  t.match(query, { since: "1970-01-01T00:50:00.000Z", tail: "5" });
  t.notOk("tail" in (await runLogs(["db"], { tail: "all" })).query);
  for (const wrong of [{ tail: "-1" }, { tail: "" }, { since: "soon" }]) {
    await t.rejects(runLogs(["db"], wrong), { code: "usage" });
  }
  const container = { container: "sidecar" };
  await t.rejects(runLogs(["db", "web"], container), { code: "usage", message: /one service/ });
});

t.test("logs prints one array as JSON", async (t) => {
  for (const entries of [[], [entry], [entry, entry]]) {
    const { printed } = await runLogs(["db"], {}, { output: "json", entries });
    t.strictSame(JSON.parse(printed), entries);
  }
});

t.test("logs searches on the daemon", async (t) => {
  const search = { grep: "READY", until: "10m", follow: true };
  t.match(await runLogs(["db"], search), {
    query: { match: "READY", until: "1970-01-01T00:50:00.000Z", follow: "false" },
    printed: "db.1 (n1) | ready\n",
    noted: /^$/,
  });
  await t.rejects(runLogs([], { grep: "x".repeat(257) }), /256 characters at most, not 257/);
  await t.rejects(runLogs([], { follow: true, until: "1980-01-01T00:00:00Z" }), /-f cannot end/);
});

t.test("logs prints context lines in groups, as grep does", async (t) => {
  const line = (text: string, marks: Partial<LogEntry>) => ({
    ...entry,
    text,
    position: "1",
    ...marks,
  });
  const entries = [
    line("a", { isContext: true, startsGroup: true }),
    line("ready", {}),
    line("ready", { startsGroup: true }),
  ];
  const options = { grep: "ready", contextLines: "2", beforeContext: "1" };
  const { query, printed } = await runLogs(["db"], options, { entries });
  t.strictSame([query["before"], query["after"]], ["1", "2"]);
  t.equal(printed, "db.1 (n1) - a\ndb.1 (n1) | ready\n--\ndb.1 (n1) | ready\n");
  await t.rejects(runLogs(["db"], { contextLines: "2" }), /add --grep/);
  await t.rejects(runLogs(["db"], { ...options, access: true }), /no context lines/);
  await t.rejects(runLogs(["db"], { ...options, afterContext: "101" }), /from 0 to 100/);
  await t.rejects(runLogs(["3", "db"], { grep: "x", allNamespaces: true }), /--after-context 3/);
});

t.test("an idle followed stream does not block the others", async (t) => {
  const failing = Promise.withResolvers<string>();
  async function* silent() {
    yield await failing.promise;
  }
  const lines = Array.from({ length: 100 }, String);
  const seen: string[] = [];
  const read = async () => {
    const streams = [silent(), ReadableStream.from(lines)];
    for await (const line of mergeLogStreams(streams, { areEndless: true }))
      if (seen.push(line) === lines.length) failing.reject(new Error("lost"));
  };
  await t.rejects(read(), /lost/);
  t.strictSame(seen, lines);
});

t.test("logs reports an unreadable log with the cause", async (t) => {
  const gap = { ...entry, stream: "missing", reason: "unreadable", text: "It broke off." } as const;
  const { printed, noted } = await runLogs(["db.1"], {}, { entries: [entry, gap] });
  t.strictSame(
    [printed, noted],
    ["ready\n", "cannot read the log of shop/db.1 on n1: It broke off.\n"],
  );
  t.not((await runLogs(["db.1"], {}, { entries: [gap] })).status, 0);
});

t.test("logs names the revision of a retired task", async (t) => {
  const entries = [
    { ...entry, revision: 2, isRetired: true },
    { ...entry, revision: 3, isRetired: false },
  ];
  t.has(await runLogs(["db"], { since: "1h" }, { entries }), {
    printed: "db.1 (n1, revision 2) | ready\ndb.1 (n1) | ready\n",
    noted: "",
  });
  t.has(await runLogs(["db.1"], { since: "1h" }, { entries }), {
    printed: "ready\nready\n",
    noted: "-- shop/db.1, revision 2 --\n-- shop/db.1, revision 3 --\n",
  });
});

t.test("logs does not fail for an unreachable node that runs none of the tasks", async (t) => {
  const entries = [{ ...entry, stream: "missing", reason: "unlisted" } as const];
  t.has(await runLogs(["db"], { since: "1h" }, { entries }), {
    noted: "logs are missing from an unreachable node: n1\n",
    status: 0,
  });
});

t.test("logs prints in few writes, and stops reading while its reader stalls", async (t) => {
  const total = 5_000;
  const line = JSON.stringify({ ...entry, text: "x".repeat(100) });
  for (const output of ["table", "json"] as const) {
    let sent = 0;
    async function* lines() {
      for (; sent < total; sent += 1) yield line;
    }
    const client = createApiClient({
      send: async ({ path }) => ({
        status: 200,
        lines: path.startsWith("/v1/logs")
          ? lines()
          : ReadableStream.from([JSON.stringify(services)]),
      }),
    });
    const stalled = Promise.withResolvers<void>();
    const resumed = Promise.withResolvers<void>();
    const drain = () => {
      stalled.resolve();
      return resumed.promise;
    };
    const writes: string[] = [];
    const print = (text: string) => void writes.push(text);
    const running = logs({ ...quietSession(client, { print, output }), drain }, ["db"], {});
    await stalled.promise;
    await new Promise(setImmediate);
    t.ok(sent < 1_000, `${sent} lines were read`);
    resumed.resolve();
    await running;
    t.equal(writes.join("").split("x".repeat(100)).length - 1, total);
    t.ok(writes.length < 30, `${writes.length} writes`);
  }
});
