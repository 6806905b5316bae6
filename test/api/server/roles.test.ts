import t from "tap";
import type { QueuedChangeView } from "../../../src/api/contract/index.ts";
import type { RouteName } from "../../../src/api/contract/routes.ts";
import {
  type AnyHandler,
  bindHandlers,
  type CallerContext,
} from "../../../src/api/server/handler.ts";
import { Guard } from "../../../src/api/server/rbac/guard.ts";
import type { ClusterFacts } from "../../../src/api/views/service-views.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { codeOf, messageOf, nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { parseLegacyFailure } from "../../../src/model/reasons/legacy/failures.ts";
import { mask } from "../../../src/model/reasons/mask.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { type Command, type Grant, noObservations } from "../../../src/model/state/index.ts";
import { applyAll, clusterOf, task, updateTasks } from "../../builders.ts";
import { reportEntry } from "../../model/state/reports.ts";
import { declaredHandlers } from "../handlers.ts";

/**
 * RBAC limits on what a manifest can access. `test/e2e/roles/roles.ci.test.ts` covers every route.
 */

function parseSpec(namespace: string, service: string, top = ""): ServiceSpec {
  const text = `name: ${namespace}\nservices: {web: {image: web, ${service}}}\n${top}`;
  const parsed = parseManifest({ files: [{ name: "compose.yaml", text }], environment: {} });
  const [spec] = parsed.kind === "valid" ? parsed.manifest.services : [];
  if (spec === undefined) throw new Error(`${service}: ${JSON.stringify(parsed)}`);
  return spec;
}

const put = (...specs: ServiceSpec[]): Command => ({ kind: "put_services", specs, nowMs: 1 });
const shopGrant: Grant = { role: "deploy", namespaces: ["shop"] };
const params = { namespace: "shop", name: "web" };

const declared = await declaredHandlers();

function createGuard(
  before: readonly Command[],
  grant = shopGrant,
  queuedChanges: readonly QueuedChangeView[] = [],
) {
  const state = applyAll(before, clusterOf("n1"));
  const reports = new Map([reportEntry("n1", { httpsPort: 443 })]);
  const facts = { self: nodeId("n1"), state, observations: { ...noObservations, reports } };
  const guard = new Guard(grant, () => facts as unknown as ClusterFacts);
  const handlers = bindHandlers(declared, { views: () => queuedChanges } as never);
  /** Runs `respond` behind the permission of a route. */
  const call = (name: RouteName, request: object, respond: () => unknown) =>
    guard.call(
      { ...(handlers[name] as AnyHandler), handle: async () => respond() },
      request as CallerContext,
    );
  /** Returns the rejection, or an empty string if the handler is reached. */
  const verdict = (name: RouteName, request: object) =>
    call(name, { author: "token t1", ...request }, () => ({})).then(
      () => "",
      (error: unknown) => `${codeOf(error)}: ${messageOf(error)}`,
    );
  const submit = (spec: ServiceSpec) => verdict("applyServices", { body: { services: [spec] } });
  return { guard, call, verdict, submit };
}

const bound = "volumes: {data: {driver_opts: {type: none, o: bind, device: /etc}}}";

t.test("a deploy token cannot deploy anything with host access, in any namespace", async (t) => {
  const cases: readonly (readonly [service: string, words: string, top?: string])[] = [
    ["privileged: true", "`privileged`"],
    ["cap_add: [NET_ADMIN]", "`cap_add: NET_ADMIN`"],
    ["cap_add: [ALL]", "`cap_add: ALL`"],
    ["devices: [/dev/sda]", "`devices`"],
    ["device_cgroup_rules: ['b 8:* r']", "`device_cgroup_rules`"],
    ["gpus: all", "`gpus`"],
    ["network_mode: host", "`network_mode: host`"],
    ["pid: host", "`pid`"],
    ["ipc: host", "`ipc`"],
    ["uts: host", "`uts`"],
    ["userns_mode: host", "`userns_mode`"],
    ["cgroup: host", "`cgroup`"],
    ["cgroup_parent: system.slice", "`cgroup_parent`"],
    ["runtime: other", "`runtime`"],
    ["security_opt: ['seccomp=unconfined']", "`security_opt`"],
    ["oom_score_adj: -1000", "`oom_score_adj`"],
    ["logging: {driver: syslog}", "`logging.driver`"],
    ["post_start: [{command: id, privileged: true}]", "`post_start.privileged`"],
    ["pre_stop: [{command: id, privileged: true}]", "`pre_stop.privileged`"],
    ["volumes: ['/var/run/docker.sock:/s:ro']", "the host path /var/run/docker.sock"],
    ["volumes: ['/etc/localtime:/etc/localtime']", "the host path /etc/localtime"],
    ["volumes: ['data:/d']", "the host path /etc", bound],
    [
      "volumes: ['data:/d']",
      "`driver`",
      "volumes: {data: {driver_opts: {type: nfs, o: addr=a, device: ':/x'}}}",
    ],
    [
      "volumes: ['data:/d']",
      "`x-export.directory`",
      "volumes: {data: {x-export: {cron: '0 3 * * *', directory: /etc}}}",
    ],
    ["volumes: ['data:/d']", "the volume skein-files-0", "volumes: {data: {name: skein-files-0}}"],
    ["volumes: ['data:/d']", "the volume skein-pool-0", "volumes: {data: {name: skein-pool-0}}"],
    ["ports: [{target: 1, published: 443, mode: host}]", "exclusive use of port 443"],
    ["}, side: {image: side, network_mode: 'service:web', privileged: true", "`privileged`"],
  ];
  for (const grant of [shopGrant, { role: "deploy" } as const]) {
    const { submit } = createGuard([], grant);
    for (const [service, expected, top] of cases) {
      const text = await submit(parseSpec("shop", service, top));
      t.ok(
        text.startsWith("forbidden: Only an admin") && text.includes(expected),
        `${service}: ${text}`,
      );
    }
  }
});

t.test("a deploy token may use only known, literal volume driver options", async (t) => {
  const { submit } = createGuard([]);
  const label = (name: string) => `'{{index .Service.Labels "${name}"}}'`;
  const deploy = (options: string) =>
    submit(
      parseSpec(
        "shop",
        "volumes: ['data:/d'], deploy: {labels: {o: bind, dir: /etc, type: none}}",
        `volumes: {data: {driver_opts: {${options}}}}`,
      ),
    );
  for (const options of [
    `type: tmpfs, o: ${label("o")}, device: ${label("dir")}`,
    `type: tmpfs, o: ${label("o")}, device: etc`,
    `type: tmpfs, o: 'size=1m{{index .Service.Labels "o"}}', device: tmpfs`,
    `type: ramfs, device: ${label("dir")}`,
    `type: ${label("type")}, device: etc`,
    "type: overlay, o: lowerdir=/etc, device: overlay",
    "type: tmpfs, o: remount, device: tmpfs",
  ]) {
    t.match(await deploy(options), /^forbidden: Only an admin.*`driver`/, options);
  }
  for (const options of [
    "type: tmpfs, device: tmpfs, o: 'size=100m,uid=1000,noexec'",
    "size: 1G",
  ]) {
    t.equal(await deploy(options), "", options);
  }
});

t.test("a deploy token can deploy ordinary and hardened services", async (t) => {
  const { submit } = createGuard([put(parseSpec("blog", "x-ingress: ['blog.example:80']"))]);
  for (const service of [
    "cap_drop: [ALL], cap_add: [CAP_CHOWN, net_bind_service], security_opt: ['no-new-privileges:true']",
    "volumes: ['/etc/localtime:/etc/localtime:ro', 'data:/d', '/cache'], tmpfs: [/tmp], read_only: true",
    "ports: ['80:80', '443:443', '5432'], x-ingress: ['shop.example:80'], privileged: false",
    "sysctls: {net.core.somaxconn: 1024}, ulimits: {nofile: 4096}, shm_size: 1g, pids_limit: 99",
    "logging: {driver: json-file, options: {max-size: 1m}}, extra_hosts: ['a:192.0.2.1']",
    "}, side: {image: side, network_mode: 'service:web', pid: 'service:web'",
  ]) {
    t.equal(await submit(parseSpec("shop", service, "volumes: {data: {}}")), "", service);
  }
});

t.test("a cluster-wide name belongs to the namespace in its prefix", async (t) => {
  const blog = parseSpec("blog", "x-ingress: ['blog.example:80', '*.blog.example:80']");
  const { submit, verdict } = createGuard([put(blog, parseSpec("shop_eu", ""))]);
  const named = (name: string) =>
    ["volumes: ['data:/d']", `volumes: {data: {name: '${name}'}}`] as const;
  const cases: readonly (readonly [RegExp, service: string, top?: string])[] = [
    [/not for the volume blog_data/, ...named("blog_data")],
    [/not for the volume data\b/, ...named("data")],
    [/not for the volume shop_eu_data/, ...named("shop_eu_data")],
    [/not for the volume shop_\{\{/, ...named("shop_{{.Node.Hostname}}")],
    [/^$/, ...named("{{.Service.Name}}_data")],
    [/^$/, ...named("shop_data-{{.Task.Slot}}")],
    [
      /not for the secret blog_key/,
      "secrets: [key]",
      "secrets: {key: {external: true, name: blog_key}}",
    ],
    [/not for the config motd/, "configs: [motd]", "configs: {motd: {external: true}}"],
    [
      /not for the network blog_default/,
      "networks: [b]",
      "networks: {b: {external: true, name: blog_default}}",
    ],
    [/another namespace owns the host name/, "x-ingress: ['blog.example/admin:80']"],
    [/another namespace owns the host name/, "x-ingress: ['www.blog.example:80']"],
    [/another namespace owns the host name/, "x-ingress: ['*.example:80']"],
    [/preempt other services/, "x-priority: 5"],
  ];
  for (const [text, service, top] of cases) {
    t.match(await submit(parseSpec("shop", service, top)), text, `${service} ${top ?? ""}`);
  }
  const logins = ["shop@r.example", "blog@r.example", "r.example"].map((name) =>
    verdict("putValue", { params: { kind: "login", name } }),
  );
  t.strictSame((await Promise.all(logins)).map(Boolean), [false, true, true]);
});

t.test(
  "a namespace can use a resource that an admin shared, but gains no further access",
  async (t) => {
    const top = "volumes: {media: {external: true}}\nnetworks: {edge: {external: true}}";
    const using = (mode: string) =>
      parseSpec("shop", `networks: [edge], volumes: ['media:/m:${mode}']`, top);
    const { submit, verdict } = createGuard([put(using("ro"))]);
    t.equal(await submit(using("ro")), "");
    t.match(await submit(using("rw")), /may only read the volume media/);
    t.match(await verdict("removeVolume", { params: { volume: "media" } }), /^forbidden/);
  },
);

t.test(
  "a deploy token can scale a privileged service, but not exec into it, change its secrets or roll back to it",
  async (t) => {
    const secret = { kind: "secret", name: "shop_key" } as const;
    const body = { kind: "sealed", key: "", box: "" } as const;
    const plain = parseSpec("shop", "");
    const values = [{ ...secret, version: 1, target: "/key" }];
    const privileged = {
      ...plain,
      template: { ...plain.template, engine: { privileged: true }, values },
    };
    const before: Command[] = [
      { kind: "put_value", value: secret, version: 1, body, nowMs: 1 },
      put(privileged),
      updateTasks({ create: [task()] }),
    ];
    const { guard, verdict } = createGuard(before);
    t.equal(await verdict("scaleService", { params }), "");
    t.throws(() => guard.checkExecAccess(taskId("t1")), {
      code: "forbidden",
      message: /may exec into/,
    });
    t.match(await verdict("putValue", { params: secret }), /may change what shop\/web reads/);

    const unprivileged = createGuard([...before, put(plain)]);
    t.match(
      await unprivileged.verdict("rollBackService", { params, body: {} }),
      /may roll shop\/web back/,
    );
    t.throws(
      () => unprivileged.guard.checkExecAccess(taskId("t1")),
      { code: "forbidden" },
      "its old task",
    );
    const gone = createGuard([
      ...before,
      { kind: "remove_services", services: [serviceKey("shop", "web")] },
    ]);
    t.throws(
      () => gone.guard.checkExecAccess(taskId("t1")),
      { code: "forbidden" },
      "its task after removal",
    );

    const both = createGuard(before, { role: "deploy", namespaces: ["shop", "prod"] });
    const promotion = { params, body: { to: "prod", isWhole: false } };
    t.match(await both.verdict("promoteService", promotion), /may submit prod\/web/);
    t.match(await verdict("promoteService", promotion), /not for "prod"/);
  },
);

t.test(
  "a deploy token cannot remove its quota or retry another caller's queued change",
  async (t) => {
    const quota: Command = { kind: "set_quota", namespace: "shop", quota: { tasks: 9 } };
    const queuedChanges = ["local", "token t1"].map(
      (author, at) => ({ number: at + 1, author }) as QueuedChangeView,
    );
    const { verdict } = createGuard([quota], shopGrant, queuedChanges);
    t.match(await verdict("removeNamespace", { params }), /also removes its quota/);
    t.match(await verdict("applyIntent", { params: { number: 1 } }), /another user submitted it/);
    t.equal(await verdict("applyIntent", { params: { number: 2 } }), "");
  },
);

t.test("a deploy token cannot attach variants to an image, even to its own", async (t) => {
  const [image, other] = ["a", "b"].map((digit) => `shop-web@content:${digit.repeat(64)}`);
  const body = { image, nodes: [], variants: { "linux/amd64": image, "linux/arm64": other } };
  for (const grant of [shopGrant, { role: "deploy" } as const]) {
    const refusal = await createGuard([], grant).verdict("pushImage", { body });
    t.match(refusal, /^forbidden: This request requires the role admin/);
  }
});

t.test("an endpoint that declares no access requires an admin", async (t) => {
  t.throws(() => createGuard([], { role: "deploy" }).guard.checkAccess(undefined), {
    code: "forbidden",
  });
});

t.test("a port conflict does not name the owner in another namespace", async (t) => {
  const { call } = createGuard([put(parseSpec("blog", ""))]);
  const message = "Service shop/web cannot have port 80: service blog/web has it. See blog/web:1";
  const request = { author: "token t1", params };
  await t.rejects(
    call("scaleService", request, () =>
      Promise.reject(Object.assign(new Error(message), { code: "port_taken" })),
    ),
    { code: "port_taken", message: message.replace("blog/web", "(another namespace)") },
  );
});

t.test(
  "a command quoted in an engine error is hidden from a viewer, even if truncated",
  async (t) => {
    const { call } = createGuard([], { role: "viewer" });
    const text = [
      'It failed: exec: "/bin/a --key=1": stat /bin/a --key=1: no such file or directory: unknown',
      'It failed: exec: "/bin/a --key=1',
    ];
    const tasks = text.map((message) => ({ message, failure: parseLegacyFailure(message) }));
    const hidden = { message: mask, failure: { reason: "unknown", message: mask, details: {} } };
    t.strictSame(await call("listTasks", { author: "token t1", query: {} }, () => tasks), [
      hidden,
      hidden,
    ]);
  },
);

t.test("the rollback or promotion of a project is admitted like a deploy", async (t) => {
  const done = updateTasks({
    releases: { done: [serviceKey("shop", "web")], failures: [], atMs: 1 },
  });
  const verdictAfter = (specs: readonly ServiceSpec[], namespaces: string[]) => {
    const commands = [put(parseSpec("prod", "")), ...specs.flatMap((spec) => [put(spec), done])];
    return createGuard(commands, { role: "deploy", namespaces }).verdict;
  };
  const plain = parseSpec("shop", "");
  const privileged = { ...plain, template: { ...plain.template, engine: { privileged: true } } };
  const rollback = ["rollBackProject", { params, body: {} }] as const;
  t.equal(await verdictAfter([plain, privileged], ["shop"])(...rollback), "");
  t.match(await verdictAfter([privileged, plain], ["shop"])(...rollback), /may submit shop\/web/);
  t.match(await verdictAfter([plain], ["prod"])(...rollback), /not for "shop"/);
  const promotion = ["promoteProject", { params, body: { to: "prod", isWhole: true } }] as const;
  t.equal(await verdictAfter([plain], ["shop", "prod"])(...promotion), "");
  t.match(await verdictAfter([privileged], ["shop", "prod"])(...promotion), /may submit prod\/web/);
  t.match(await verdictAfter([plain], ["shop"])(...promotion), /not for "prod"/);
  t.match(await verdictAfter([plain], ["prod"])(...promotion), /not for "shop"/);
});
