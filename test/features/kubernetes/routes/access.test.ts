import { hash } from "node:crypto";
import t from "tap";
import { keysNeededOn } from "../../../../src/features/secrets/key-access.ts";
import { startRouteUsers } from "../../../../src/features/secrets/route-users.ts";
import { Cell, nodeId, whenCell } from "../../../../src/lib/index.ts";
import { activeRules } from "../../../../src/model/state/routes/active-rules.ts";
import { KubeHarness } from "../harness.ts";
import { causesOf } from "../inspect.ts";
import { backendOf, ingress, refusedFields, rule, startRoutes } from "./fixture.ts";

const prefix = "nginx.ingress.kubernetes.io/";
const basic = { "auth-type": "basic", "auth-secret": "users" };
const external = { "auth-url": "http://sso.auth.svc.cluster.local:9000/verify" };

function annotated(annotations: Readonly<Record<string, string>>) {
  const spec = { rules: [rule("shop.test", "/app", "a")], defaultBackend: backendOf("b") };
  const entries = Object.entries(annotations).map(([name, value]) => [prefix + name, value]);
  return ingress("web", spec, Object.fromEntries(entries));
}

function secret(stringData: object) {
  return { apiVersion: "v1", kind: "Secret", metadata: { name: "users" }, stringData };
}

const sha = (password: string) => `{SHA}${hash("sha1", password, "base64")}`;

t.test("restrictions cover the paths, the root's redirect and the default backend", async (t) => {
  await using kube = await KubeHarness.start();
  await kube.apply(
    annotated({
      ...external,
      "app-root": "/app",
      "whitelist-source-range": "10.0.0.0/8, 192.0.2.7",
      "auth-signin": "https://sso.test/start?app=shop",
      "auth-response-headers": "X-User, X-Mail",
      "auth-snippet": "proxy_set_header X-Forwarded-Host $http_host;\n",
    }),
  );
  const targets = [...activeRules(kube.cluster.state).values()].flatMap(({ targets }) => targets);
  t.equal(targets.length, 4);
  for (const { options } of targets) {
    t.same(options?.allow, ["10.0.0.0/8", "192.0.2.7"]);
    t.same(options?.forwardAuth, {
      url: external["auth-url"],
      headers: ["X-User", "X-Mail"],
      signIn: "https://sso.test/start?app=shop&rd=$scheme://$http_host$escaped_request_uri",
    });
  }
});

t.test("comments and the route's own host are accepted, as in authentik's guide", async (t) => {
  await using kube = await KubeHarness.start();
  const protect = (...hosts: readonly string[]) =>
    ingress(
      "web",
      { rules: hosts.map((host) => rule(host, "/", "a")) },
      {
        [`${prefix}auth-url`]: external["auth-url"],
        [`${prefix}auth-response-headers`]: "Set-Cookie,X-User\n# Add more, if you need them",
        [`${prefix}auth-snippet`]:
          "# The outpost's host; with its port.\nproxy_set_header X-Forwarded-Host shop.test:8443;\n",
      },
    );
  await kube.apply(protect("shop.test"));
  const [target] = [...activeRules(kube.cluster.state).values()].flatMap(({ targets }) => targets);
  t.same(target?.options?.forwardAuth?.headers, ["Set-Cookie", "X-User"]);
  for (const hosts of [["other.test"], ["shop.test", "other.test"]]) {
    const refused = refusedFields(await kube.tryApply(protect(...hosts)));
    t.same(refused, [`metadata.annotations[${prefix}auth-snippet]`], hosts.join());
  }
});

t.test("a restriction that is invalid, incomplete or not translated is refused", async (t) => {
  await using kube = await KubeHarness.start();
  for (const [name, value, others = {}] of [
    ["allowlist-source-range", "10.0.0.0/33"],
    ["allowlist-source-range", ","],
    ["denylist-source-range", "0.0.0.0/0"],
    ["auth-tls-secret", "default/ca"],
    ["enable-global-auth", "true"],
    ["auth-secret", "users"],
    ["auth-signin", "https://sso.test/"],
    ["auth-type", "basic"],
    ["auth-type", "digest", basic],
    ["auth-secret", "other/users", basic],
    ["auth-url", "http://sso/$uri", { "auth-signin": "/start" }],
    ["auth-method", "POST", external],
    ["auth-snippet", "proxy_set_header X-Group admins;", external],
    ["auth-proxy-set-headers", "default/headers", external],
    ["satisfy", "any", { ...basic, ...external }],
  ] as const) {
    const response = await kube.tryApply(annotated({ ...others, [name]: value }));
    t.same(
      refusedFields(response),
      [`metadata.annotations[${prefix}${name}]`],
      `${name}: ${value}`,
    );
  }
});

t.test("basic authentication follows its Secret, and admits nobody without it", async (t) => {
  const { kube, send, routeUsers } = await startRoutes(t);
  let canOpen = true;
  await using _users = startRouteUsers({
    ...kube.deps,
    isReady: new Cell(true),
    routeUsers,
    valueSets: {
      open: async (set, options) => {
        if (!canOpen) throw new Error("No voter responds.");
        return await kube.deps.valueSets.open(set, options);
      },
    },
  });
  const change = async (step: () => unknown) => {
    const before = routeUsers.get();
    await step();
    await whenCell(routeUsers, (users) => users !== before, kube.deps);
  };
  const logIn = (password: string) =>
    send("shop.test/app", { headers: { authorization: `Basic ${btoa(`ann:${password}`)}` } });
  await whenCell(routeUsers, (users) => users !== undefined, kube.deps);

  await change(() => kube.apply(annotated(basic)));
  t.equal((await logIn("one")).status, 401, "before the Secret exists");
  t.match(causesOf(kube, "setting_ignored")["ingress/default/web"], "Secret default/users");

  await change(() => kube.apply(secret({ auth: `# staff\r\nann:${sha("one")}:Ann\r\n` })));
  const admitted = await logIn("one");
  t.equal(admitted.status, 200);
  t.notMatch(admitted.headers["x-seen"], "authorization");
  t.equal((await send("shop.test/app")).status, 401);
  t.same(causesOf(kube, "setting_ignored"), {});
  t.equal(keysNeededOn(kube.cluster.state, nodeId("n2")).size, 1, "every node may open it");

  canOpen = false;
  await change(() => kube.apply(secret({ auth: `ann:${sha("two")}`, ann: sha("three") })));
  t.equal((await logIn("one")).status, 401, "while the changed Secret cannot be opened");
  await change(() => {
    canOpen = true;
  });
  t.equal((await logIn("two")).status, 200);

  await change(() => kube.apply(annotated({ ...basic, "auth-secret-type": "auth-map" })));
  t.equal((await logIn("three")).status, 200);
  await change(() => kube.delete("Secret", "users"));
  t.equal((await logIn("three")).status, 401, "after the Secret is deleted");
});
