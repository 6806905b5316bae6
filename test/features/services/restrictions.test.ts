import t from "tap";
import { nodeId } from "../../../src/lib/index.ts";
import { serviceKeyOf } from "../../../src/model/state/index.ts";
import { listExposures } from "../../../src/model/state/network/exposure.ts";
import { withFormerRoutes } from "../../../src/model/state/network/legacy-former-routes.ts";
import { listTaskHostPorts } from "../../../src/model/state/network/task-host-ports.ts";
import { toServices } from "../../parity/workload.ts";
import { KubeHarness } from "../kubernetes/harness.ts";

const open = { host: "a.test", port: 8000 };
const everyone = { ...open, allow: ["0.0.0.0/0", "::/0"] };
const restricted = { ...open, path: "/admin", allow: ["10.0.0.0/8"] };
const password = { basic_auth: [`ann:{SHA}${"A".repeat(27)}=`], tls: "off" };

function put(routes: readonly object[], ports: readonly (string | object)[] = []) {
  const specs = toServices({ service: { "x-ingress": routes, ports } });
  return { kind: "put_services", specs, nowMs: 0 } as const;
}

function listLimited({ cluster: { state } }: KubeHarness) {
  return listExposures(state)
    .flatMap(({ ports }) => ports.filter(({ limit }) => limit))
    .map(({ port }) => `${port.published}:${port.target}`);
}

function preview(api: KubeHarness, command: ReturnType<typeof put>) {
  api.sync();
  return api.deps.deployGate.preview([command], { author: "local", signal: api.deps.signal });
}

t.test(
  "a published port that bypasses a restriction is reported, or refused if it is the proxy's",
  async (t) => {
    await using api = await KubeHarness.start();
    const publish = (...ports: string[]) => preview(api, put([restricted], ports));
    t.match((await publish("80:8000")).refusal?.message, /port 80 .* bypasses/);
    t.match((await publish("9000:8000")).warnings.join(), /Port 9000\/tcp .* bypasses/);
    t.strictSame(await publish("127.0.0.1:9000:8000", "2222:22"), { warnings: [], protection: [] });
  },
);

t.test(
  "removing a restricted route is refused only if an open one takes over its path",
  async (t) => {
    await using api = await KubeHarness.start();
    api.cluster.submit(put([open, restricted]));
    t.match((await preview(api, put([open]))).refusal?.message, "a.test/admin is restricted");
    t.strictSame(await preview(api, put([])), { warnings: [], protection: [] });
  },
);

t.test("removing basic authentication needs a confirmation, and then warns", async (t) => {
  await using api = await KubeHarness.start();
  api.cluster.submit(put([{ ...open, ...password }]));
  t.match((await preview(api, put([open]))).refusal?.message, "would open it to everyone");
  t.strictSame(await preview(api, put([everyone])), {
    warnings: ["a.test/ is no longer restricted by basic_auth."],
    protection: [],
  });
});

t.test("a password beside the proxy's own port closes it, and is not refused", async (t) => {
  await using api = await KubeHarness.start();
  const { refusal, warnings } = await preview(api, put([{ ...open, ...password }], ["80:8000"]));
  t.equal(refusal, undefined);
  t.match(warnings.join(), /^Port 80\/tcp .* is closed, because it bypasses/);
});

t.test(
  "removing a restricted route opens its private port only if that is confirmed",
  async (t) => {
    await using api = await KubeHarness.start();
    api.cluster.submit(put([{ ...open, ...password }], ["9000:8000"]));
    for (const routes of [
      [],
      [{ ...open, ...password, port: 3000 }],
      [{ ...open, host: "b.test" }],
    ])
      t.match(
        (await preview(api, put(routes, ["9000:8000"]))).refusal?.message,
        /^Port 9000\/tcp .* is private because of a.test\/, .* writing `0.0.0.0:9000:8000`/,
      );
    for (const port of ["9001:8000", "9000:8001"])
      t.match((await preview(api, put([], [port]))).refusal?.message, "is private because of");
    t.strictSame(await preview(api, put([], ["2222:22"])), { warnings: [], protection: [] });
    t.strictSame(await preview(api, put([], ["0.0.0.0:9000:8000"])), {
      warnings: ["Port 9000/tcp of default/web is no longer private, and answers everyone."],
      protection: [],
    });
    const { refusal, warnings } = await preview(api, put([everyone], ["9000:8000"]));
    t.equal(refusal, undefined);
    t.match(warnings.join(), "is no longer private");
  },
);

t.test("a port has no memory of a route that is gone", async (t) => {
  await using api = await KubeHarness.start();
  api.cluster.submit(put([restricted], ["9000:8000"]));
  const rollback = { ...put([], ["9000:8000"]), release: { source: 1 } };
  t.match(
    (await preview(api, rollback)).warnings.join(),
    /^Port 9000\/tcp .* is no longer private/,
  );
  api.cluster.submit(put([]));
  t.strictSame(await preview(api, put([], ["9000:8000"])), { warnings: [], protection: [] });
  api.cluster.submit(put([], ["9000:8000"]));
  t.same(listLimited(api), []);
});

t.test("the host port of an outgoing task does not open when its route leaves", async (t) => {
  const hostPort = (target: number, published = 9000) => ({ target, published, mode: "host" });
  const cases = {
    "with the port": [put([restricted], [hostPort(8000)]), put([]), "private"],
    "for another container port": [
      put([restricted], [hostPort(8000)]),
      put([{ ...restricted, port: 8001 }], [hostPort(8001)]),
      "private",
    ],
    "with the proxy's port": [put([restricted], [hostPort(8000, 80)]), put([]), "closed"],
    "a public port stays public": [put([], [hostPort(8000)]), put([], [hostPort(8001)]), "public"],
  } as const;
  for (const [name, [first, second, expected]] of Object.entries(cases)) {
    await using api = await KubeHarness.start({ nodes: ["n1"] });
    api.cluster.submit(first);
    api.run();
    api.cluster.submit(second);
    const { state, observations } = api.cluster;
    const found = listTaskHostPorts({ state, observations, self: nodeId("n1") }).map(
      ({ allow }) => {
        if (allow === undefined) return "public";
        return allow.length > 0 ? "private" : "closed";
      },
    );
    t.strictSame(found, [expected], name);
  }
});

t.test("a port that 0.6 kept private for a deleted route opens only with a deploy", async (t) => {
  await using api = await KubeHarness.start();
  const { cluster } = api;
  cluster.state = { ...cluster.state, rules: 10 };
  const withoutRoute = put([], ["9000:8000"]);
  cluster.submit(put([restricted], ["9000:8000"]));
  t.match((await preview(api, withoutRoute)).refusal?.message, "is private because of");
  cluster.submit(withoutRoute);
  api.run();
  t.same(listLimited(api), ["9000:8000"], "during the upgrade");
  const saved = [...cluster.state.services.values()].map(({ spec }) =>
    withFormerRoutes(cluster.state, spec),
  );
  const tasks = [...cluster.state.tasks.keys()];
  cluster.upgrade();
  api.run();
  t.same([listLimited(api), [...cluster.state.tasks.keys()]], [["9000:8000"], tasks]);
  for (const service of cluster.state.services.keys())
    cluster.submit({ kind: "scale_service", service, replicas: 5, nowMs: 0 });
  t.same(listLimited(api), ["9000:8000"], "after scaling");

  await using restored = await KubeHarness.start();
  restored.cluster.submit({ ...withoutRoute, specs: saved });
  for (const each of [api, restored]) {
    t.same(listLimited(each), ["9000:8000"]);
    const { refusal, warnings } = await preview(each, withoutRoute);
    t.same([refusal, warnings.length], [undefined, 1]);
    t.match(warnings.join(), "is no longer private");
    each.cluster.submit(withoutRoute);
    t.same(listLimited(each), []);
  }
});

t.test(
  "a renamed service takes over a private port only with its route or an address",
  async (t) => {
    await using api = await KubeHarness.start();
    const first = put([restricted], ["9000:8000"]);
    api.cluster.submit(first);
    const rename = async ({ specs, ...command }: ReturnType<typeof put>) => {
      const renamed = specs.map((spec) => ({ ...spec, name: "renamed" }));
      const remove = first.specs.map(serviceKeyOf);
      return (await preview(api, { ...command, specs: renamed, ...{ remove } })).refusal?.message;
    };
    t.match(await rename(put([], ["9000:8000"])), /renamed is private because of a.test\/admin/);
    t.equal(await rename(first), undefined);
    t.equal(await rename(put([], ["0.0.0.0:9000:8000"])), undefined);
  },
);

t.test("the closed HTTPS port does not limit another port with its target", async (t) => {
  await using api = await KubeHarness.start();
  api.cluster.submit(put([restricted], ["443:8443", "9443:8443"]));
  t.same(listLimited(api), ["443:8443"]);
  t.equal((await preview(api, put([restricted], ["9443:8443"]))).refusal, undefined);
});

t.test("a route that is confirmed as public has nothing to bypass", async (t) => {
  await using api = await KubeHarness.start();
  t.strictSame(await preview(api, put([everyone], ["80:8000"])), { warnings: [], protection: [] });
});

t.test("an open route is reported only if it leads around a restricted one", async (t) => {
  await using api = await KubeHarness.start();
  const root = { ...open, ...password };
  const admin = { ...root, path: "/admin" };
  const alias = { ...open, host: "b.test" };
  const cases: Record<string, { routes: object[]; reported?: string }> = {
    "a path below it": {
      routes: [root, { ...open, path: "/api", port: 81 }],
      reported: "a.test/api",
    },
    "another host": { routes: [open, admin, alias], reported: "b.test/" },
    "a part on another host": { routes: [root, { ...alias, path: "/x" }], reported: "b.test/x" },
    "a stripped prefix": {
      routes: [admin, { ...open, path: "/v1", strip_prefix: true }],
      reported: "a.test/v1",
    },
    "a rewrite into it": {
      routes: [admin, { ...open, path: "/x", rewrite: "/admin/x" }],
      reported: "a.test/x",
    },
    "a path above it": { routes: [open, admin] },
    "a path beside it": { routes: [admin, { ...open, path: "/administrators" }] },
    "another port": { routes: [root, { ...alias, port: 81 }] },
    "both hosts restricted": { routes: [open, admin, alias, { ...admin, host: "b.test" }] },
    "a confirmed route": { routes: [root, { ...everyone, path: "/api" }] },
    "a redirect": { routes: [root, { ...alias, redirect: "https://a.test" }] },
    "ACME challenges": { routes: [root, { ...open, path: "/.well-known/acme-challenge" }] },
  };
  for (const [name, { routes, reported }] of Object.entries(cases)) {
    const { warnings } = await preview(api, put(routes));
    const named = warnings.map((warning) => /^The open route (\S+) bypasses/.exec(warning)?.[1]);
    t.strictSame(named, reported === undefined ? [] : [reported], name);
  }
});

t.test(
  "another service below a restricted path is reported, except the authenticator",
  async (t) => {
    await using api = await KubeHarness.start();
    const routed = (route: object) => ({ image: "web:1", "x-ingress": [{ ...open, ...route }] });
    const services = {
      web: routed({ forward_auth: "http://auth:8000/verify" }),
      auth: routed({ path: "/oauth2" }),
      api: routed({ path: "/api" }),
    };
    const { warnings } = await preview(api, {
      ...put([]),
      specs: toServices({ file: { services } }),
    });
    t.strictSame(warnings, [
      'The open route a.test/api bypasses the restrictions of a.test/: routes do not inherit them. Restrict it too, or confirm that it is public with `allow: [0.0.0.0/0, "::/0"]`.',
    ]);
  },
);

t.test("a route is not opened to the version that an update is to replace", async (t) => {
  await using api = await KubeHarness.start();
  const update = (route: object, service: object) => ({
    ...put([]),
    specs: toServices({ service: { "x-ingress": [route], ...service } }),
  });
  const withLogin = { environment: { LOGIN: "on" } };
  api.cluster.submit(put([restricted]));
  api.run();
  const refusalOf = async (service: object) =>
    (await preview(api, update(everyone, service))).refusal?.message;
  t.match(await refusalOf(withLogin), /would serve the old version/);
  t.equal(await refusalOf({ labels: { "traefik.enable": "false" } }), undefined);
  api.cluster.submit(update(restricted, withLogin));
  t.match(await refusalOf(withLogin), /would serve the old version/, "during the rollout");
  api.run();
  t.equal(await refusalOf(withLogin), undefined);
});

t.test("a password that needs HTTPS is reported if no node serves that", async (t) => {
  await using api = await KubeHarness.start();
  const { warnings } = await preview(api, put([{ ...open, ...password, tls: "auto" }]));
  t.match(warnings.join(), "a.test/ asks for its password only over HTTPS, which no node serves");
});
