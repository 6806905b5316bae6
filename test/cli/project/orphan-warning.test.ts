import t, { type Test } from "tap";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { plan } from "../../../src/cli/commands/deploy/plan.ts";
import { up } from "../../../src/cli/commands/deploy/up.ts";
import { warnOfOrphans } from "../../../src/cli/project/orphan-warning.ts";
import { nothingToTakeOver, quietSession, statusWith } from "../views.ts";

const file = `name: shop
services:
  web: {image: web:1}
  debug: {image: debug:1, profiles: [debug]}
`;

/**
 * Returns the warnings of `skein up` and `skein plan` when the daemon reports these other services.
 */
async function collectWarnings(t: Test, others: readonly string[], text = file) {
  const client = createApiClient({
    send: async ({ path }) => ({
      status: 200,
      lines: (async function* () {
        const response = { ...nothingToTakeOver, index: 1, changes: [], notices: [], others };
        const responses: Record<string, unknown> = {
          status: statusWith({ hasQuorum: true }),
          plan: { ...response, services: [], pending: [], isComplete: true },
          nameless: [],
          "blocked-ports": [],
        };
        yield JSON.stringify(responses[path.split("/").at(-1) ?? ""] ?? response);
      })(),
    }),
  });
  const notes: string[] = [];
  const workingDirectory = t.testdir({ "compose.yaml": text });
  const session = quietSession(client, {
    workingDirectory,
    note: (line) => line.includes(" in cluster ") || notes.push(line),
  });
  await up(session, { wait: false });
  const upWarnings = notes.splice(0);
  await up(session, { dryRun: true });
  t.strictSame(notes.splice(0), upWarnings, "a dry run warns the same");
  await plan(session, {});
  t.strictSame(notes.splice(0), upWarnings, "plan warns the same");
  await plan(session, { kill: ["n1"] });
  t.strictSame(notes, [], "there are no orphans without a file");
  return upWarnings;
}

t.test("orphaned services are listed with the command that removes them", async (t) => {
  t.strictSame(await collectWarnings(t, ["shop/old", "shop/nightly"]), [
    'warning: not in the file, and still in namespace "shop": old, nightly. If they are no longer needed: skein rm shop/old shop/nightly\n',
  ]);
});

t.test("a plan says that COMPOSE_REMOVE_ORPHANS will remove the orphans", async (t) => {
  const notes: string[] = [];
  const session = quietSession({} as ApiClient, { note: (line) => notes.push(line) });
  const environment = { COMPOSE_REMOVE_ORPHANS: "true" };
  warnOfOrphans(session, { files: [{ name: "compose.yaml", text: file }], environment }, [
    "shop/old",
  ]);
  t.match(notes.join(""), /old\. COMPOSE_REMOVE_ORPHANS is true, so a deploy removes them/);
});

t.test("services of another profile are not orphans", async (t) => {
  t.strictSame(await collectWarnings(t, ["shop/debug"]), []);
});

t.test("conflicting profiles cause neither an error nor a warning", async (t) => {
  const text = `${file}  a: {image: a, ports: ["80:80"], profiles: [a]}
  b: {image: b, ports: ["80:80"], profiles: [b]}
`;
  t.strictSame(await collectWarnings(t, ["shop/a"], text), []);
});

t.test("a long list of orphans is truncated", async (t) => {
  const [note] = await collectWarnings(
    t,
    Array.from({ length: 30 }, (_, index) => `shop/old${index}`),
  );
  t.match(note, /old19, and 10 more\. .*shop\/old19\n$/);
  t.notMatch(note, /old20/);
});
