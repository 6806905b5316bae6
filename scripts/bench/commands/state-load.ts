// A load that reads and changes a cluster with many services, through every interface.

import { image, type Load, type Workspace } from "./workspace.ts";

const once = true;

const commands = [
  "status",
  "ls",
  "ps",
  "top",
  "why web0",
  "why https://web0.localhost/",
  "inspect web0",
  "history web0",
  "plan",
  "plan --kill m2",
  "export shop",
  "events",
  "audit",
  "route ls",
  "certificate ls",
  "secret ls",
  "volume ls",
  "image ls",
  "node ls",
  "logs --tail 5",
];
const apiPaths = ["/v1/status", "/v1/services", "/v1/tasks", "/v1/routes", "/metrics"];
/** What the overview, the events, a service's page and the volumes request. */
const dashboardRequests = {
  overview: "peek /v1/watch; api '/v1/figures?of=services'",
  events: "peek /v1/watch/events",
  service: "for page in '' /why /history; do api /v1/services/shop/web0$page; done",
  volumes: "api /v1/storage; api /v1/protected-volumes",
};

export const stateLoad: Load = { size: 26, unit: "services", run: timeState };

/** Half of the services are from Compose and half are Deployments. Few have a replica. */
async function timeState(workspace: Workspace, count: number): Promise<void> {
  const numbers = Array.from({ length: count / 2 }, (_, i) => i);
  workspace.write("key", "secret");
  workspace.write("compose.yaml", {
    name: "shop",
    services: Object.fromEntries(numbers.map((i) => [`web${i}`, createRoutedService(i)])),
    secrets: { key: { file: "key" } },
  });
  workspace.write("objects.json", {
    apiVersion: "v1",
    kind: "List",
    items: numbers.flatMap(listObjects),
  });
  await workspace.time("up with few replicas", "skein up", { once });
  await workspace.time("kubectl apply", "kubectl apply -f objects.json", { once });
  await workspace.runUntilSuccess(
    `test $(skein certificate ls | grep -c valid) -ge ${numbers.length}`,
  );
  for (const words of commands) await workspace.time(words, `skein ${words}`);
  // The exit status of `doctor` says what it has found.
  await workspace.time("doctor", "skein doctor | grep . || true");
  await workspace.time("completion", "skein __complete -- logs ''");
  for (const path of apiPaths) await workspace.time(`API: ${path}`, `api ${path}`);
  for (const [screen, line] of Object.entries(dashboardRequests))
    await workspace.time(`dashboard: ${screen}`, line);
  for (const words of ["get all", "get deployments -o yaml", "describe deployment app0"])
    await workspace.time(`kubectl ${words}`, `kubectl ${words}`);
  await workspace.time("helm list", "helm list -A");
  await workspace.time("scale", "skein scale web1=1", { once });
  const backup = "SKEIN_BACKUP_PASSPHRASE='a long passphrase' skein backup backup";
  await workspace.time("backup", backup, { once });
  await workspace.time("kubectl delete", "kubectl delete --wait=false -f objects.json", { once });
  await workspace.time("down with few replicas", "skein down -y", { once });
}

function createRoutedService(i: number) {
  return {
    image,
    secrets: ["key"],
    "x-ingress": [{ host: `web${i}.localhost`, port: 80 }],
    deploy: { replicas: i % 20 === 0 ? 1 : 0 },
  };
}

function listObjects(i: number): object[] {
  const metadata = { name: `app${i}` };
  const labels = { app: metadata.name };
  const containers = [{ name: "app", image, imagePullPolicy: "Never" }];
  const template = { metadata: { labels }, spec: { containers } };
  const spec = { replicas: 0, selector: { matchLabels: labels }, template };
  return [
    { apiVersion: "apps/v1", kind: "Deployment", metadata, spec },
    {
      apiVersion: "v1",
      kind: "Service",
      metadata,
      spec: { selector: labels, ports: [{ port: 80 }] },
    },
  ];
}
