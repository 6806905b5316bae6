import t from "tap";
import { buildHealthTargets } from "../../../src/agent/pod.ts";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { taskId } from "../../../src/lib/index.ts";
import type { HealthCheckSpec, IngressRule } from "../../../src/model/spec/index.ts";
import { template } from "../../builders.ts";

const container: Container = {
  id: "c1",
  taskId: taskId("t1"),
  labels: {},
  state: { kind: "running", startedAtMs: 1 },
  endpoints: [],
  hostPorts: [],
};

function hostHeaderFor(ingress: IngressRule[], host?: string): unknown {
  const test = { kind: "http", port: 80, path: "/", ...(host === undefined ? {} : { host }) };
  const times = { intervalMs: 1, timeoutMs: 1, retries: 1, startPeriodMs: 0, startIntervalMs: 1 };
  const healthCheck = { test, ...times } as HealthCheckSpec;
  const [target] = buildHealthTargets(template({ healthCheck }), [container], {
    ports: [],
    ingress,
  });
  return target !== undefined && "host" in target ? target.host : undefined;
}

t.test("an HTTP check uses an ingress host as its Host header", async (t) => {
  const rule = (host: string, port = 80): IngressRule => ({ host, path: "/", port });
  t.equal(hostHeaderFor([]), "localhost", "without ingress");
  t.equal(
    hostHeaderFor([rule("admin.example.com", 81), rule("a.com")]),
    "a.com",
    "prefers the checked port",
  );
  t.equal(hostHeaderFor([rule("admin.example.com", 81)]), "admin.example.com");
  t.equal(hostHeaderFor([rule("*.example.com"), rule("example.com")]), "example.com");
  t.equal(hostHeaderFor([rule("*.example.com")]), "www.example.com", "expands a wildcard");
  t.equal(
    hostHeaderFor([rule("a.com")], "internal:8080"),
    "internal:8080",
    "an explicit host wins",
  );
});
