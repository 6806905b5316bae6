import t from "tap";
import type { AlertView } from "../../../src/api/contract/index.ts";
import { scaleAction } from "../../../src/features/alerts/actions.ts";
import {
  describeTaskWithAlerts,
  findServiceAlerts,
  mergeFindings,
  withSuggestedReplicas,
} from "../../../src/ui/model/index.ts";
import { alertRow, mirrorOf, put, task } from "./rows.ts";

t.test("a service's alerts include those of its tasks' unreachable nodes", async (t) => {
  const tasks = put(
    task("web.1"),
    task("web.2", { node: "n2", status: "unknown" }),
    task("web.3", { node: "n3", status: "unknown" }),
    task("web.4", { node: "n4", status: "unknown", desired: "stopped" }),
  );
  const relatedObjects = (...all: AlertView[]) =>
    findServiceAlerts("shop/web", mirrorOf({ tasks, attention: put(...all) })).map(
      ({ object }) => object,
    );
  const objects = ["node/n1", "node/n2", "node/n4", "service/shop/web"];
  t.strictSame(relatedObjects(...objects.map((each) => alertRow(each))), [
    "service/shop/web",
    "node/n2",
  ]);
  t.strictSame(relatedObjects(alertRow("cluster", { reason: "no_quorum" })), ["cluster"]);
  t.strictSame(relatedObjects(alertRow("cluster", { reason: "issuer_differs" })), []);
});

t.test("a service's alerts include its closed ports", async (t) => {
  const closed = (node: string, service: string) =>
    alertRow(node, { reason: "port_closed", id: `${node}:port_closed:port:80/tcp:${service}` });
  const all = [closed("node/n1", "shop/web"), closed("node/n2", "workshop/web")];
  t.strictSame(
    findServiceAlerts("shop/web", mirrorOf({ attention: put(...all) })),
    all.slice(0, 1),
  );
});

t.test("findings that differ only by node are merged", async (t) => {
  const findings = [
    ...["n1", "n2", "n10"].map((name) => `Service discovery is disabled on ${name}.`),
    "The disk of n1 takes 80 ms.",
    "The disk of n2 takes 90 ms.",
    "n1 cannot reach n2.",
    "n10 cannot reach n2.",
  ].map((message) => ({ severity: "warning", message, remedy: "" }) as const);
  const merged = mergeFindings(findings, ["n1", "n2", "n10"]);
  t.strictSame(merged[0], { ...findings[0], alsoOn: ["n2", "n10"] });
  t.strictSame(
    merged.slice(1),
    findings.slice(3).map((each) => ({ ...each, alsoOn: [] })),
  );
});

t.test("a task that awaits its port is starting, and failing once it has an alert", async (t) => {
  const waiting = task("web.1", { health: "starting", message: "Nothing listens on port 80." });
  const all = [waiting, task("web.2"), { ...waiting, service: "db" }];
  const marksWith = (...alerts: AlertView[]) =>
    all.map((each) => describeTaskWithAlerts(each, mirrorOf({ attention: put(...alerts) })).mark);
  t.strictSame(marksWith(), ["starting", "running", "starting"]);
  const notListening = alertRow("service/shop/web", { reason: "not_listening" });
  t.strictSame(marksWith(notListening), ["failed", "running", "starting"]);
});

t.test("scaling presets the count that the service's own alert suggests", async (t) => {
  const change = { kind: "scale", service: "shop/web", replicas: 4 } as const;
  const proposed = (...actions: AlertView["actions"]) =>
    withSuggestedReplicas(
      change,
      mirrorOf({ attention: put(alertRow("service/shop/web", { actions })) }),
    );
  const action = (service: string) => scaleAction(service as Parameters<typeof scaleAction>[0], 3);
  t.match(proposed(action("shop/web")), { replicas: 3 });
  t.strictSame([proposed(), proposed(action("shop/db"))], [change, change]);
});
