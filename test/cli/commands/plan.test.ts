import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type { WhatIfView } from "../../../src/api/contract/index.ts";
import { plan } from "../../../src/cli/commands/deploy/plan.ts";
import { nothingToTakeOver, quietSession, statusWith } from "../views.ts";

/**
 * Runs `skein plan --kill h2 --exit-code` against a response, and returns its output and exit code.
 */
async function runPlan(
  response: Partial<WhatIfView>,
  flags: { file?: string[]; kill?: string[] } = {},
) {
  const nothing = { changes: [], others: [], services: [], pending: [], isComplete: true };
  const client = createApiClient({
    send: async ({ path }) => ({
      status: 200,
      lines: (async function* () {
        if (path === "/v1/status") return yield JSON.stringify(statusWith({ hasQuorum: true }));
        yield JSON.stringify(
          path.endsWith("/takeover/plan") ? nothingToTakeOver : { ...nothing, ...response },
        );
      })(),
    }),
  });
  let text = "";
  let status = 0;
  const session = quietSession(client, {
    print: (printed) => {
      text += printed;
    },
    setExitCode: (code) => {
      status = code;
    },
  });
  await plan(session, { kill: ["h2"], exitCode: true, ...flags });
  return { text, status };
}

t.test("plan shows a lost task as pending if its slot is unschedulable", async (t) => {
  const message = "shop/web.1 is pending: h1: 0.5 CPUs needed, 0 of 1 free.";
  const slot = {
    service: "shop/web",
    slot: 1,
    node: null,
    cause: "unplaceable",
    message,
  } as const;
  const { text, status } = await runPlan({
    services: [
      { service: "shop/agent", before: 2, after: 1, moves: [{ slot: 1, from: "h2", to: null }] },
      { service: "shop/web", before: 2, after: 1, moves: [{ slot: 1, from: "h2", to: null }] },
    ],
    pending: [{ ...slot, nodes: [], wouldHelp: "" }],
  });
  t.match(text, /^shop\/agent: 2 -> 1 task\n {2}1 {2}h2 -> stopped\n/);
  t.match(text, /shop\/web: 2 -> 1 task\n {2}1 {2}h2 -> pending\n/);
  t.equal(status, 10);
});

t.test("plan reports that nothing could be decided without a quorum", async (t) => {
  const undecided = "Only 1 of 3 voters would be left, too few to decide anything.";
  t.ok((await runPlan({ undecided })).text.endsWith(`\n${undecided}\n`));
});

t.test("plan lists other projects separately", async (t) => {
  const folder = t.testdir({ "s.yml": "{name: only, services: {api: {image: api}}}" });
  const moves = [{ slot: 1, from: "h2", to: "h1" }];
  const movesOf = (service: string) => ({ service, before: 1, after: 1, moves });
  const file = [`${folder}/s.yml`];
  const others =
    "In other projects, including changes already in progress:\nshop/web: 1 -> 1 task\n";
  const both = await runPlan({ services: [movesOf("shop/web"), movesOf("only/api")] }, { file });
  t.ok(both.text.startsWith(`only/api: 1 -> 1 task\n  1  h2 -> h1\n${others}`), both.text);
  const { text } = await runPlan({ services: [movesOf("shop/web")] }, { file });
  t.ok(text.startsWith(`no task would start, stop or move\n${others}`), text);
  const statusWith = async (service: string) =>
    (await runPlan({ services: [movesOf(service)] }, { file, kill: [] })).status;
  t.strictSame([await statusWith("shop/web"), await statusWith("only/api")], [0, 10]);
});

t.test("plan reports that nothing would change", async (t) => {
  t.strictSame(await runPlan({}), { text: "no task would start, stop or move\n", status: 0 });
});
