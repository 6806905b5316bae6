import t from "tap";
import {
  findClosedPorts,
  probePublishedPorts,
} from "../../../src/features/diagnostics/doctor/published-ports.ts";
import { nodeId } from "../../../src/lib/index.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf } from "../../builders.ts";
import { reportEntry } from "../../model/state/reports.ts";
import { put } from "../../model/state/states.ts";

t.test("each node tries the external TCP ports of the next one", async (t) => {
  const names = ["n1", "n2", "n3"];
  const port = { target: 80, protocol: "tcp", mode: "ingress", appProtocol: "auto" } as const;
  const ports = [
    { ...port, published: 8080 },
    { ...port, published: 9000, count: 500 },
    { ...port, published: 5432, address: "127.0.0.99" },
    { ...port, published: 53, protocol: "udp" as const },
  ];
  const state = applyAll(
    [put({ ports, ingress: [{ host: "a.test", path: "/", port: 80 }] })],
    clusterOf(...names),
  );
  const observations = {
    ...noObservations,
    members: new Map(names.map((name) => [nodeId(name), { status: "alive", sinceMs: 0 } as const])),
    reports: new Map(names.map((name) => reportEntry(name))),
  };
  const probes = names.map((name) =>
    probePublishedPorts(
      { self: nodeId(name), state, observations },
      async ({ port }) => port === 8080,
    ),
  );
  const closed = [80, 9000, 9499];
  t.strictSame(
    await Promise.all(probes),
    ["n2", "n3", "n1"].map((to) => ({ to, closed })),
  );
  t.match(findClosedPorts("n1", { to: "n2", closed })[0]?.message, /^n1 .* 80, 9000, 9499 of n2/);
  t.strictSame(findClosedPorts("n1", { to: "n2", closed: [] }), []);
});
