import { template } from "../builders.ts";
import { AlertHarness } from "../features/alerts/alert-harness.ts";
import { firstServing, neverReady, stopFirst, unstartable, waitsOf } from "./operations.ts";
import { type Difference, type Row, testParity } from "./table.ts";
import type { Kind, Settings, Workload } from "./workload.ts";

const secret = {
  apiVersion: "v1",
  kind: "Secret",
  metadata: { name: "db" },
  stringData: { user: "app" },
};

const lacksField: Difference = {
  expected: { fewest: 0, waits: [], alerts: [] },
  reason: "Compose has no such reference, so only the image changes",
  doc: "docs/how-to/update-a-service.md#checks-before-a-stop",
};

function holdsUpdate(fault: string, change: Settings, wait: string): Row {
  return {
    situation: `a replica with a volume keeps serving after an update with ${fault}`,
    alsoFor: ["Recreate"],
    run: async (web) => {
      await web.api.apply(secret);
      await web.deploy({ volume: "data" });
      const fewest = await web.deploy({ image: "web:2", ...change });
      const alerts = new AlertHarness(web.cluster).alerts().map(({ severity }) => severity);
      return { fewest, waits: waitsOf(web), alerts };
    },
    expected: { fewest: 1, waits: [wait], alerts: ["warning"] },
  };
}

function survivesRefusal(
  subject: string,
  settingsOf: (web: Workload) => Settings,
  alsoFor: readonly Kind[],
  replicas = 1,
): Row {
  return {
    situation: `${subject} returns and stays if the node cannot start its successor`,
    alsoFor,
    run: async (web) => {
      await web.deploy(settingsOf(web));
      await web.deploy({ image: "refused:1" });
      const fewestLater = web.run(1_800_000);
      const hasAlert = new AlertHarness(web.cluster).alerts().length > 0;
      await web.deploy({ image: "web:2" });
      return { fewestLater, hasAlert, fixed: web.servingImages() };
    },
    expected: { fewestLater: replicas, hasAlert: true, fixed: { "web:2": replicas } },
  };
}

testParity([
  {
    situation: "a good update replaces a replica that fills the node with its volume",
    alsoFor: ["Recreate"],
    run: async (web) => {
      await web.deploy({ volume: "data", cpus: 4 });
      await web.deploy({ image: "web:2" });
      return web.servingImages();
    },
    expected: { "web:2": 1 },
  },
  holdsUpdate("a missing image", unstartable["a missing image"], "image_unavailable"),
  holdsUpdate("500 CPUs", unstartable["500 CPUs"], "unplaceable"),
  holdsUpdate(
    "a constraint that no node meets",
    {
      deploy: { placement: { constraints: ["node.labels.disk == sdd"] } },
      pod: { nodeSelector: { disk: "sdd" } },
    },
    "unplaceable",
  ),
  ...[
    holdsUpdate(
      "a missing init image",
      { pod: { initContainers: [{ name: "init", image: "missing:1" }] } },
      "image_unavailable",
    ),
    holdsUpdate(
      "a missing ConfigMap",
      { container: { envFrom: [{ configMapRef: { name: "db" } }] } },
      "config_unavailable",
    ),
    holdsUpdate(
      "a missing key",
      {
        container: {
          env: [{ name: "A", valueFrom: { secretKeyRef: { name: "db", key: "usr" } } }],
        },
      },
      "config_unavailable",
    ),
    holdsUpdate("a missing account", { pod: { serviceAccountName: "db" } }, "config_unavailable"),
    holdsUpdate(
      "a missing claim",
      { pod: { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "date" } }] } },
      "awaiting_claim",
    ),
  ].map((row) => ({ ...row, differences: { Compose: lacksField } })),
  survivesRefusal("a replica with a volume", () => ({ replicas: 1, volume: "data" }), ["Recreate"]),
  survivesRefusal(
    "every replica",
    (web) => ({ replicas: 3, ...stopFirst(web) }),
    ["Recreate", "DaemonSet"],
    3,
  ),
  {
    situation: "a successor that cannot start keeps the data once its init container has run",
    alsoFor: ["Recreate"],
    run: async (web) => {
      await web.deploy({ volume: "data" });
      const init = { name: "migrate", role: "init", state: "succeeded", health: "none" } as const;
      await web.submit({ image: "crashes:1" });
      web.run(20_000);
      for (const { id, revision } of web.cluster.state.tasks.values())
        if (revision === 2) web.cluster.setStatus(id, { startFailures: 4, containers: [init] });
      web.run(300_000);
      return web.servingImages();
    },
    expected: {},
    differences: {
      Compose: {
        expected: { "web:1": 1 },
        reason: "`failure_action` rolls back every failed update",
        doc: "docs/how-to/update-a-service.md#rollbacks",
      },
    },
  },
  {
    situation: "an update waits for capacity that another service holds",
    alsoFor: ["Recreate", "DaemonSet"],
    run: async (web) => {
      web.cluster.put({
        mode: { kind: "global" },
        template: template({ reservations: { cpuMillis: 2_000 } }),
      });
      await web.deploy({ replicas: 3, cpus: 1, ...stopFirst(web) });
      return await web.deploy({ cpus: 3 });
    },
    expected: 3,
  },
  {
    situation: "a missing image uses none of the allowed unavailability",
    options: { nodes: ["n1", "n2", "n3", "n4"] },
    alsoFor: ["Recreate", "DaemonSet"],
    run: async (web) => {
      await web.deploy({ replicas: 4 });
      return await web.deploy({ image: "missing:1" });
    },
    expected: 4,
  },
  {
    situation: "an update continues when its Secret arrives, and needs no optional one",
    alsoFor: ["Recreate", "DaemonSet"],
    run: async (web) => {
      const envFrom = [{ secretRef: { name: "db" } }, { secretRef: { name: "x", optional: true } }];
      await web.deploy({ replicas: 3, ...stopFirst(web) });
      await web.deploy({ image: "web:2", container: { envFrom } });
      await web.api.apply(secret);
      web.run();
      return web.servingImages();
    },
    expected: { "web:2": 3 },
  },
  {
    situation: "a fix replaces replicas that never served",
    alsoFor: ["Recreate", "DaemonSet"],
    run: async (web) => {
      await web.deploy({ replicas: 3, ...neverReady, ...stopFirst(web) });
      await web.deploy({ image: "web:2" });
      return web.servingImages();
    },
    expected: { "web:2": 3 },
  },
  {
    situation: "a held update does not take a replica that is briefly unready",
    alsoFor: ["Recreate"],
    run: async (web) => {
      await web.deploy({ volume: "data" });
      await web.deploy({ image: "missing:1" });
      const { id } = firstServing(web);
      web.cluster.setStatus(id, { health: "unhealthy" });
      web.run(10_000);
      web.cluster.setStatus(id, { health: "healthy" });
      return web.servingImages();
    },
    expected: { "web:1": 1 },
  },
]);
