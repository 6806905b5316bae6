// Code that needs routes, ports or host aliases finds them, whichever object declares them.

import { LocalTasks } from "../../src/agent/local-tasks.ts";
import { TokenScope } from "../../src/api/server/rbac/scope.ts";
import { serviceViews } from "../../src/api/views/service-views.ts";
import { awaitAndReport } from "../../src/cli/rollout/closing-report.ts";
import { checkReachability } from "../../src/features/diagnostics/network/io/reach-view.ts";
import { needsOpenPorts } from "../../src/features/firewall/open-ports.ts";
import { ingressHandlers } from "../../src/features/ingress/ingress-handlers.ts";
import { clusterHandlers } from "../../src/features/nodes/cluster-handlers.ts";
import { listRulesOf } from "../../src/model/state/routes/backends.ts";
import { quietSession } from "../cli/views.ts";
import { type Difference, testParity } from "./table.ts";
import type { Workload } from "./workload.ts";

/** Routes a.test to port 8080 of the containers. Pods get a Service with another name and port. */
async function deployBehindIngress(web: Workload): Promise<void> {
  const service =
    web.kind === "Compose"
      ? { name: "web", port: { number: 8080 } }
      : { name: "front", port: { number: 80 } };
  const paths = [{ path: "/", pathType: "Prefix", backend: { service } }];
  await applyService(web, "ClusterIP");
  await web.api.apply({
    apiVersion: "networking.k8s.io/v1",
    kind: "Ingress",
    metadata: { name: "web" },
    spec: { rules: [{ host: "a.test", http: { paths } }] },
  });
  await web.deploy({
    service: { expose: [8080] },
    container: { ports: [{ name: "http", containerPort: 8080 }] },
  });
}

async function applyService({ kind, api }: Workload, type: string, port = 80): Promise<void> {
  if (kind === "Compose") return;
  const spec = { type, selector: { app: "web" }, ports: [{ port, targetPort: "http" }] };
  await api.apply({ apiVersion: "v1", kind: "Service", metadata: { name: "front" }, spec });
}

const readyWhenRunning: Difference = {
  expected: [],
  reason: "as in Kubernetes, a container without a readiness probe is ready when it runs",
  doc: "docs/kubernetes/workloads.md#probes",
};

testParity([
  {
    situation: "the routes of a service include an Ingress, with the container's port",
    run: async (web) => {
      await deployBehindIngress(web);
      const { state } = web.cluster;
      return [...state.services.values()]
        .flatMap((service) => listRulesOf(state, service))
        .map(({ host, port }) => ({ host, port }));
    },
    expected: [{ host: "a.test", port: 8080 }],
  },
  {
    situation: "without a health check, a task waits for the port that an Ingress leads to",
    run: async (web) => {
      await deployBehindIngress(web);
      const endpoints = [{ target: 8080, address: "127.0.0.1", port: 8080 }];
      const state = { kind: "running", startedAtMs: 0 } as const;
      return web.serving().flatMap(({ id, nodeId }) => {
        const local = new LocalTasks(nodeId, web.api.deps.state);
        local.refresh();
        return local
          .healthTargets([{ id, taskId: id, labels: {}, endpoints, hostPorts: [], state }])
          .flatMap((check) => ("ports" in check ? check.ports.map(({ target }) => target) : []));
      });
    },
    expected: [8080],
    differences: { Deployment: readyWhenRunning, StatefulSet: readyWhenRunning },
  },
  {
    situation: "up reports the certificate, firewall and discovery of a service behind an Ingress",
    run: async (web) => {
      await deployBehindIngress(web);
      const { deps } = web.api;
      const routes = await ingressHandlers.listRoutes.handle({ query: {} } as never, deps);
      const certificate = {
        state: "failing",
        problem: { cause: "No DNS record.", remedy: "Add one." },
      };
      const responses: Record<string, unknown> = {
        status: { closedPorts: [] },
        listRoutes: routes.map((route) => ({ ...route, certificate })),
        listEvents: { events: [] },
        storageWarnings: [],
        blockedPorts: needsOpenPorts(web.cluster.state, "default") ? ["port 80 is blocked"] : [],
        nameless: ["no service discovery"],
      };
      const notes: string[] = [];
      const client = { call: async (route: string) => responses[route] };
      await awaitAndReport(quietSession(client as never, { note: (text) => notes.push(text) }), {
        namespaces: ["default"],
        warnings: [],
        sinceMs: 0,
        printResult: () => undefined,
        waitTimeoutMs: undefined,
        follow: async () => serviceViews(deps.facts()),
      });
      return notes;
    },
    expected: [
      "warning: the certificate of a.test: No DNS record. Add one.\n",
      "warning: port 80 is blocked\n",
      "warning: no service discovery\n",
    ],
  },
  {
    situation: "a token sees which of its own published ports are closed, and no others",
    run: async (web) => {
      await applyService(web, "LoadBalancer", 9000);
      await web.deploy({ service: { ports: ["9000:8080"] } });
      const closedPorts = [9000, 9001].map((port) => ({
        node: "n1",
        port,
        isHttp: false,
        message: "in use",
      }));
      const status = { unsettled: [], closedPorts };
      const scope = new TokenScope(
        { role: "deploy", namespaces: ["default"] },
        web.api.deps.facts(),
      );
      const { permission } = clusterHandlers.status;
      return (
        "filter" in permission &&
        permission.filter(status as never, scope).closedPorts.map(({ port }) => port)
      );
    },
    expected: [9000],
  },
  {
    situation: "why --to looks a name up in the task's /etc/hosts",
    run: async (web) => {
      await web.deploy({
        service: { extra_hosts: ["legacy:192.0.2.7"] },
        pod: { hostAliases: [{ ip: "192.0.2.7", hostnames: ["old", "legacy"] }] },
      });
      const { facts, signal } = web.api.deps;
      const { verdicts } = await checkReachability(
        { ...facts(), signal, probeNode: async () => undefined },
        { service: web.key },
        { host: "legacy", port: 5432, protocol: "tcp" },
      );
      return verdicts.map(({ message }) => message.split(". ")[0]);
    },
    expected: ["Its /etc/hosts maps legacy to 192.0.2.7"],
  },
]);
