import { nodeId } from "../../src/lib/index.ts";
import { templateOf } from "../../src/model/state/index.ts";
import { planTable } from "../../src/proxy/route-planner.ts";
import { ingress, service } from "../features/alerts/routes.ts";
import { rollBack } from "./operations.ts";
import { testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

/** Publishes the container port as 8000 and as web.test. Pods give it a name for that. */
async function deployOn(web: Workload, port: number, image: string): Promise<void> {
  const ports = [{ port: 8000, targetPort: "http" }];
  const published = service({ type: "LoadBalancer", allocateLoadBalancerNodePorts: false, ports });
  if (web.kind !== "Compose") await web.api.apply(published, ingress("web", 8000));
  await web.deploy({
    image,
    replicas: 2,
    service: { ports: [`8000:${port}`], "x-ingress": [`web.test:${port}`] },
    container: { ports: [{ name: "http", containerPort: port }] },
  });
}

/** The container ports to which the proxy sends the traffic of the published port, and the route. */
function routedPorts({ cluster }: Workload): number[][] {
  for (const task of cluster.state.tasks.values()) {
    const tcp = [...(templateOf(cluster.state, task)?.exposedPorts ?? [])];
    const address = "172.17.0.2";
    const endpoints = tcp.map((port) => ({ target: port, address, port }));
    cluster.setStatus(task.id, { endpoints, network: { address, tcp, udp: [] } });
  }
  const { state, observations } = cluster;
  const { ports, hostRoutes } = planTable({ state, observations, self: nodeId("n1") });
  return [...ports.values(), ...hostRoutes.values()]
    .flat()
    .map(({ backend }) => [...new Set(backend.endpoints.map(({ target }) => target))]);
}

testParity([
  {
    situation: "old replicas keep their traffic while an update to another container port fails",
    run: async (web) => {
      await deployOn(web, 80, "web:1");
      await deployOn(web, 81, "hangs:1");
      const stalled = routedPorts(web);
      await deployOn(web, 82, "crashes:1");
      return { stalled, failed: routedPorts(web) };
    },
    expected: { stalled: [[80], [80]], failed: [[80], [80]] },
  },
  {
    situation: "a rollback restores the container port, and a second one undoes that",
    run: async (web) => {
      await deployOn(web, 80, "web:1");
      await deployOn(web, 81, "web:2");
      return [1, 2].map(() => {
        rollBack(web);
        web.run();
        return routedPorts(web);
      });
    },
    expected: [
      [[80], [80]],
      [[81], [81]],
    ],
  },
]);
