import t from "tap";
import { listReceivers } from "../../../src/cli/commands/observe/notify.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { quietSession } from "../views.ts";

const receiver = { format: "json", to: [], severity: "warning", namespaces: null, firing: 0 };
const failure = { since: "1970-01-01T00:00:00.000Z", error: "status 503" };
const view = {
  receivers: [
    { ...receiver, name: "new", pending: 0, failure: null },
    { ...receiver, name: "busy", pending: 1, failure: null },
    { ...receiver, name: "down", pending: 1, failure },
  ],
  heartbeat: null,
};

async function list(output: Session["output"]): Promise<string> {
  const printed: string[] = [];
  const client = { call: async () => view } as unknown as Session["client"];
  await listReceivers(quietSession(client, { output, print: (text) => void printed.push(text) }));
  return printed.join("");
}

t.test("notify ls does not claim that a receiver without a failure works", async (t) => {
  const table = await list("table");
  t.match(table, /^new .* idle$/m);
  t.match(table, /^busy .* queued$/m);
  t.match(table, /^down .* failing$/m);
});

t.test("notify ls --json prints the API's response unchanged", async (t) => {
  t.strictSame(JSON.parse(await list("json")), view);
});
