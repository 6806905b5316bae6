import t, { type Test } from "tap";
import { admitToken } from "../../../../src/model/state/admission/admit.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../../src/model/state/index.ts";
import { activeRules } from "../../../../src/model/state/routes/active-rules.ts";
import { serviceSpec } from "../../../builders.ts";
import { KubeHarness } from "../harness.ts";
import { backendOf, ingress, manifest, namespace, rule } from "./fixture.ts";

async function start(t: Test) {
  const kube = await KubeHarness.start();
  t.teardown(() => kube[Symbol.asyncDispose]());
  await kube.apply(namespace("shop"), namespace("blog"));
  const token = kube.createToken({ role: "deploy", namespaces: ["blog"] });
  const { cluster } = kube;
  return {
    kube,
    asBlog: async (object: object) => (await kube.tryApply(object, { token })).status,
    admit: (command: Command) => admitToken(token.split(".")[0], command, cluster)?.code,
    outcomeOf: (command: Command) => apply(cluster.state, cluster.state.index + 1, command).outcome,
    ownerOf: (host: string) => cluster.state.owners?.get(`host ${host}`)?.namespace,
  };
}

const route = (name: string, host: string, path = "/", type?: string) =>
  ingress(name, { rules: [rule(host, path, "a", type)] });

function native(namespace: string, host: string, path = "/"): Command {
  return {
    kind: "put_services",
    specs: [serviceSpec({ namespace, ingress: [{ host, path, port: 80 }] })],
    nowMs: 1,
  };
}

t.test("a limited token gets no host of another namespace, by Ingress or by Compose", async (t) => {
  const { kube, asBlog, admit } = await start(t);
  kube.cluster.submit(native("shop", "native.a.test"));
  await kube.apply(route("shop/one", "kube.b.test"), route("shop/all", "*.c.test"));
  for (const host of ["native.a.test", "*.a.test", "kube.b.test", "*.b.test", "x.c.test", ""]) {
    t.equal(await asBlog(route("blog/web", host, "/login")), 403, `Ingress for "${host}"`);
    t.equal(admit(native("blog", host, "/login")), "forbidden", `service for "${host}"`);
  }
  t.equal(await asBlog(route("blog/web", "blog.test")), 201);
  t.equal(admit(native("blog", "blog.test", "/api")), undefined);
});

t.test("a limited token gets no unmatched requests", async (t) => {
  const { kube, asBlog } = await start(t);
  const defaultBackend = backendOf("a");
  t.equal(await asBlog(ingress("blog/web", { defaultBackend })), 403);
  t.equal(
    await asBlog(ingress("blog/web", { defaultBackend, rules: [{ host: "blog.test" }] })),
    201,
  );
  t.strictSame([...activeRules(kube.cluster.state).keys()], ["blog.test/"]);
  const api = "gateway.networking.k8s.io/v1";
  await kube.apply(
    route("shop/one", "shop.test"),
    manifest(api, "HTTPRoute", "blog/web", { parentRefs: [{ name: "a" }] }),
  );
  t.equal(
    await asBlog(manifest(api, "HTTPRoute", "blog/web", { parentRefs: [{ name: "b" }] })),
    403,
  );
  const listeners = [{ name: "http", port: 80, protocol: "HTTP", hostname: "shop.test" }];
  t.equal(
    await asBlog(manifest(api, "Gateway", "blog/a", { gatewayClassName: "skein", listeners })),
    403,
  );
});

t.test("a path that an admin has shared can be kept, but not widened", async (t) => {
  const { kube, asBlog } = await start(t);
  await kube.apply(route("shop/web", "x.test"), route("blog/web", "x.test", "/feed", "Exact"));
  t.equal(
    await asBlog(ingress("blog/web", { rules: [rule("x.test", "/feed", "b", "Exact")] })),
    200,
  );
  t.equal(await asBlog(route("blog/web", "x.test", "/feed")), 403);
});

t.test("a service and an Ingress cannot take each other's host and path", async (t) => {
  const { kube, outcomeOf } = await start(t);
  kube.cluster.submit(native("shop", "x.test"));
  t.match(
    (await kube.tryApply(route("shop/web", "x.test"))).body.message,
    "service shop/web has it",
  );
  await kube.apply(route("shop/web", "x.test", "/api"));
  t.match(outcomeOf(native("shop", "x.test", "/api")), {
    kind: "rejected",
    message: "Ingress shop/web has it",
  });
});

t.test(
  "a host is released when its last rule is edited away, and kept after a deletion",
  async (t) => {
    const { kube, ownerOf, outcomeOf } = await start(t);
    kube.cluster.submit(native("shop", "x.test"));
    await kube.apply(route("shop/web", "x.test", "/api"), route("blog/web", "x.test", "/feed"));
    kube.cluster.submit(native("shop", "other.test"));
    t.equal(ownerOf("x.test"), "shop");
    t.equal(
      outcomeOf({ kind: "release_owner", resource: { kind: "host", name: "x.test" } }).kind,
      "rejected",
    );
    await kube.apply(route("shop/web", "y.test"));
    t.equal(ownerOf("x.test"), "blog");
    await kube.delete("Ingress", "web", "shop");
    t.equal(ownerOf("y.test"), "shop");
  },
);

const gatewayApi = "gateway.networking.k8s.io/v1";

function sharedGateway(...hostnames: readonly string[]) {
  const allowedRoutes = { namespaces: { from: "All" } };
  const listeners = hostnames.map((hostname, i) => ({
    name: `l${i}`,
    port: 80,
    protocol: "HTTP",
    hostname,
    allowedRoutes,
  }));
  return manifest(gatewayApi, "Gateway", "shop/shared", { gatewayClassName: "skein", listeners });
}

function attached(name: string, spec: object = {}) {
  const parentRefs = [{ namespace: "shop", name: "shared" }];
  return manifest(gatewayApi, "HTTPRoute", name, { parentRefs, ...spec });
}

t.test("a limited token gets no host that another namespace's route inherits", async (t) => {
  const { kube, asBlog, admit } = await start(t);
  await kube.apply(sharedGateway("shop.a.test", "*.b.test"), attached("shop/web"));
  for (const host of ["shop.a.test", "*.a.test", "x.b.test"]) {
    t.equal(await asBlog(route("blog/web", host, "/login")), 403, host);
    t.equal(admit(native("blog", host, "/login")), "forbidden", host);
  }
  t.equal(await asBlog(route("blog/web", "blog.a.test")), 201);
});

t.test("a listener does not narrow a wildcard to another namespace's host", async (t) => {
  const { kube, asBlog } = await start(t);
  await kube.apply(sharedGateway("shop.a.test"), route("shop/web", "shop.a.test", "/app"));
  t.equal(await asBlog(attached("blog/deep", { hostnames: ["*.test"] })), 201);
  t.strictSame([...activeRules(kube.cluster.state).keys()], ["shop.a.test/app"]);
  await kube.apply(route("blog/rest", "*.a.test"));
  t.equal(await asBlog(attached("blog/near", { hostnames: ["*.a.test"] })), 403);
});

t.test("listeners do not multiply a route beyond its limit", async (t) => {
  const { kube } = await start(t);
  const names = Array.from({ length: 50 }, (_, i) => `n${i}`);
  await kube.apply(
    attached("blog/web", {
      rules: names.map((name) => ({ matches: [{ path: { value: `/${name}` } }] })),
    }),
    sharedGateway(...names.map((name) => `${name}.test`)),
  );
  t.equal(activeRules(kube.cluster.state).size, 2_000);
});
