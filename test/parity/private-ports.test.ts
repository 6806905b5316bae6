// A database's port answers only private clients, until the manifest says that it is public.

import { AllowList } from "../../src/model/spec/network/allow-list.ts";
import { planRoutes } from "../../src/proxy/index.ts";
import { service } from "../features/alerts/routes.ts";
import { testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

type Mode = "ingress" | "host";

const clients = ["192.168.1.9", "203.0.113.9"];
const onlyPrivate = ["192.168.1.9"];

async function publish(web: Workload, mode: Mode, { isPublic = false, image = "web:1" } = {}) {
  const address = isPublic ? "0.0.0.0" : undefined;
  const containerPort = { name: "sql", containerPort: 5432 };
  const hostPort = mode === "host" ? { hostPort: 15_432, hostIP: address } : {};
  await web.deploy({
    image,
    service: { ports: [{ target: 5432, published: 15_432, mode, host_ip: address }] },
    container: { ports: [{ ...containerPort, ...hostPort }] },
  });
  if (web.kind === "Compose" || mode === "host") return;
  const annotations = isPublic ? { "skein.internal/public": "true" } : {};
  await web.api.apply({
    ...service({ type: "LoadBalancer", ports: [{ port: 15_432, targetPort: "sql" }] }),
    metadata: { name: "web", labels: { image: image.replace(":", "-") }, annotations },
  });
}

/** Lists the clients that the node of the replica admits. */
function listAdmitted(web: Workload, mode: Mode): readonly string[] {
  web.api.sync();
  const [task] = web.serving();
  if (task === undefined) throw new Error("No replica serves.");
  const table = planRoutes({ ...web.api.deps.facts(), self: task.nodeId });
  const entries = mode === "host" ? (table.names?.privatePorts ?? []) : table.publishedPorts;
  const allow = entries.find(({ port }) => port === 15_432)?.allow;
  return clients.filter((client) => allow === undefined || new AllowList(allow).has(client));
}

for (const mode of ["ingress", "host"] as const) {
  testParity([
    {
      situation: `a database's port in mode ${mode} is private until it is said to be public`,
      run: async (web) => {
        await publish(web, mode);
        const byDefault = listAdmitted(web, mode);
        await publish(web, mode, { isPublic: true });
        return { byDefault, whenPublic: listAdmitted(web, mode) };
      },
      expected: { byDefault: onlyPrivate, whenPublic: clients },
    },
    {
      situation: `an upgrade leaves a port in mode ${mode} open until the next deploy`,
      run: async (web) => {
        const { cluster } = web;
        cluster.state = { ...cluster.state, rules: 9 };
        await publish(web, mode);
        const [before] = web.serving();
        cluster.upgrade();
        web.run();
        const afterUpgrade = listAdmitted(web, mode);
        const keepsTask = web.serving()[0]?.id === before?.id;
        await publish(web, mode, { image: "web:2" });
        return { afterUpgrade, keepsTask, afterDeploy: listAdmitted(web, mode) };
      },
      expected: { afterUpgrade: clients, keepsTask: true, afterDeploy: onlyPrivate },
    },
  ]);
}
