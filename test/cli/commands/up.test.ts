import t, { type Test } from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import type { EventView, ServiceView, StatusView } from "../../../src/api/contract/index.ts";
import { up } from "../../../src/cli/commands/deploy/up.ts";
import { warnOfEvents } from "../../../src/cli/rollout/warning-events.ts";
import { serviceSpec } from "../../builders.ts";
import { web } from "../../compose/parse.ts";
import { nothingToTakeOver, quietSession, serviceView } from "../views.ts";

type ClosedPort = StatusView["closedPorts"][number];

/** Runs `skein up` for a service that starts, and returns its output and warnings. */
async function runUp(
  t: Test,
  portsAndUrls: readonly string[],
  closedPorts: readonly ClosedPort[],
  events: readonly EventView[] = [],
) {
  let nowMs = 0;
  const { ports = [], urls = [] } = Object.groupBy(portsAndUrls, (text) =>
    text.startsWith("http") ? "urls" : "ports",
  );
  const done: ServiceView = serviceView({
    ...{ desired: 1, running: 1, updated: 1, endpoints: urls },
    spec: serviceSpec({ ports: web(`ports: ${JSON.stringify(ports)}`).ports }),
  });
  const responses: Readonly<Record<string, readonly unknown[]>> = {
    "/v1/watch/services": [[done], [done], [done]],
    "/v1/namespaces/shop/takeover/plan": [nothingToTakeOver],
    "/v1/namespaces/shop/storage-warnings": [[]],
    "/v1/namespaces/shop/nameless": [[]],
    "/v1/namespaces/shop/blocked-ports": [[]],
    "/v1/tasks": [[]],
    "/v1/events": [{ events, unreachable: [], isCut: false }],
    "/v1/status": [{ ...status, closedPorts }],
  };
  const client = createApiClient({
    send: async ({ path }) => ({
      status: 200,
      lines: (async function* () {
        for (const response of responses[path.replace(/\?.*$/, "")] ?? [applied]) {
          nowMs += 2_000;
          yield JSON.stringify(response);
        }
      })(),
    }),
  });
  const output = { out: "", notes: [] as string[] };
  const workingDirectory = t.testdir({
    "compose.yaml": "name: shop\nservices: {web: {image: a}}\n",
  });
  const session = quietSession(client, {
    workingDirectory,
    now: () => nowMs,
    print: (text) => {
      output.out += text;
    },
    note: (text) => output.notes.push(text),
  });
  await up(session, {});
  return { out: output.out, warnings: output.notes.filter((text) => text.startsWith("warning")) };
}

const applied = { index: 1, changes: [], others: [] };
const status = {
  ...{ version: "1", clusterId: "c", node: { id: "n1", name: "n1" }, leader: "n1", term: 1 },
  ...{ commitIndex: 1, appliedIndex: 1, services: 1, tasks: { desired: 1, running: 1 } },
  ...{ nodes: { total: 2, alive: 2 }, quorum: { hasQuorum: true, votersAlive: 1, voters: 1 } },
};

const taken = { node: "n2", port: 8072, isHttp: false, message: "Port 8072 is taken." };
const nginx = { node: "n2", port: 80, isHttp: true, message: "Port 80 is taken." };

t.test("up warns about a published port that one node cannot open", async (t) => {
  const { out, warnings } = await runUp(t, ["8072:80"], [taken, nginx]);
  t.match(out, /^web: port 8072 of every node except n2$/m);
  t.strictSame(warnings, ["warning: n2: Port 8072 is taken.\n"]);
});

t.test("up warns if another program has a node's ingress port", async (t) => {
  const { out, warnings } = await runUp(t, ["http://a.example"], [taken, nginx]);
  t.match(out, /^web: http:\/\/a\.example, except through n2$/m);
  t.strictSame(warnings, ["warning: n2: Port 80 is taken.\n"]);
});

t.test("up ignores the closed ports of other services", async (t) => {
  const { out, warnings } = await runUp(t, ["80:80"], [taken]);
  t.match(out, /^web: port 80 of every node$/m);
  t.strictSame(warnings, []);
});

t.test(
  "a port range takes one line, and is affected only by its own protocol and address",
  async (t) => {
    const ports = ["8070-8079:70-79", "8070-8079:70-79/udp"];
    const { out } = await runUp(t, ports, [
      { ...taken, protocol: "udp" },
      { ...taken, address: "::1" },
    ]);
    t.match(
      out,
      "web: ports 8070-8079 of every node\nweb: UDP ports 8070-8079 of every node except n2\n",
    );
  },
);

t.test("up names a node that could not start a service that runs elsewhere", async (t) => {
  const why = "The disk is full.";
  const events = [1, 2].map(
    (n): EventView => ({
      ...{ id: `${n}`, time: "2026-01-01T00:00:00Z", type: "Warning", reason: "StartFailed" },
      ...{ object: "task/shop/web.1", objectId: "t1", namespace: "shop", service: "web" },
      ...{ node: "n2", revision: 2, index: 7, isAgreed: false },
      message: `${why} Attempt ${n}, in 1 s.`,
      failure: { reason: "unknown", message: why, details: {} },
    }),
  );
  const { warnings } = await runUp(t, [], [], events);
  t.strictSame(warnings, [
    `warning: n2 could not start web, which runs on other nodes: ${why}\nSee: skein events web\n`,
  ]);
});

t.test("a repair does not end with the failure of the revision that it replaced", async (t) => {
  const events = [1, 2].map((revision) => ({
    ...{ type: "Warning", reason: "Restarted", message: `Revision ${revision} exited.` },
    ...{ object: "task/shop/web.1", namespace: "shop", service: "web", node: `n${revision}` },
    revision,
  }));
  const notes: string[] = [];
  const session = {
    client: { call: async () => ({ events }) },
    note: (text: string) => notes.push(text),
  };
  const changes = [
    { namespace: "shop", name: "web", action: "update" as const, details: [], revision: 2 },
  ];
  await warnOfEvents(session as never, {
    namespace: "shop",
    sinceMs: 0,
    hasFailed: false,
    changes,
  });
  t.strictSame(notes, ["warning: web on n2: Revision 2 exited.\n"]);
});

t.test("up prints each warning event of its rollout once", async (t) => {
  const warning = (reason: string, message: string, more: Partial<EventView> = {}): EventView => ({
    ...{ id: message, time: "2026-01-01T00:00:00Z", type: "Warning", reason, message },
    ...{ object: "task/shop/web.1", objectId: "t1", namespace: "shop", service: "web" },
    ...{ node: "n1", revision: 2, index: 7, isAgreed: false, ...more },
  });
  const events = [
    warning("Pending", "The progress has shown this."),
    warning("HookFailed", "The hook of web.1 failed."),
    warning("HookFailed", "The hook of web.2 failed.", { object: "task/shop/web.2" }),
    warning("HookFailed", "Not part of this rollout.", { service: "other" }),
    warning("NodeSuspect", "Not about this project.", { namespace: null, service: null }),
    warning("VolumeUnexpected", "It is new.", { object: "volume/data", service: null }),
  ];
  const { warnings } = await runUp(t, [], [], events);
  t.strictSame(warnings, [
    "warning: web on n1: The hook of web.2 failed.\n",
    "warning: volume/data: It is new.\n",
  ]);
});
