import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type { AlertView } from "../../../src/api/contract/index.ts";
import { metricValuesSchema } from "../../../src/api/contract/observability/metrics.ts";
import { status } from "../../../src/cli/commands/observe/status.ts";
import { quietSession, statusWith } from "../views.ts";

async function runStatus(overrides: object, rows: readonly object[] = []): Promise<string> {
  const view = { ...statusWith({ hasQuorum: true }), ...overrides };
  const metrics = { time: new Date(0).toISOString(), rows, unreachable: [] };
  const responses: Record<string, object> = { "/v1/status": view, "/v1/figures": metrics };
  const client = createApiClient({
    send: async ({ path }) => ({
      status: 200,
      lines: (async function* () {
        yield JSON.stringify(responses[path.split("?")[0] ?? ""] ?? []);
      })(),
    }),
  });
  const printed: string[] = [];
  await status(quietSession(client, { print: (text) => printed.push(text) }));
  return printed.join("");
}

t.test("status does not warn about a short-lived node certificate", async (t) => {
  const text = await runStatus({ certificateExpiresAt: new Date(2 * 86_400_000).toISOString() });
  t.match(text, /^certificate +expires in 2 days$/m);
  t.notMatch(text, "warning");
});

const unsettled = {
  warnings: ["n2: Port 80 is taken."],
  unsettled: ["shop/big", "shop/web"].map((service) => ({
    service,
    running: 0,
    desired: 1,
    reasons: [`${service}.1 is pending`],
  })),
};

t.test("status prints each alert once, with the daemon's text", async (t) => {
  const item: AlertView = {
    ...{ id: "1", severity: "broken", reason: "no_place", tasks: 1 },
    ...{ object: "service/shop/big", namespace: "shop", since: new Date(-180_000).toISOString() },
    cause: "Its task is pending.",
    remedy: "Add a node.",
    actions: [{ kind: "why", label: "Why", command: "skein why shop/big", target: "shop/big" }],
  };
  const [facts, ...rest] = (await runStatus({ ...unsettled, attention: [item] })).split("\n\n");
  t.match(facts, /^alert +broken: shop\/big, see below\n/, "the worst alert comes first");
  t.match(facts, /^quorum +3 of 3 voters$/m);
  t.notMatch(facts, "healthy");
  t.match(facts, "shop/web 0/1", "a service without an alert is listed above");
  t.notMatch(facts, /shop\/big 0|Port 80/);
  t.strictSame(rest, [
    "1 alert:",
    `broken      shop/big, for 3m
            Its task is pending.
            Add a node.
            Why: skein why shop/big
`,
  ]);
  t.match(await runStatus({ attention: [] }), /\n\nNo alerts\.\n$/);
  const { quorum } = statusWith({ hasQuorum: false });
  const tasks = { ...statusWith({ hasQuorum: true }).tasks, running: 0, desired: 10 };
  for (const open of [{ quorum }, { tasks }])
    t.match(
      await runStatus({ attention: [], ...open }),
      /\n\nThe cluster has not converged yet\..*\n$/,
    );
});

t.test("status counts replicas without a task, like the dashboard", async (t) => {
  t.match(
    await runStatus({ ...unsettled, tasks: { running: 3, desired: 3 } }),
    /^tasks +3 of 5 running$/m,
  );
});

t.test("status reports failing requests like the dashboard", async (t) => {
  const unknown = Object.fromEntries(
    Object.keys(metricValuesSchema.shape).map((key) => [key, null]),
  );
  const rows = Object.entries({ api: 0.5, web: 9 }).map(([name, failuresPerSecond]) => ({
    ...unknown,
    ...{ object: `service/shop/${name}`, namespace: "shop" },
    ...{ requestsPerSecond: 100, failuresPerSecond },
  }));
  const text = await runStatus({ services: 2, attention: [] }, rows);
  t.strictSame(text.match(/^failing.*/gm), ["failing     shop/web: 9% of requests fail"]);
  t.match(text, /\n\nRequests are failing, .*: skein logs shop\/web\n$/);
});

t.test("status refuses a daemon from before 0.6", async (t) => {
  await t.rejects(runStatus({ version: "0.5.0" }), { message: /^n1 runs Skein 0\.5\.0, .* old/ });
});
