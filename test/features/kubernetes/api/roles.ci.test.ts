// Tries every resource and verb with every role, in the token's own namespace and in another.

import t from "tap";
import { endpointsOf } from "../../../../src/features/kubernetes/api/endpoints.ts";
import { apiVersionOf } from "../../../../src/features/kubernetes/object.ts";
import type { Grant } from "../../../../src/model/state/index.ts";
import { template as taskTemplate } from "../../../builders.ts";
import { type Document, KubeHarness } from "../harness.ts";
import { template } from "../workloads/manifests.ts";
import { namespace, openWatch } from "./watch-client.ts";

const timeout = 240_000;
t.setTimeout(timeout);

const hidden = "hunter2hunter2";
const container = {
  env: [{ name: "KEY", value: hidden }],
  args: [hidden],
  resources: { requests: { cpu: "1m" } },
};
const selector = { matchLabels: { app: "web" } };
const workload = { spec: { selector, template: template(container) } };
const job = { spec: { template: template(container, { restartPolicy: "Never" }) } };
const binding = { roleRef: { kind: "ClusterRole", name: "clusterrole" } };
const accessModes = ["ReadWriteOnce"];

/** The content of an object of each kind that needs some. */
const contents = (host: string): Record<string, object> => ({
  Pod: { spec: template(container).spec },
  Deployment: workload,
  ReplicaSet: workload,
  StatefulSet: workload,
  DaemonSet: workload,
  ReplicationController: { spec: { template: template(container) } },
  Job: job,
  CronJob: { spec: { schedule: "0 0 1 1 *", jobTemplate: job } },
  Service: { spec: { selector: { app: "web" }, ports: [{ port: 80 }] } },
  ConfigMap: { data: { key: hidden } },
  Secret: { stringData: { key: hidden } },
  Ingress: {
    spec: {
      rules: [
        {
          host,
          http: {
            paths: [
              {
                path: "/",
                pathType: "Prefix",
                backend: { service: { name: "service", port: { number: 80 } } },
              },
            ],
          },
        },
      ],
    },
  },
  IngressClass: { spec: { controller: "example.com/a" } },
  GatewayClass: { spec: { controllerName: "example.com/a" } },
  Gateway: {
    spec: { gatewayClassName: "any", listeners: [{ name: "http", port: 80, protocol: "HTTP" }] },
  },
  HTTPRoute: {
    spec: {
      parentRefs: [{ name: "gateway" }],
      hostnames: [`route.${host}`],
      rules: [
        {
          filters: [
            {
              type: "RequestHeaderModifier",
              requestHeaderModifier: { set: [{ name: "Key", value: hidden }] },
            },
          ],
          backendRefs: [{ name: "service", port: 80 }],
        },
      ],
    },
  },
  NetworkPolicy: { spec: { podSelector: {}, ingress: [{}] } },
  HorizontalPodAutoscaler: {
    spec: {
      scaleTargetRef: { apiVersion: "apps/v1", kind: "Deployment", name: "none" },
      maxReplicas: 2,
    },
  },
  PodDisruptionBudget: { spec: { selector, minAvailable: 0 } },
  PriorityClass: { value: 1 },
  RoleBinding: binding,
  ClusterRoleBinding: binding,
  PersistentVolumeClaim: { spec: { accessModes, resources: { requests: { storage: "1Gi" } } } },
  PersistentVolume: {
    spec: { accessModes, capacity: { storage: "1Mi" }, hostPath: { path: "/srv/a" } },
  },
  StorageClass: { provisioner: "kubernetes.io/no-provisioner" },
});

function sample(
  resource: KubeHarness["resources"][number],
  namespace: string,
  name = resource.kind.toLowerCase(),
): Document {
  const metadata = {
    name,
    ...(resource.isNamespaced && { namespace }),
    annotations: { note: hidden },
  };
  const { kind } = resource;
  return {
    apiVersion: apiVersionOf(resource),
    kind,
    metadata,
    ...contents(`${name}.${namespace}.example`)[kind],
  };
}

async function populate(kube: KubeHarness): Promise<void> {
  for (const name of ["own", "foreign"]) {
    await kube.apply(namespace(name));
    for (const resource of kube.resources)
      if (resource.stored) await kube.apply(sample(resource, name));
    kube.cluster.put({
      namespace: name,
      name: "compose",
      template: taskTemplate({ environment: { KEY: hidden } }),
    });
  }
  kube.run();
}

const grants: readonly Grant[] = [
  { role: "admin" },
  { role: "deploy" },
  { role: "viewer" },
  { role: "deploy", namespaces: ["own"] },
  { role: "viewer", namespaces: ["own"] },
];

/** The rules as the manual states them. */
function isAllowed(
  { role, namespaces }: Grant,
  verb: string,
  path: string,
  scope: string,
): boolean {
  if (role === "admin") return true;
  if (namespaces && (scope === "foreign" || /^(clusterrole|persistentvolumes)/.test(path)))
    return false;
  if (/get|list|watch/.test(verb) && !/exec|attach|portforward/.test(path))
    return path !== "secrets" || role === "deploy";
  return role === "deploy" && scope !== "cluster" && path !== "resourcequotas";
}

const methods = {
  get: "GET",
  list: "GET",
  watch: "GET",
  create: "POST",
  update: "PUT",
  patch: "PATCH",
  delete: "DELETE",
  deletecollection: "DELETE",
};

t.test(
  "requests and access reviews follow the token's role and namespaces",
  { timeout },
  async (t) => {
    await using kube = await KubeHarness.start();
    await populate(kube);
    const tokens = grants.map((grant) => ({ grant, token: kube.createToken(grant) }));
    const wrong: string[] = [];
    let count = 0;
    for (const resource of kube.resources) {
      const { kind, group, plural } = resource;
      for (const scope of resource.isNamespaced || kind === "Namespace"
        ? ["own", "foreign"]
        : ["cluster"]) {
        const object = sample(resource, scope, { Namespace: scope, Node: "n1" }[kind]);
        const { name } = object.metadata;
        const collection = kube.pathOf(sample(resource, scope, ""));
        for (const { path, subresource, verbs, type } of endpointsOf(resource)) {
          const url = `${collection}/${name}/${subresource}`;
          const live = (await kube.request("GET", url)).body;
          for (const verb of verbs) {
            const isNamed = subresource !== "" || !/list|watch|create|collection/.test(verb);
            if (kind === "Namespace" && /list|watch/.test(verb) && scope === "foreign") continue;
            const created = subresource
              ? { apiVersion: apiVersionOf(type), kind: type.kind, metadata: { name } }
              : kind === "Namespace"
                ? object
                : sample(resource, scope, "new");
            const bodies: Record<string, object> = {
              create: created,
              update: live,
              patch: subresource
                ? { spec: { replicas: 2 } }
                : { metadata: { labels: { name: "own" } } },
            };
            const contentType =
              verb === "patch" ? "application/merge-patch+json" : "application/json";
            let adminStatus = 0;
            for (const { grant, token } of tokens) {
              const target = `${isNamed ? url : collection}?dryRun=All&watch=${verb === "watch"}&fieldSelector=metadata.name=${name}`;
              const { status, body } = await kube.open(methods[verb], target, {
                token,
                contentType,
                body: bodies[verb],
              });
              await (verb === "watch" ? body?.cancel() : Array.fromAsync(body ?? []));
              adminStatus ||= status;
              const resourceAttributes = {
                verb,
                group,
                resource: plural,
                subresource,
                namespace: scope,
                name,
              };
              const review = await kube.request(
                "POST",
                "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
                { token, body: { spec: { resourceAttributes } } },
              );
              const expected = isAllowed(grant, verb, path, scope);
              count += 1;
              // A derived kind has no such object, a session needs an upgrade, and the namespaces are in use.
              const mayFail = !resource.stored || /exec|attach|portforward|namespaces/.test(path);
              const isAsExpected = expected
                ? status === adminStatus &&
                  (status < 300 || (mayFail && [400, 404, 409].includes(status)))
                : status === 403;
              if (!isAsExpected || review.body.status.allowed !== expected)
                wrong.push(`${JSON.stringify(grant)} ${verb} ${path} in ${scope}: ${status}`);
            }
          }
        }
      }
    }
    t.strictSame(wrong, []);
    t.ok(count > 2_000, `${count} requests were tried`);
  },
);

t.test(
  "lists and tables show no values to viewers, and nothing of a foreign namespace",
  async (t) => {
    await using kube = await KubeHarness.start();
    await populate(kube);
    for (const grant of grants) {
      const token = kube.createToken(grant);
      const leaks = { values: new Set<string>(), foreign: new Set<string>() };
      for (const resource of kube.resources) {
        const path = kube.pathOf(sample(resource, "own", "")).replace("/namespaces/own/", "/");
        for (const as of ["", ";as=Table;v=v1", ";as=PartialObjectMetadataList;v=v1"]) {
          const text = await (
            await kube.open("GET", `${path}?includeObject=Object`, {
              token,
              accept: `application/json${as}`,
            })
          ).text();
          if (text.includes(hidden) || text.includes(btoa(hidden))) leaks.values.add(resource.kind);
          if (text.includes("foreign")) leaks.foreign.add(resource.kind);
        }
      }
      t.equal(
        leaks.values.size > 0,
        grant.role !== "viewer",
        `${grant.role} sees values in: ${[...leaks.values]}`,
      );
      t.equal(
        leaks.foreign.size > 0,
        grant.namespaces === undefined,
        `${grant.namespaces} sees foreign: ${[...leaks.foreign]}`,
      );
    }
  },
);

t.test("a watch of all namespaces is filtered and masked like a list", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(namespace("own"), namespace("foreign"));
  const token = kube.createToken({ role: "viewer", namespaces: ["own"] });
  const next = await openWatch(kube, "/apis/apps/v1/deployments", { token });
  for (const name of ["foreign", "own"])
    await kube.apply({
      apiVersion: "apps/v1",
      kind: "Deployment",
      metadata: { name, namespace: name },
      ...workload,
    });
  const { object } = await next();
  t.equal(object.metadata.name, "own");
  t.notMatch(JSON.stringify(object), hidden);
});

t.test("a deploy token can neither create nor enter a privileged pod", async (t) => {
  await using kube = await KubeHarness.start();
  const token = kube.createToken({ role: "deploy" });
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    ...template({ securityContext: { privileged: true } }),
    metadata: { name: "root" },
  };
  for (const query of ["", "dryRun=All"])
    t.equal((await kube.tryApply(pod, { token, query })).status, 403);
  await kube.apply(pod);
  kube.run();
  for (const session of ["exec?command=sh", "attach", "portforward"])
    t.equal(
      (await kube.request("GET", `${kube.pathOf(pod)}/${session}`, { token })).status,
      403,
      session,
    );
});
