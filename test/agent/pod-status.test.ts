import t from "tap";
import {
  buildHealthTargets,
  canStartContainer,
  isContainerComplete,
  type ServiceExposure,
} from "../../src/agent/pod.ts";
import { aggregatePodHealth, buildContainerStatuses, isPodUp } from "../../src/agent/pod-status.ts";
import type { Container } from "../../src/agent/runtime/index.ts";
import type { TaskHealth } from "../../src/model/state/index.ts";
import { template } from "../builders.ts";
import {
  container,
  endpoint,
  exited,
  health,
  healthCheck,
  noRestart,
  podContainer,
  podTemplate,
} from "./containers.ts";

const pod = podTemplate({ setup: { role: "init", healthCheck }, log: { healthCheck } });
const statusesOf = (...containers: Container[]) =>
  buildContainerStatuses(pod, undefined, containers, () => undefined);
const interrupted = exited(0, { isInterrupted: true });

t.test(
  "only a non-init container with a health check is starting before its first probe",
  async (t) => {
    t.strictSame(
      statusesOf(podContainer("setup"), podContainer("web"), podContainer("log")).map(
        (each) => each.health,
      ),
      ["none", "none", "starting"],
    );
  },
);

t.test("a container has succeeded if it exited 0 without being interrupted", async (t) => {
  t.strictSame(
    statusesOf(
      podContainer("setup", exited(0)),
      podContainer("web", exited(1)),
      podContainer("log", interrupted),
    ).map((each) => each.state),
    ["succeeded", "failed", "failed"],
  );
});

t.test("a pod is up while its main container runs and no sidecar has failed", async (t) => {
  t.equal(isPodUp(statusesOf(podContainer("web"), podContainer("log", exited(0)))), true);
  t.equal(isPodUp(statusesOf(podContainer("web"), podContainer("log", exited(1)))), false);
  t.equal(isPodUp(statusesOf(podContainer("web", exited(0)), podContainer("log"))), false);
});

t.test("a pod has the worst health of its containers", async (t) => {
  const order = ["none", "healthy", "starting", "unhealthy"] as const;
  const all = order.map(
    (health) => ({ name: "", role: "main", state: "running", health }) as const,
  );
  t.strictSame(
    order.map((_, i) => aggregatePodHealth(all.slice(0, i + 1))),
    order,
  );
});

t.test(
  "an init container, or a sidecar that need not restart, is complete after exit code 0",
  async (t) => {
    const once = template({ restart: noRestart });
    t.equal(isContainerComplete({ role: "init", template: template() }, exited(0)), true);
    t.equal(isContainerComplete({ role: "init", template: once }, interrupted), false);
    t.equal(isContainerComplete({ role: "companion", template: once }, exited(0)), true);
    t.equal(isContainerComplete({ role: "companion", template: template() }, exited(0)), false);
    t.equal(isContainerComplete({ role: "main", template: once }, exited(0)), false);
  },
);

t.test("a container waits until its dependencies run and, if checked, are healthy", async (t) => {
  const next = {
    name: "last",
    role: "companion",
    template: template(),
    startsAfterHealthy: ["web", "log"],
  } as const;
  const canStart = (containers: Container[], known: Record<string, TaskHealth>) =>
    canStartContainer(
      { healthOf: (id) => known[id] && health(known[id]) },
      pod,
      next,
      new Map(containers.map((each) => [each.id, each])),
    );
  const [web, log] = [podContainer("web"), podContainer("log")];
  t.equal(canStart([web, log], { log: "healthy" }), true);
  t.equal(canStart([web, log], {}), false);
  t.equal(canStart([log], { log: "healthy" }), false);
  t.equal(canStart([podContainer("web", exited(0)), log], { log: "healthy" }), false);
  const withImageCheck = { ...web, imageHealth: { status: "starting", message: "" } } as const;
  t.equal(canStart([withImageCheck, log], { log: "healthy", web: "starting" }), false);
});

t.test(
  "a sidecar is probed on the endpoints of the main container of the same attempt",
  async (t) => {
    const others = [
      container("old", { name: "web", restarts: 1, endpoints: [endpoint(1)] }),
      podContainer("setup"),
      podContainer("unknown"),
      podContainer("log"),
    ];
    const target = { containerId: "log", spec: healthCheck, startedAtMs: 100, host: "localhost" };
    const endpoints = [endpoint(80)];
    t.strictSame(buildHealthTargets(pod, [...others, { ...podContainer("web"), endpoints }]), [
      { ...target, endpoints },
    ]);
    const ingress = [{ host: "a.example", path: "/", port: 80 }];
    t.strictSame(buildHealthTargets(pod, others, { ports: [], ingress }), [
      { ...target, endpoints: [] },
    ]);
    t.strictSame(buildHealthTargets(pod, [podContainer("log", exited(1))]), []);
  },
);

t.test(
  "without a health check, the main container's published and ingress TCP ports are probed",
  async (t) => {
    const endpoints = [80, 81, 82, 83].map(endpoint);
    const containers = ["web", "log"].map((name) => ({ ...podContainer(name), endpoints }));
    const targetsOf = (protocol: "tcp" | "udp") => {
      const access: ServiceExposure = {
        ports: [{ target: 81, protocol: "tcp", mode: "ingress", appProtocol: "auto" }],
        ingress: [{ host: "a.example", path: "/", port: 80 }],
      };
      return buildHealthTargets(
        {
          ...podTemplate({ log: {} }),
          hostPorts: [{ target: 82, protocol, mode: "host", appProtocol: "auto" }],
        },
        containers,
        access,
      );
    };
    const web = { containerId: "web", startedAtMs: 100 };
    t.strictSame(targetsOf("tcp"), [{ ...web, ports: endpoints.slice(0, 3), hasUdp: false }]);
    t.strictSame(targetsOf("udp"), [{ ...web, ports: endpoints.slice(0, 2), hasUdp: true }]);
  },
);

t.test("a task without ingress is probed with the host localhost", async (t) => {
  const spec = { ...healthCheck, test: { kind: "http", port: 80, path: "/" } } as const;
  t.strictSame(buildHealthTargets(template({ healthCheck: spec }), [container("a")]), [
    { containerId: "a", spec, startedAtMs: 100, endpoints: [], host: "localhost" },
  ]);
});
