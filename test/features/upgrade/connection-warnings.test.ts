import t from "tap";
import type { Session } from "../../../src/cli/session/session.ts";
import {
  checkOldProxyLimit,
  warnOfLostConnections,
} from "../../../src/cli/upgrade/connection-warnings.ts";
import { oldProxiesMax } from "../../../src/model/state/old-proxies.ts";
import { nodeDetail, quietSession } from "../../cli/views.ts";

const tasks = [
  { namespace: "mq", service: "broker", node: "n1", listens: ["5672"] },
  { namespace: "mq", service: "broker", node: "n2", listens: ["5672"] },
  { namespace: "shop", service: "db", node: "n1", listens: ["5432"] },
  { namespace: "shop", service: "near", node: "n1", listens: [] },
  { namespace: "shop", service: "far", node: "n3", listens: [] },
  { namespace: "solo", service: "web", node: "n2", listens: ["80"] },
].map((task) => ({ ...task, status: "running" }));

/** Returns the warnings before the named nodes restart. */
async function warn(names: string[], outboundOnly?: string) {
  const services = new Map(
    tasks.map(({ namespace, service: name }) => [name, { namespace, name, spec: { namespace } }]),
  );
  const describe = (name: string) =>
    nodeDetail({ name, runtime: "docker 28", isDialOutOnly: name === outboundOnly });
  const call = async (route: string, request: { params: { node: string } }) => {
    if (route === "listNodes") return ["n1", "n2", "n3"].map(describe);
    if (route === "getNode") return describe(request.params.node);
    return route === "listTasks" ? tasks : [...services.values()];
  };
  const notes: string[] = [];
  const client = { call } as unknown as Session["client"];
  const session = quietSession(client, { note: (text) => notes.push(text) });
  await warnOfLostConnections(session, names);
  return notes.join("");
}

t.test("an upgrade names the services whose connections the daemons relay", async (t) => {
  t.equal(await warn(["n1", "n2", "n3"]), "");
  t.match(await warn(["n1"], "n2"), /outbound-only n2.*affect: mq\/broker\n/);
});

t.test("an upgrade leaves room for a rollback, which is never refused", async (t) => {
  const check = (count: number, mayDefer: boolean) => {
    const notes: string[] = [];
    const proxy = { node: "n1", pid: 1, replacedAt: "2027-01-01T00:00:00Z" };
    const oldProxies = Array.from({ length: count }, () => proxy);
    checkOldProxyLimit(
      { note: (text) => notes.push(text) },
      { oldProxies },
      { nodes: ["n1"], mayDefer },
    );
    return notes.join("");
  };
  t.equal(check(oldProxiesMax - 2, false), "");
  t.throws(() => check(oldProxiesMax - 1, false), /skein node close-old-proxies n1/);
  t.equal(check(oldProxiesMax - 1, true), "");
  t.match(check(oldProxiesMax, true), /the current proxy stays there/);
});
