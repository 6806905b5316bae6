import t from "tap";
import { addSavedClasses } from "../../../../src/features/kubernetes/io/legacy-saved-classes.ts";
import { allowedSourcesOf } from "../../../../src/model/state/frontends/frontend.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import {
  exportObjects,
  toRestoreCommand,
} from "../../../../src/model/state/objects/object-backup.ts";
import type { SavedObject } from "../../../../src/model/state/objects/object-commands.ts";
import { findObject, recordsOf } from "../../../../src/model/state/objects/stored-object.ts";
import { activeRules } from "../../../../src/model/state/routes/active-rules.ts";
import { isPlaceholder } from "../../../../src/model/state/routes/placeholders.ts";
import {
  canHaveClasses,
  withClassNames,
} from "../../../../src/model/state/routes/route-classes.ts";
import { planRoutes } from "../../../../src/proxy/index.ts";
import { KubeHarness } from "../harness.ts";
import { causesOf, inspectObjects } from "../inspect.ts";
import {
  application,
  backendOf,
  createPlanner,
  ingress,
  manifest,
  namespace,
  refusedFields,
  rule,
  startRoutes,
} from "./fixture.ts";

const office = ["10.0.0.0/8"];
const gatewayApi = "gateway.networking.k8s.io/v1";
const cloud = "service.beta.kubernetes.io";

function site(ingressClassName?: string, annotations: object = {}) {
  return ingress("web", { ingressClassName, rules: [rule("shop.test", "/", "a")] }, annotations);
}

function balancer(spec: object, annotations: object = {}) {
  const base = { type: "LoadBalancer", selector: { app: "a" }, ports: [{ port: 8097 }] };
  return manifest("v1", "Service", "lb", { ...base, ...spec }, { annotations });
}

function gateway(name: string, gatewayClassName: string) {
  const listeners = [{ name: "web", port: 80, protocol: "HTTP" }];
  return manifest(gatewayApi, "Gateway", name, { gatewayClassName, listeners });
}

function httpRoute(name: string, ...parents: readonly string[]) {
  return manifest(gatewayApi, "HTTPRoute", name, {
    parentRefs: parents.map((parent) => ({ name: parent })),
    hostnames: [`${name}.test`],
    rules: [{ backendRefs: [{ name: "a", port: 80 }] }],
  });
}

function confirmPublic(object: ReturnType<typeof manifest>) {
  const annotations = { "skein.internal/public": "true" };
  return { ...object, metadata: { ...object.metadata, annotations } };
}

function submit({ deps }: KubeHarness, command: Command, author = "local") {
  return deps.submit(command, { author, signal: deps.signal });
}

function decide(kube: KubeHarness, name: string, allow?: string[], author?: string) {
  const record = { kind: "routeClass", name, spec: allow ? { allow } : {} } as const;
  return submit(kube, { kind: "put_automation", record }, author);
}

function forget(kube: KubeHarness, name: string) {
  return submit(kube, { kind: "remove_automation", record: { kind: "routeClass", name } });
}

/** The distinct allow-lists of all routes and Services. */
function listAudiences({ cluster: { state } }: KubeHarness): readonly string[] {
  const lists = [
    ...activeRules(state)
      .values()
      .filter(({ object }) => !isPlaceholder(findObject(state, object)))
      .flatMap(({ targets }) => targets.map(({ options }) => options?.allow)),
    ...recordsOf(state, "frontend")
      .values()
      .map((frontend) => allowedSourcesOf(state, frontend)),
  ];
  return [...new Set(lists.map((list) => (list ? list.join() || "nobody" : "everyone")))];
}

async function restore(kube: KubeHarness, objects: readonly SavedObject[]): Promise<void> {
  for (const saved of objects)
    await submit(kube, toRestoreCommand(kube.cluster.state, saved, kube.cluster.now));
}

/** Objects as release 0.3 stored them: only their documents name the class `internal`. */
async function saveWithoutClasses(...objects: readonly object[]): Promise<SavedObject[]> {
  await using kube = await KubeHarness.start();
  await decide(kube, "internal");
  await kube.apply(...objects);
  return exportObjects(kube.cluster.state).map((saved) =>
    canHaveClasses(saved.record) ? { ...saved, record: withClassNames(saved.record, []) } : saved,
  );
}

t.test(
  "a new object of an unknown class admits nobody until an admin names its clients",
  async (t) => {
    await using kube = await KubeHarness.start();
    for (const [name, object] of [
      ["internal", site("internal")],
      ["office", site("office")],
      ["nginx-public", site("nginx-public")],
      ["vpn", site(undefined, { "kubernetes.io/ingress.class": "vpn" })],
      ["staff", site("traefik", { "traefik.ingress.kubernetes.io/router.entrypoints": "staff" })],
      ["internal", site("nginx", { "alb.ingress.kubernetes.io/scheme": "internal" })],
      [
        "internal",
        balancer({}, { "service.beta.kubernetes.io/aws-load-balancer-scheme": "internal" }),
      ],
      ["tailscale", balancer({ loadBalancerClass: "tailscale" })],
      ["private-pool", balancer({}, { "metallb.universe.tf/address-pool": "private-pool" })],
      ["internal", balancer({}, { [`${cloud}/azure-load-balancer-internal`]: "true" })],
      ["internal", balancer({}, { [`${cloud}/do-loadbalancer-network`]: "INTERNAL" })],
      ["internal", balancer({}, { "networking.gke.io/load-balancer-type": "Internal" })],
      ["internal", balancer({}, { "load-balancer.hetzner.cloud/disable-public-network": "true" })],
    ] as const) {
      t.match((await kube.tryApply(object)).warnings, `skein route class set ${name} --allow`);
      t.same(listAudiences(kube), ["nobody"], name);
      await decide(kube, name, office);
      t.same(listAudiences(kube), office, name);
      t.has(await forget(kube, name), { kind: "rejected", code: "conflict" });
      await kube.delete(object.kind, object.metadata.name);
      t.has(await forget(kube, name), { kind: "accepted" });
    }
  },
);

t.test("a common class is served, and an unknown one has an alert and no address", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(
    site("nginx"),
    balancer(
      {},
      {
        [`${cloud}/aws-load-balancer-internal`]: "false",
        "load-balancer.hetzner.cloud/use-private-ip": "true",
      },
    ),
  );
  t.same(causesOf(kube, "class_undecided"), {});
  const closed = await kube.tryApply(site("atlanta"));
  t.match(closed.warnings, "admits nobody");
  t.strictSame(closed.body.status, { loadBalancer: {} });
  t.same(causesOf(kube, "class_undecided"), {
    "class/default/atlanta": "The class atlanta is undecided, so it admits nobody to Ingress web.",
  });
  await kube.apply(site("nginx"));
  t.same(listAudiences(kube), ["everyone"], "a known class needs no confirmation");
  await kube.apply(site("atlanta"));
  await decide(kube, "atlanta");
  t.same(listAudiences(kube), ["everyone"]);
  t.same(causesOf(kube, "class_undecided"), {});
  t.ok((await kube.request("GET", kube.pathOf(site()))).body.status.loadBalancer.ingress);
});

t.test("a route is served only while its Gateway exists, and its status says so", async (t) => {
  await using kube = await KubeHarness.start();
  const route = httpRoute("app", "edge");
  const readAccepted = async () =>
    (await kube.request("GET", kube.pathOf(route))).body.status.parents[0].conditions[0];
  await kube.apply(route);
  t.same(listAudiences(kube), []);
  t.has(await readAccepted(), { status: "False", reason: "NoMatchingParent" });
  t.match(Object.values(causesOf(kube, "no_backend")).join(), /edge does not exist.* not served/);
  const { body } = await kube.tryApply(gateway("edge", "office"));
  t.has(body.status.conditions[0], { type: "Accepted", status: "False" });
  t.has(await readAccepted(), { status: "False", reason: "Pending" });
  await kube.apply(gateway("edge", "nginx"));
  t.same(listAudiences(kube), ["everyone"]);
  t.has(await readAccepted(), { status: "True" });
  await kube.delete("Gateway", "edge");
  t.same(listAudiences(kube), []);
});

t.test("an upgrade keeps what is served, and records the classes in use", async (t) => {
  await using kube = await KubeHarness.start();
  kube.cluster.state = { ...kube.cluster.state, rules: 9 };
  kube.sync();
  const other = (name: string, ingressClassName: string) =>
    ingress(name, { ingressClassName, rules: [rule(`${name}.test`, "/", "a")] });
  await restore(kube, await saveWithoutClasses(site("office"), other("old", "internal")));
  await inspectObjects(kube);
  await kube.apply(...application("a"), httpRoute("app", "edge"), httpRoute("kept", "edge"));
  kube.cluster.upgrade();
  kube.sync();
  t.strictSame(
    [...activeRules(kube.cluster.state).keys()].filter((key) => /^(app|kept)\./.test(key)),
    ["app.test/", "kept.test/"],
  );
  await kube.apply(other("new", "office"));
  t.same(listAudiences(kube), ["everyone"]);
  t.match(causesOf(kube, "class_undecided")["class/default/office"], "admits everyone");
  t.match(Object.values(causesOf(kube, "no_backend")).join(), "until its next change");
  t.match((await kube.tryApply(other("secret", "internal"))).warnings, "admits nobody");

  const isServed = (name: string) => activeRules(kube.cluster.state).has(`${name}.test/`);
  await kube.apply(httpRoute("app", "edge", "other"));
  t.strictSame([isServed("app"), isServed("kept")], [false, true]);
  await kube.apply(gateway("edge", "nginx"));
  await kube.delete("Gateway", "edge");
  t.notOk(isServed("kept"));
});

t.test(
  "neither a deploy token nor an IngressClass decides, and a default class counts",
  async (t) => {
    await using kube = await KubeHarness.start();
    const [tokenId] = kube.createToken({ role: "deploy" }).split(".");
    t.has(await decide(kube, "internal", undefined, `token ${tokenId}`), { code: "forbidden" });
    await kube.apply({
      apiVersion: "networking.k8s.io/v1",
      kind: "IngressClass",
      metadata: {
        name: "internal",
        annotations: { "ingressclass.kubernetes.io/is-default-class": "true" },
      },
      spec: { controller: "skein.internal/proxy" },
    });
    await kube.apply(site());
    t.same(listAudiences(kube), ["nobody"]);
    await decide(kube, "internal", office);
    await kube.apply(site());
    await kube.request("PUT", kube.pathOf(site()), { body: site() });
    t.same(listAudiences(kube), office, "replacing it with the same manifest keeps the class");
  },
);

t.test("an Ingress that is replaced without its class does not keep it", async (t) => {
  await using kube = await KubeHarness.start();
  await decide(kube, "internal", office);
  await kube.apply(site("internal"));
  const replace = (body: object) => kube.request("PUT", kube.pathOf(site()), { body });
  t.match((await replace(site())).body.message, "would open it to everyone");
  t.equal((await replace(confirmPublic(site()))).body.spec.ingressClassName, undefined);
});

t.test("the proxy follows a class, also on a shared host and for a default backend", async (t) => {
  const { kube, expect } = await startRoutes(t);
  await decide(kube, "internal", office);
  await kube.apply(
    site("nginx"),
    ingress("admin", {
      ingressClassName: "internal",
      rules: [rule("shop.test", "/admin", "b")],
      defaultBackend: backendOf("c"),
    }),
  );
  await expect({ "shop.test/": "a /", "shop.test/admin": "403", "other.test/": "403" });
  await decide(kube, "internal", ["127.0.0.1"]);
  await expect({ "shop.test/admin": "b /admin", "other.test/": "c /" });
});

t.test("an object's own list narrows its class, on the node port too", async (t) => {
  await using kube = await KubeHarness.start();
  const plan = createPlanner(kube);
  const own = ["10.1.0.0/16", "192.0.2.0/24"];
  await decide(kube, "edge");
  await kube.apply(
    balancer({ loadBalancerClass: "edge", loadBalancerSourceRanges: own }),
    site("edge", { "nginx.ingress.kubernetes.io/allowlist-source-range": own.join() }),
  );
  t.same(
    plan().publishedPorts.map(({ allow }) => allow),
    [own, own],
  );
  await decide(kube, "edge", office);
  t.same(listAudiences(kube), ["10.1.0.0/16"]);
  t.same(
    plan().publishedPorts.map(({ allow }) => allow),
    [["10.1.0.0/16"], ["10.1.0.0/16"]],
  );
});

t.test("the routes of a private Gateway are not published before or after it", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(httpRoute("early", "edge"));
  t.match((await kube.tryApply(gateway("edge", "internal"))).warnings, "admits nobody");
  t.same(listAudiences(kube), ["nobody"]);
  await decide(kube, "internal", office);
  t.same(listAudiences(kube), office);
  await kube.delete("Gateway", "edge");
  t.same(listAudiences(kube), ["nobody"]);
  await kube.apply(httpRoute("early", "edge", "missing"), httpRoute("app", "edge"));
  t.same(listAudiences(kube), ["nobody"]);
  await kube.delete("HTTPRoute", "early");
  await kube.apply(gateway("internal", "cilium"), httpRoute("app", "internal"));
  t.same(listAudiences(kube), office, "the Gateway's name counts");
  await kube.apply(gateway("external", "cilium"));
  const both = httpRoute("app", "internal", "external");
  t.match((await kube.tryApply(both)).body.message, "would open it to everyone");
  await kube.apply(confirmPublic(both));
  t.same(listAudiences(kube), ["everyone"]);
});

t.test("a Gateway that only its name marks as private opens none of its paths", async (t) => {
  await using kube = await KubeHarness.start();
  const admin = manifest(gatewayApi, "HTTPRoute", "admin", {
    parentRefs: [{ name: "internal" }],
    hostnames: ["shop.test"],
    rules: [{ matches: [{ path: { value: "/admin" } }], backendRefs: [{ name: "a", port: 80 }] }],
  });
  const listAllowed = () =>
    activeRules(kube.cluster.state).get("shop.test/admin")?.targets[0]?.options?.allow;
  await kube.apply(site("nginx"), admin);
  t.strictSame(
    listAllowed(),
    [],
    "before the Gateway exists, the open route does not get the path",
  );
  await kube.apply(gateway("internal", "cilium"));
  t.strictSame(listAllowed(), [], "its class is public, and shared with other Gateways");
});

t.test("objects of release 0.3 keep serving with an alert, until an admin decides", async (t) => {
  await using kube = await KubeHarness.start();
  await restore(
    kube,
    await saveWithoutClasses(site("internal"), balancer({ loadBalancerClass: "internal" })),
  );
  await kube.apply(site("internal", { note: "edited" }));
  await inspectObjects(kube);
  t.same(listAudiences(kube), ["everyone"]);
  t.match(
    causesOf(kube, "class_undecided")["class/default/internal"],
    "everyone to Ingress web and Service lb",
  );
  await decide(kube, "internal", office);
  t.same(listAudiences(kube), office);
});

t.test("an object from a backup of 0.3 is restricted from its first moment", async (t) => {
  await using kube = await KubeHarness.start();
  await decide(kube, "internal", office);
  await restore(kube, (await saveWithoutClasses(site("internal"))).map(addSavedClasses));
  t.same(listAudiences(kube), office);
});

t.test("restored objects admit nobody while their class or Gateway is missing", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(
    site("nginx"),
    balancer({ loadBalancerClass: "nginx" }),
    gateway("edge", "nginx"),
    httpRoute("app", "edge"),
  );
  await decide(kube, "nginx", office);
  const saved = exportObjects(kube.cluster.state).filter(({ object }) => object.kind !== "Gateway");
  await using restored = await KubeHarness.start();
  await restore(restored, saved.map(addSavedClasses));
  await inspectObjects(restored);
  await restored.apply(site("nginx", { note: "edited" }));
  t.same(listAudiences(restored), ["nobody"]);
  t.match(causesOf(restored, "class_undecided")["class/default/nginx"], "admits nobody");
  await decide(restored, "nginx", office);
  await restored.apply(gateway("edge", "nginx"));
  t.same(listAudiences(restored), office);
});

t.test("restricting a class warns of a published port that bypasses it", async (t) => {
  await using kube = await KubeHarness.start();
  const rules = [rule("shop.test", "/", "lb")];
  await kube.apply(
    balancer({ ports: [{ port: 80 }] }),
    ingress("web", { ingressClassName: "edge", rules }),
  );
  const outcome = await decide(kube, "edge", office);
  t.match(
    outcome.kind === "accepted" && outcome.warnings?.join(),
    "bypasses the restrictions of shop.test/",
  );
});

t.test("an Ingress with a password closes a LoadBalancer on the proxy's port", async (t) => {
  await using kube = await KubeHarness.start();
  const nginx = "nginx.ingress.kubernetes.io";
  const password = { [`${nginx}/auth-type`]: "basic", [`${nginx}/auth-secret`]: "users" };
  await kube.apply(...application("a"), balancer({ ports: [{ port: 80, targetPort: 8080 }] }));
  kube.cluster.run(10);
  kube.sync();
  const { warnings } = await kube.tryApply(site(undefined, password));
  t.match(warnings, "Port 80/tcp of Service default/lb is closed, because it bypasses");
  t.notMatch(warnings, "Stop publishing it");
  const { publishedPorts } = planRoutes(kube.deps.facts());
  t.notOk(publishedPorts.some(({ port }) => port === 80));
});

t.test("an Ingress with a password closes a LoadBalancer on a moved proxy's port", async (t) => {
  await using kube = await KubeHarness.start();
  const nginx = "nginx.ingress.kubernetes.io";
  const password = { [`${nginx}/auth-type`]: "basic", [`${nginx}/auth-secret`]: "users" };
  await kube.apply(...application("a"), balancer({ ports: [{ port: 8080, targetPort: 8080 }] }));
  kube.cluster.run(10);
  await kube.apply(site(undefined, password));
  const findPort = (httpPort: number) =>
    planRoutes({ ...kube.deps.facts(), httpPort }).publishedPorts.find(({ port }) => port === 8080);
  t.equal(findPort(8080), undefined);
  t.ok(findPort(80)?.allow?.includes("10.0.0.0/8"));
});

t.test("a misspelled class or Gateway does not open a restricted object", async (t) => {
  await using kube = await KubeHarness.start();
  await decide(kube, "internal", office);
  const inPool = (name: string) => balancer({}, { "metallb.io/address-pool": name });
  await kube.apply(site("internal"), inPool("internal"), gateway("edge", "internal"));
  await kube.apply(httpRoute("app", "edge"), namespace("shop"));
  const elsewhere = { ...httpRoute("new", "edge"), metadata: { name: "new", namespace: "shop" } };
  await kube.apply(httpRoute("new", "egde"), elsewhere);
  t.same(listAudiences(kube), office);
  await kube.apply(site("interal"), inPool("interal"), gateway("edge", "interal"));
  t.same(listAudiences(kube), ["nobody"]);
  await kube.apply(site("internal"), inPool("internal"), gateway("edge", "internal"));

  for (const object of [site("nginx"), balancer({}), gateway("edge", "nginx")]) {
    t.match((await kube.tryApply(object)).body.message, "would open it to everyone", object.kind);
    t.match((await kube.tryApply(confirmPublic(object))).warnings, "is no longer restricted");
  }
  t.same(listAudiences(kube), ["everyone"]);
});

t.test("an empty or miscapitalized restriction does not pass unnoticed", async (t) => {
  await using kube = await KubeHarness.start();
  const annotate = (name: string, value: string) =>
    kube.tryApply(site("nginx", { [`nginx.ingress.kubernetes.io/${name}`]: value }));
  t.has(await annotate("Auth-URL", "http://auth/"), { status: 422 });
  t.match((await annotate("allowlist-source-range", "")).warnings, "restricts nobody");
});

const confirmed = { "skein.internal/public": "true" };

t.test(
  "a LoadBalancer that asks for a private address answers only private networks",
  async (t) => {
    await using kube = await KubeHarness.start();
    const applyAndList = async (object: ReturnType<typeof balancer>) => {
      await kube.apply(object);
      const [frontend] = recordsOf(kube.cluster.state, "frontend").values();
      const allowed = frontend && allowedSourcesOf(kube.cluster.state, frontend);
      await kube.delete("Service", "lb");
      return allowed;
    };
    const lan = { loadBalancerIP: "192.168.1.50" };
    const pool = { "metallb.io/loadBalancerIPs": "10.0.0.5, fd00::5" };
    t.ok((await applyAndList(balancer(lan)))?.includes("192.168.0.0/16"));
    t.ok((await applyAndList(balancer({}, pool)))?.includes("fc00::/7"));
    t.strictSame(
      await applyAndList(balancer({ ...lan, loadBalancerSourceRanges: office })),
      office,
    );
    t.equal(await applyAndList(balancer(lan, confirmed)), undefined);
    t.equal(await applyAndList(balancer({ loadBalancerIP: "192.0.2.7" })), undefined);
  },
);

t.test("an ignored setting is refused if it would leave an object open to everyone", async (t) => {
  await using kube = await KubeHarness.start();
  const filter = { [`${cloud}/do-loadbalancer-allow-rules`]: "cidr:192.0.2.0/24" };
  const plugin = { "konghq.com/plugins": "key-auth" };
  const lanGateway = (annotations: object) => {
    const listeners = [{ name: "web", port: 80, protocol: "HTTP" }];
    const spec = { gatewayClassName: "skein", listeners, addresses: [{ value: "10.0.0.5" }] };
    return manifest(gatewayApi, "Gateway", "edge", spec, { annotations });
  };
  for (const annotations of [filter, plugin]) {
    const fields = Object.keys(annotations).map((key) => `metadata.annotations[${key}]`);
    t.strictSame(refusedFields(await kube.tryApply(balancer({}, annotations))), fields);
  }
  t.strictSame(refusedFields(await kube.tryApply(lanGateway({}))), ["spec.addresses"]);
  await kube.apply(lanGateway(confirmed), balancer({ loadBalancerSourceRanges: office }, filter));
});
