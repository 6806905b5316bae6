// The defaults that keep access closed and finished work finished, from a manifest to its effect.

import type { Test } from "tap";
import { nodeId, serviceKey, taskId } from "../../src/lib/index.ts";
import { AllowList } from "../../src/model/spec/network/allow-list.ts";
import { planRoutes, type RoutePlan } from "../../src/proxy/index.ts";
import { AgentHarness } from "../agent/harness.ts";
import type { KubeHarness } from "../features/kubernetes/harness.ts";
import { causesOf } from "../features/kubernetes/inspect.ts";
import { application, ingress, manifest, rule } from "../features/kubernetes/routes/fixture.ts";
import { sendRequest } from "../proxy/fixtures/harness.ts";
import { startTlsHarness } from "../proxy/fixtures/tls-harness.ts";
import { type Project, testWays } from "./ways.ts";

const [local, outsider] = ["192.168.1.9", "203.0.113.9"];
const [office, home] = ["192.0.2.0/24", "198.51.100.0/24"];
const nginx = "nginx.ingress.kubernetes.io";
const rules = [rule("shop.test", "/", "web")];
/** No replica runs, so this is the response to a request that its route has admitted. */
const admitted = 503;

function withService(keys: object, more: object = {}): Project {
  return { file: { services: { web: { image: "web:1", ...keys } }, ...more } };
}

function loadBalancer(port: number, targetPort: number) {
  const spec = { type: "LoadBalancer", selector: { app: "web" }, ports: [{ port, targetPort }] };
  return manifest("v1", "Service", "shop/direct", spec);
}

function allowing(allow: readonly string[], { isPublished = false } = {}): Project {
  const annotations = { [`${nginx}/allowlist-source-range`]: allow.join() };
  return {
    ...withService({
      "x-ingress": [{ host: "shop.test", port: 8080, allow }],
      ports: isPublished ? ["9000:8080"] : [],
    }),
    objects: [
      ...application("shop/web"),
      ingress("shop/web", { rules }, annotations),
      ...(isPublished ? [loadBalancer(9000, 8080)] : []),
    ],
  };
}

function planNow(kube: KubeHarness): RoutePlan {
  kube.sync();
  return planRoutes(kube.deps.facts());
}

function listAdmitted(kube: KubeHarness, published: number): readonly string[] {
  kube.run();
  const entry = planNow(kube).publishedPorts.find(({ port }) => port === published);
  if (entry === undefined) return [];
  const { allow = ["0.0.0.0/0"] } = entry;
  return [local, outsider].filter((client) => new AllowList(allow).has(client));
}

type ProxyOptions = Pick<RoutePlan, "names"> & { readonly trustedProxies?: string[] };

/** Starts a proxy with the planned routes. Returns a function that gets a status over plain HTTP. */
async function startProxy(t: Test, kube: KubeHarness, { names, ...settings }: ProxyOptions = {}) {
  const { route, configuration } = await startTlsHarness(t, [], settings);
  await route({ hostRoutes: planNow(kube).hostRoutes, ...(names && { names }) });
  return async (forwardedFor?: string) => {
    const headers = forwardedFor === undefined ? {} : { "x-forwarded-for": forwardedFor };
    return (await sendRequest(configuration.httpPort, { host: "shop.test", headers })).status;
  };
}

/** The discovery table of a node with one container of each project, from 172.17.0.2 on. */
function withContainersOf(...namespaces: readonly string[]): RoutePlan["names"] {
  const self = nodeId("n1");
  const services = namespaces.map((namespace, i) => {
    const address = `10.56.1.${i + 2}`;
    const here = { address: `172.17.0.${i + 2}` };
    return {
      key: serviceKey(namespace, "client"),
      address: `10.56.2.${i + 2}`,
      networks: [],
      places: [{ name: "1", address }],
      tasks: [{ id: taskId(namespace), nodeId: self, address, tcp: [], udp: [], here }],
    };
  });
  return { range: "10.56.0.0/15", self, services, nodes: [] };
}

function countStarts({ cluster }: KubeHarness): number {
  cluster.run(120_000, undefined, 1_000);
  return cluster.commands.flatMap(({ create }) => create).length;
}

testWays([
  {
    situation: "a database's port answers only private clients",
    run: async (deploy, kube) => {
      await deploy({
        ...withService({ ports: ["15432:5432"] }),
        objects: [...application("shop/web"), loadBalancer(15_432, 5432)],
      });
      return listAdmitted(kube, 15_432);
    },
    expected: [local],
  },
  {
    situation: "a port that bypasses a restricted route answers only private clients",
    run: async (deploy, kube) => {
      await deploy(allowing([office], { isPublished: true }));
      return listAdmitted(kube, 9000);
    },
    expected: [local],
  },
  {
    situation: "a file that keeps that port without its route is refused",
    format: "file",
    run: async (deploy, kube, t) => {
      await deploy(allowing([office], { isPublished: true }));
      await t.rejects(deploy(withService({ ports: ["9000:8080"] })), /would open it to everyone/);
      return listAdmitted(kube, 9000);
    },
    expected: [local],
  },
  {
    situation: "that port is public once its Ingress is deleted",
    format: "objects",
    run: async (deploy, kube) => {
      const project = allowing([office], { isPublished: true });
      await deploy(project);
      await deploy({ objects: (project.objects ?? []).filter(({ kind }) => kind !== "Ingress") });
      // kubectl does not prune.
      await kube.request("DELETE", kube.pathOf(ingress("shop/web", {})));
      return listAdmitted(kube, 9000);
    },
    expected: [local, outsider],
  },
  {
    situation: "that port is public again after a rollback to a version without the route",
    format: "file",
    run: async (deploy, kube, t) => {
      await deploy(withService({ image: "web:0", ports: ["9000:8080"] }));
      kube.run();
      await deploy(allowing([office], { isPublished: true }));
      const service = serviceKey("shop", "web");
      kube.cluster.submit({ kind: "roll_back_service", service, nowMs: kube.cluster.now });
      t.equal(kube.cluster.state.services.get(service)?.spec.template.image, "web:0");
      return listAdmitted(kube, 9000);
    },
    expected: [local, outsider],
  },
  {
    situation: "a service with only internal networks publishes nothing",
    format: "file",
    run: async (deploy, kube) => {
      const networks = { default: { internal: true } };
      await deploy(withService({ ports: ["8080:80"] }, { networks }));
      return listAdmitted(kube, 8080);
    },
    expected: [],
  },
  {
    situation: "`private` denies a public client behind an untrusted proxy",
    run: async (deploy, kube, t) => {
      await deploy(allowing(["private"]));
      const get = await startProxy(t, kube);
      return { direct: await get(), forwarded: await get(outsider) };
    },
    expected: { direct: admitted, forwarded: 403 },
  },
  {
    situation: "`private` denies the containers of other projects",
    run: async (deploy, kube, t) => {
      await deploy(allowing(["private"]));
      const names = withContainersOf("shop", "blog");
      // A trusted proxy lets a test on loopback speak for a container's address.
      const get = await startProxy(t, kube, { names, trustedProxies: ["127.0.0.1"] });
      return { own: await get("172.17.0.2"), other: await get("172.17.0.3") };
    },
    expected: { own: admitted, other: 403 },
  },
  {
    situation: "a route with a password redirects to HTTPS, even before it has a certificate",
    run: async (deploy, kube, t) => {
      const users = [`ann:{SHA}${"A".repeat(27)}=`];
      const annotations = { [`${nginx}/auth-type`]: "basic", [`${nginx}/auth-secret`]: "users" };
      await deploy({
        ...withService({ "x-ingress": [{ host: "shop.test", port: 80, basic_auth: users }] }),
        objects: [
          ...application("shop/web"),
          ingress("shop/web", { tls: [{}], rules }, annotations),
        ],
      });
      return await (await startProxy(t, kube))();
    },
    expected: 301,
  },
  {
    situation: "an Ingress of an unknown class is not served, and says so",
    format: "objects",
    run: async (deploy, kube, t) => {
      const site = (ingressClassName: string) => ({
        objects: [...application("shop/web"), ingress("shop/web", { ingressClassName, rules })],
      });
      await deploy(site("office"));
      const { status } = await kube.get("Ingress", "web", "shop");
      const unknown = {
        response: await (await startProxy(t, kube))(),
        hasAddress: status.loadBalancer.ingress !== undefined,
        alerts: Object.keys(causesOf(kube, "class_undecided")),
      };
      await deploy(site("traefik"));
      return { unknown, known: await (await startProxy(t, kube))() };
    },
    expected: {
      unknown: { response: 403, hasAddress: false, alerts: ["class/shop/office"] },
      known: admitted,
    },
  },
  {
    situation: "an HTTPRoute without its Gateway is not served, and says so",
    format: "objects",
    run: async (deploy, kube, t) => {
      const route = manifest("gateway.networking.k8s.io/v1", "HTTPRoute", "shop/web", {
        parentRefs: [{ name: "edge" }],
        hostnames: ["shop.test"],
        rules: [{ backendRefs: [{ name: "web", port: 80 }] }],
      });
      await deploy({ objects: [...application("shop/web"), route] });
      const { status } = await kube.get("HTTPRoute", "web", "shop");
      return {
        response: await (await startProxy(t, kube))(),
        accepted: status.parents[0].conditions[0].status,
        hasAlert: /edge does not exist/.test(Object.values(causesOf(kube, "no_backend")).join()),
      };
    },
    expected: { response: 404, accepted: "False", hasAlert: true },
  },
  {
    situation: "an older manifest admits the networks that it lists",
    run: async (deploy, kube) => {
      for (const allow of [[office, home], [office], [office, home]]) await deploy(allowing(allow));
      return planNow(kube).hostRoutes[0]?.options?.allow;
    },
    expected: [office, home],
  },
  {
    situation: "a service without `restart` that exits with 0 stays down",
    format: "file",
    run: async (deploy, kube) => {
      await deploy(withService({}));
      kube.run();
      await using node = new AgentHarness();
      node.state.set(kube.cluster.state);
      await node.start();
      const before = node.running.length;
      node.crash(0);
      await node.clock.advance(60_000);
      return { before, after: node.running.length };
    },
    expected: { before: 1, after: 0 },
  },
  {
    situation: "`on-failure:N` gives up, with an alert",
    format: "file",
    run: async (deploy, kube) => {
      await deploy(withService({ image: "fails", restart: "on-failure:2" }));
      const tasks = countStarts(kube);
      return { tasks, hasAlert: Object.keys(causesOf(kube, "task_failed")).length > 0 };
    },
    expected: { tasks: 1, hasAlert: true },
  },
  {
    situation: "neither a new secret value nor the next deploy starts a finished job",
    format: "file",
    run: async (deploy, kube) => {
      const setSecret = (version: number) => {
        const body = { kind: "sealed", key: `key ${version}`, box: "box" } as const;
        const value = { kind: "secret", name: "shop_key" } as const;
        kube.cluster.submit({ kind: "put_value", value, version, body, nowMs: kube.cluster.now });
        kube.sync();
      };
      const project = withService(
        { image: "completes", secrets: ["key"], deploy: { mode: "replicated-job" } },
        { secrets: { key: { external: true, name: "shop_key" } } },
      );
      setSecret(1);
      await deploy(project);
      const first = countStarts(kube);
      setSecret(2);
      const afterSecret = countStarts(kube);
      kube.sync();
      await deploy(project);
      return { first, afterSecret, afterDeploy: countStarts(kube) };
    },
    expected: { first: 1, afterSecret: 1, afterDeploy: 1 },
  },
  {
    situation: "a new value of its Secret starts no finished Job",
    format: "objects",
    run: async (deploy, kube) => {
      const main = { name: "main", image: "completes", envFrom: [{ secretRef: { name: "key" } }] };
      const template = { spec: { restartPolicy: "Never", containers: [main] } };
      const starts = [];
      for (const value of ["first", "second"]) {
        const metadata = { name: "key", namespace: "shop" };
        const secret = { apiVersion: "v1", kind: "Secret", metadata, stringData: { value } };
        await deploy({ objects: [secret, manifest("batch/v1", "Job", "shop/seed", { template })] });
        starts.push(countStarts(kube));
      }
      return starts;
    },
    expected: [1, 1],
  },
]);
