import { hash, randomBytes } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport, tlsTransport } from "../../../src/api/client/io/http-transport.ts";
import { ExecLink, type ExecSessionRequest } from "../../../src/api/contract/exec/index.ts";
import { metricsPaths } from "../../../src/api/contract/http.ts";
import type { CreatedToken, ServiceView } from "../../../src/api/contract/index.ts";
import { endpoints, loadContract, routeNames } from "../../../src/api/contract/io/route-index.ts";
import type { RouteName } from "../../../src/api/contract/routes.ts";
import { codeOf, messageOf, taskId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { decodeToken } from "../../../src/transport/token.ts";
import { docker, removeVolumes, testImage } from "../../agent/runtime/docker-fixture.ts";
import { CiIssuer } from "../../features/oidc/ci-issuer.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, whyNoNode } from "../one-node.ts";
import { type NamespaceFixture, routeCases } from "./requests.ts";

/** Tests every role against every endpoint of a real daemon, over its cluster port. */

const address = "127.0.228.1";
const { signal } = new AbortController();
const unique = randomBytes(3).toString("hex");
const [shop, zoo] = [`shop${unique}-1`, `zebra${unique}`];
/** Occurs in every value. No viewer may see it. */
const planted = /PLANTED/i;
/** Occurs in every name of the other namespace. */
const foreign = /zebra|okapi/;
const ranks = ["viewer", "deploy", "admin"];

const quick = { image: testImage, stop_signal: "SIGKILL", command: "sleep 600" };
const hostPort = {
  command: "httpd -f",
  ports: [{ target: 80, published: 18_228, host_ip: address, mode: "host" }],
};

function createManifest(namespace: string, name: string, version: number, others: object) {
  const route = {
    ...{ host: `${name}.localhost`, port: 80, request_headers: { "X-Plain": "PLANTED-header" } },
    access_log: true,
    basic_auth: ["ann:{SHA}PLANTEDezRroT3XKqkdPOmY/BfQ="],
  };
  const main = {
    ...quick,
    entrypoint: ["/bin/sh", "-c"],
    command: [`echo ${name} speaks; exec httpd -f # PLANTED-command-${version}`],
    environment: { GREETING: `PLANTED-variable-${version}` },
    labels: { note: "PLANTED-label" },
    healthcheck: { test: "true PLANTED-probe" },
    post_start: [{ command: "true PLANTED-hook", environment: { A: "PLANTED-hook-variable" } }],
    logging: { driver: "json-file", options: { tag: "PLANTED-option" } },
    deploy: { labels: { note: "PLANTED-service-label" }, update_config: { monitor: "1ms" } },
    "x-note": "PLANTED-extension",
    "x-ingress": [route],
    ...{ volumes: [`${name}:/data`], configs: [name], secrets: [name] },
  };
  const labels = { note: "PLANTED-label-of-a-thing" };
  return {
    name: namespace,
    services: { [name]: main, ...others },
    networks: { default: { labels } },
    volumes: { [name]: { labels } },
    configs: { [name]: { content: "PLANTED-config", labels } },
    secrets: { [name]: { file: "secret.txt", labels } },
  };
}

/** The failure messages of these services quote values or name the other namespace. */
const failing = {
  sick: {
    ...quick,
    healthcheck: { test: "echo PLANTED-output; false", interval: "1s", retries: 1 },
  },
  hooked: { ...quick, post_start: [{ command: ["sh", "-c", "echo PLANTED-output; false"] }] },
  unknown: { ...quick, command: ["PLANTED-program --with an-argument"] },
  late: { ...quick, ...hostPort },
};

t.test("roles", { skip: await whyNoNode(), timeout: 400_000 }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await OneNode.start(directory, address);
  const { node } = one;
  await using _ = {
    [Symbol.asyncDispose]: async () => {
      await Promise.all([shop, zoo].map((each) => node.skein("down", "-n", each)));
      const list = async (kind: string, ...filter: readonly string[]) =>
        (await docker(kind, "ls", ...filter)).split("\n").filter(Boolean);
      await removeVolumes(...(await list("volume", "-q", `--filter=name=${unique}_`)));
      const images = await list("image", "--format={{.Repository}}:{{.Tag}}", `${shop}-*`);
      if (images.length > 0) await docker("image", "rm", "-f", ...images);
    },
  };
  const local = createApiClient(socketTransport(node.socketPath));
  const write = (name: string, content: string | object) => {
    const path = join(directory, name);
    writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content));
    return path;
  };
  const must = async (...args: readonly string[]) => {
    const { status, stderr } = await node.skein(...args);
    if (status !== 0) throw new Error(`${args.join(" ")}: ${stderr}`);
  };
  write("secret.txt", "PLANTED-secret");
  const zoos = createManifest(zoo, "okapi", 1, { "okapi-port": { ...quick, ...hostPort } });
  await must("up", "--wait-timeout=120", "-f", write("zoo.yaml", zoos));
  await must("up", "--no-wait", "-f", write("shop.yaml", createManifest(shop, "web", 1, failing)));
  await must("up", "--no-wait", "-f", write("shop.yaml", createManifest(shop, "web", 2, failing)));
  const tasksOf = (namespace: string, service: string) =>
    local.call("listTasks", { query: { namespace, service }, signal });
  let missing: readonly RegExp[] = [];
  const hasAllEvents = async () => {
    const events = JSON.stringify(await local.call("listEvents", { signal }));
    const web = await tasksOf(shop, "web");
    const patterns = [
      /exit code 1\. PLANTED/,
      /printed last: \\"PLANTED/,
      /PLANTED-program/,
      /by zebra/,
    ];
    const isUp = web.some(({ revision, health }) => revision === 2 && health === "healthy");
    missing = patterns.filter((pattern) => !pattern.test(events));
    return isUp && web.length === 1 && missing.length === 0;
  };
  await one
    .until("an admin sees all the sensitive messages", 90_000, hasAllEvents)
    .catch(async (error: unknown) => {
      t.comment(`${missing.join(" ")}\n${(await node.skein("events")).stdout}`);
      throw error;
    });

  const loadFixture = async (namespace: string, name: string): Promise<NamespaceFixture> => {
    const { services } = await local.call("backup", { signal });
    const spec = services.find((each) => each.namespace === namespace && each.name === name);
    if (spec === undefined) throw new Error(`no ${name}`);
    return { namespace, name, spec, host: `${name}.localhost` };
  };
  const [own, other] = [await loadFixture(shop, "web"), await loadFixture(zoo, "okapi")];
  // Restored sources are suspended, so they need no Git server. Nor does the hook's delay ever pass.
  const source = {
    url: `https://${address}:1/app.git`,
    ref: "refs/heads/main",
    path: ".",
    variables: { A: "PLANTED-variable" },
    helmValues: "a: PLANTED-value",
    ...{ intervalMs: 60_000, prunes: true, selfHeals: false, isSuspended: true },
  };
  const hourMs = 3_600_000;
  const hook = {
    hook: { command: ["true", "PLANTED-argument"] },
    maxNodes: 1,
    ...{ addAfterMs: hourMs, removeAfterMs: hourMs, joinTimeoutMs: hourMs },
  };
  for (const record of [
    { kind: "source", name: shop, spec: source },
    { kind: "source", name: zoo, spec: source },
    { kind: "nodeHook", name: "cluster", spec: hook },
    {
      kind: "publicAddress",
      name: "cluster",
      spec: { hook: hook.hook, constraints: Array.of<never>() },
    },
  ] as const)
    await local.call("restoreAutomation", { body: { record }, signal });
  const toHolder = (role: string, isScoped: boolean, name: string, token: string) => {
    const transport = tlsTransport({ host: address, port: 7946, ...decodeToken(token) });
    const env = { SKEIN_HOST: address, SKEIN_TOKEN: token };
    const run = (...args: readonly string[]) => capture(skein, args, { env });
    return { role, isScoped, name, transport, client: createApiClient(transport), run };
  };
  const createHolder = async (role: string, isScoped: boolean, prefix?: string) => {
    const limit = prefix ? ["--namespace-prefix", prefix] : ["-n", shop, "-n", `${shop}-empty`];
    const flags = isScoped ? limit : [];
    const name = `${role}${isScoped ? "-kept" : ""}${prefix ? "-prefix" : ""}`;
    const made = await node.json<CreatedToken>(
      ...["token", "create", "--role", role, "--name", name, ...flags],
    );
    return toHolder(role, isScoped, name, made.token);
  };
  const issuer = await CiIssuer.start(t);
  const { fingerprint } = await local.call("listTrustRules", { signal });
  const anonymous = tlsTransport({ host: address, port: 7946, caFingerprint: fingerprint });
  const exchangeHolder = async (role: "viewer" | "deploy" | "admin") => {
    const name = `${role}-exchanged`;
    const isScoped = role !== "admin";
    const claims = [{ name: "sub", value: name }];
    const namespaces = isScoped ? [shop, `${shop}-empty`] : undefined;
    const rule = { issuer: issuer.url, claims, role, namespaces, ttlMs: hourMs };
    await local.call("setTrustRule", { params: { name }, body: rule, signal });
    const body = { idToken: await issuer.sign({ sub: name, aud: fingerprint }) };
    const { token } = await createApiClient(anonymous).call("exchangeToken", { body, signal });
    return toHolder(role, isScoped, name, token);
  };
  const holders = await Promise.all([
    ...["viewer", "deploy"].flatMap((role) => [
      createHolder(role, true),
      createHolder(role, false),
    ]),
    createHolder("admin", false),
    createHolder("deploy", true, `shop${unique}-`),
    exchangeHolder("viewer"),
    exchangeHolder("deploy"),
    exchangeHolder("admin"),
  ]);
  type Holder = (typeof holders)[number];
  const [viewer, , deployer, anyDeployer, admin] = holders;
  if (!viewer || !deployer || !anyDeployer || !admin)
    throw new Error("expected five token holders");

  /** Returns the response or error as text. For a watch, returns its first document. */
  async function callAs({ client }: Holder, name: RouteName, request: object) {
    const controller = new AbortController();
    const options = { ...request, signal: controller.signal } as never;
    try {
      if (!(await loadContract(name)).stream)
        return { text: JSON.stringify(await client.call(name as "status", options)) };
      const documents: unknown[] = [];
      for await (const each of client.stream(name as "logs", options)) {
        if (documents.push(each) > 0 && name.startsWith("watch")) break;
      }
      return { text: JSON.stringify(documents) };
    } catch (error) {
      return { code: codeOf(error) ?? "unreadable", text: messageOf(error) };
    } finally {
      controller.abort();
    }
  }

  async function sendRaw(
    { transport }: Pick<Holder, "transport">,
    method: string,
    path: string,
    body?: string,
  ) {
    const response = await transport.send({ method, path, body, signal, onSent: () => undefined });
    return { status: response.status, text: (await Array.fromAsync(response.lines)).join("\n") };
  }

  /** Lists the RBAC violations for one token at one route. */
  async function findViolations(holder: Holder, name: RouteName): Promise<string[]> {
    const routeCase = routeCases[name] as (typeof routeCases)["status"];
    if (routeCase === "admin" || routeCase === "anyone") {
      const { method, path } = endpoints[name];
      const { status } =
        method === "GET"
          ? await sendRaw(holder, method, path.replace(":node", "n1"))
          : await sendRaw(holder, method, path, "{");
      const isRefused = routeCase === "admin" && holder.role !== "admin";
      const expected = isRefused ? 403 : method === "GET" ? 200 : 400;
      return status === expected ? [] : [`status ${status}`];
    }
    const hasRank = ranks.indexOf(holder.role) >= ranks.indexOf(routeCase.role);
    const cases = [
      { label: "unscoped", request: routeCase.unscoped, isOwn: !routeCase.isClusterWide },
      { label: "own namespace", request: routeCase.scoped?.(own), isOwn: true },
      { label: "other namespace", request: routeCase.scoped?.(other), isOwn: false },
    ];
    const violations: string[] = [];
    for (const { label, request, isOwn } of cases) {
      if (request === undefined) continue;
      const { code, text } = await callAs(holder, name, request);
      const isAllowed = hasRank && (isOwn || !holder.isScoped);
      const mustSucceed =
        routeCase.role === "viewer" &&
        !["getVolume", "listSnapshots", "serviceNetwork", "whyThen"].includes(name);
      const isRight = isAllowed
        ? code === undefined ||
          (!mustSucceed && !["forbidden", "internal", "unreadable"].includes(code))
        : code === "forbidden";
      if (!isRight) violations.push(`${label}: ${code ?? "answered"} ${text.slice(0, 200)}`);
      // A rejection may quote the request.
      const hidden = [holder.role === "viewer" && planted, holder.isScoped && isOwn && foreign];
      for (const pattern of hidden) {
        const at = pattern ? text.search(pattern) : -1;
        if (at >= 0)
          violations.push(`${label}: shows ${text.slice(Math.max(0, at - 120), at + 40)}`);
      }
    }
    return violations;
  }

  await t.test(
    "every route enforces roles, hides values from viewers, and hides other namespaces",
    async (t) => {
      for (const holder of holders) {
        const violations: string[] = [];
        for (const name of routeNames) {
          violations.push(
            ...(await findViolations(holder, name)).map((violation) => `${name} ${violation}`),
          );
        }
        t.strictSame(violations, [], holder.name);
      }
      const { records } = await local.call("listAudit", { signal });
      const changes = records.filter(({ by }) => by?.tokenId !== "oidc");
      const actors = new Set(changes.map(({ by }) => by?.tokenName ?? "local"));
      t.strictSame(
        [...actors].sort(),
        [
          "admin",
          "admin-exchanged",
          "deploy",
          "deploy-exchanged",
          "deploy-kept",
          "deploy-kept-prefix",
          "local",
        ],
        "no viewer changed anything",
      );
    },
  );

  await t.test(
    "the audit limit applies after filtering for a namespace-scoped token",
    async (t) => {
      await node.skein("token", "create");
      const query = { object: "", action: "", by: "", limit: 1 };
      const result = await viewer?.client.call("listAudit", { query, signal });
      t.equal(result?.records.length, 1);
    },
  );

  await t.test("an admin sees the hidden data at the same routes", async (t) => {
    const valued = [
      "listServices",
      "listTasks",
      "status",
      "listEvents",
      "listRoutes",
      "listValues",
      "listVolumes",
      "watch",
      "listAttention",
    ] as const;
    for (const name of valued) {
      const { text } = await callAs(admin, name, {});
      t.ok(planted.test(text) && foreign.test(text), name);
    }
    t.match((await callAs(viewer, "logs", {})).text, /web speaks/);
    t.match((await callAs(admin, "logs", {})).text, /okapi speaks/);
  });

  await t.test("a viewer sees why tasks fail, without quoted values", async (t) => {
    for (const name of Object.keys(failing)) {
      const { code, text } = await callAs(viewer, "why", { params: { namespace: shop, name } });
      t.equal(code, undefined);
      t.match(text, name === "late" ? /in use by \(another namespace\)/ : /hidden by skein/, name);
      t.notMatch(text, planted);
      t.notMatch(text, foreign);
    }
    const params = { namespace: shop, name: "web" };
    const result = [
      callAs(viewer, "serviceHistory", { params, query: { values: "true" } }),
      callAs(viewer, "whatIf", { body: { services: [own.spec] } }),
    ];
    for (const { code } of await Promise.all(result)) t.equal(code, "forbidden");
    for (const url of ["http://okapi.localhost/", "http://okapo.localhost/"]) {
      const view = await viewer.client.call("whyUrl", { query: { url }, signal });
      t.notMatch(JSON.stringify({ ...view, url: "" }), foreign, url);
    }
    const named = await callAs(viewer, "listEvents", { query: { object: "okapi" } });
    t.equal(named.code, "not_found", "the same as for an unknown name");
  });

  await t.test("the exec, blob and metrics endpoints enforce the same roles", async (t) => {
    const [mine, theirs] = [(await tasksOf(shop, "web"))[0], (await tasksOf(zoo, "okapi"))[0]];
    const kinds = [
      { kind: "exec", command: ["true"], environment: {}, tty: false },
      { kind: "stat", path: "/" },
      { kind: "download", path: "/data" },
      { kind: "connect", port: 80 },
    ] as const;
    const openSession = async ({ client }: Holder, request: ExecSessionRequest) => {
      const link = new ExecLink(await client.openExecStream({ signal }), systemClock);
      await link.send({ kind: "request", request }, { signal });
      const first = await link.next();
      link.abort(new Error("seen enough"));
      return first?.kind === "error" ? first.code : first?.kind;
    };
    const bytes = Buffer.from("a blob");
    const blobPath = `/v1/content/pieces/sha256:${hash("sha256", bytes)}?size=${bytes.length}`;
    for (const holder of holders) {
      const { role, isScoped, name } = holder;
      for (const [task, isOwn] of [
        [mine, true],
        [theirs, !isScoped],
      ] as const) {
        const target = { taskId: taskId(task?.id ?? ""), stdin: false };
        const requests = kinds.map((kind) => ({ ...kind, ...target }) as ExecSessionRequest);
        const ends = await Promise.all(requests.map((request) => openSession(holder, request)));
        const expected = role !== "viewer" && isOwn ? "ready" : "forbidden";
        t.strictSame(
          ends,
          kinds.map(() => expected),
          `${name} at ${task?.name}`,
        );
      }
      if (role === "viewer") {
        const forward = await holder.run("port-forward", `${mine?.namespace}/web`, ":80");
        t.match(forward, { status: 8, stdout: /^$/, stderr: /role deploy or admin/ });
      }
      for (const path of Object.values(metricsPaths)) {
        const { status, text } = await sendRaw(holder, "GET", path);
        t.equal(status, isScoped ? 403 : 200, `${name} at ${path}`);
        t.notMatch(text, planted);
      }
      const put = await sendRaw(holder, "PUT", blobPath, bytes.toString());
      t.equal(put.status, role === "viewer" ? 403 : 200, `${name} uploads a blob`);
      t.equal((await sendRaw(holder, "GET", blobPath)).status, role === "admin" ? 200 : 403);
    }
  });

  await t.test(
    "a deploy token can deploy an ordinary project, but no privileged service or foreign secret",
    async (t) => {
      mkdirSync(join(directory, "app/html"), { recursive: true });
      write("app/Dockerfile", `FROM ${testImage}\nCOPY page /page\n`);
      write("app/page", `built ${unique}`);
      write("app/html/index.html", "delivered");
      write("app/password", "sealed");
      const app = {
        ...{
          ...quick,
          image: undefined,
          command: "httpd -f",
          build: ".",
          secrets: ["password"],
          ports: ["18229:80"],
        },
        volumes: ["./html:/www:ro", "./html:/copy", "files:/files"],
        deploy: { update_config: { monitor: "1ms" } },
      };
      const top = {
        name: shop,
        volumes: { files: {} },
        secrets: { password: { file: "password" } },
      };
      const up = (more: object, above: object = {}) =>
        deployer.run(
          "up",
          "-f",
          write("app/compose.yaml", { ...top, ...above, services: { app: { ...app, ...more } } }),
        );
      t.match(await up({}), { status: 0 });
      const read = await deployer.run(
        "exec",
        "app",
        "cat",
        "/page",
        "/www/index.html",
        "/run/secrets/password",
      );
      t.match(read, { status: 0, stdout: `built ${unique}deliveredsealed` });
      t.match(await up({ privileged: true }), { status: 8, stderr: /Only an admin.*`privileged`/ });
      t.match(
        await up({ build: undefined, image: testImage }, { name: zoo }),
        { status: 8 },
        "another namespace",
      );
      const stolen = { secrets: { password: { external: true, name: `${zoo}_okapi` } } };
      t.match(await up({}, stolen), { status: 8, stderr: /not for the secret zebra/ });
      t.match(await node.json<ServiceView[]>("ls", "-n", shop).then((all) => all[0]), {
        name: "app",
        revision: 1,
      });
      t.match(await deployer.run("whoami"), {
        stdout: /deploy-kept\nrole +deploy\nnamespaces +shop/,
      });
      t.match(await viewer.run("scale", "app=2"), { status: 8, stderr: /role deploy or admin/ });
      t.match(await deployer.run("down", "-v", "-f", join(directory, "app/compose.yaml")), {
        status: 0,
      });
    },
  );

  await t.test("a dry run is checked and placed by the cluster, and starts nothing", async (t) => {
    const file = write("dry.yaml", { name: shop, services: { dry: { ...quick, ...hostPort } } });
    t.match(await deployer.run("up", "--dry-run", "-f", file), { status: 0, stdout: /dry/ });
    t.match(await deployer.run("plan", "-f", file), {
      stdout: /18228.* in use by \(another namespace\)/,
    });
    const taken = { ...quick, "x-ingress": ["okapi.localhost/admin:80"] };
    const refused = write("dry.yaml", { name: shop, services: { dry: taken } });
    t.match(await deployer.run("up", "--dry-run", "-f", refused), {
      status: 8,
      stderr: /another namespace owns the host name/,
    });
    t.strictSame(await tasksOf(shop, "dry"), []);
    const params = { namespace: shop, name: "dry" };
    await t.rejects(local.call("getService", { params, signal }), { code: "not_found" });
  });

  await t.test("no route takes an ID token, or the token of a removed rule", async (t) => {
    const name = "admin-exchanged";
    const proof = await issuer.sign({ sub: name, aud: fingerprint });
    const send: typeof anonymous.send = (request) => anonymous.send({ ...request, proof });
    const listServed = async (transport: Holder["transport"]) => {
      const served: RouteName[] = [];
      for (const route of routeNames) {
        const { method, path } = endpoints[route];
        const { status } = await sendRaw(
          { transport },
          method,
          path,
          method === "GET" ? undefined : "{",
        );
        if (status !== 401) served.push(route);
      }
      return served.sort();
    };
    const forAnyone = routeNames.filter((route) => routeCases[route] === "anyone").sort();
    t.strictSame(await listServed({ ...anonymous, send }), forAnyone);
    const { transport } = await exchangeHolder("admin");
    await local.call("removeTrustRule", { params: { name }, signal });
    t.strictSame(await listServed(transport), forAnyone);
  });

  await t.test("the commands in the error repair a context whose token was revoked", async (t) => {
    const env = { SKEIN_CONFIG: join(directory, "contexts.json") };
    const run = (line: string) => capture(skein, line.split(" "), { env });
    const made = await node.json<CreatedToken>("token", "create", "--role=admin", "--name=ci");
    await run(`ctx add prod ${address} -n ${shop} --token-file ${write("token", made.token)}`);
    await run("ctx use prod");
    t.match(await run("token revoke ci"), { status: 6, stderr: `Did you mean ${made.id}?` });
    t.match(
      await run(`token revoke ${made.id}`),
      { status: 0, stdout: /^revoked/ },
      "a token can revoke itself",
    );

    const { status, stderr } = await run("ls");
    t.equal(status, 8);
    t.notMatch(stderr, "SKEIN_TOKEN");
    const [create = "", replace = ""] = stderr.match(/(?<=: skein )[^:\n]+$/gm) ?? [];
    const here = { ...env, SKEIN_DATA_DIR: node.dataDirectory };
    const next = await capture(skein, create.replace("ROLE", "deploy").split(" "), { env: here });
    t.match(await run(replace.replace("FILE", write("token", next.stdout))), { status: 0 });
    t.match(await run("whoami"), { status: 0, stdout: /prod/ });
    t.match(await run("ctx ls"), { stdout: shop }, "with its namespace");
  });
});
