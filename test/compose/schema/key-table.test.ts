import t from "tap";
import { parse } from "yaml";
import { formatProblem } from "../../../src/compose/load/diagnostics.ts";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import type { SectionName } from "../../../src/compose/schema/key-schema.ts";
import { keyTable } from "../../../src/compose/schema/key-table.ts";
import type { ParsedManifest } from "../../../src/model/spec/index.ts";

type Values = Readonly<Record<string, unknown>>;

function service(values: Values): Values {
  const web = { image: "web:1", ...values };
  const files = { first: { external: true }, motd: { external: true } };
  const declared = { volumes: { data: {} }, configs: files, secrets: files };
  return { services: { api: { image: "api:1" }, web }, ...declared };
}

const job = (values: Values): Values => ({ jobs: { web: { image: "web:1", ...values } } });

/** Wraps the keys of each section in a minimal valid manifest. */
const manifests: Readonly<Record<SectionName, (values: Values) => Values>> = {
  top: (values) => ({ services: { api: { image: "api:1" } }, ...values }),
  include: (values) => ({ include: [{ path: "./base.yaml", ...values }], ...service({}) }),
  triggers: (values) => job({ triggers: { schedule: ["@daily"], ...values } }),
  schedule: (values) => manifests.triggers({ schedule: [{ cron: "@daily", ...values }] }),
  service: (values) =>
    ("triggers" in values ? job : service)({
      ...("memswap_limit" in values && { mem_limit: "9m" }),
      ...("volumes_from" in values && { network_mode: "service:api" }),
      ...("x-auto-update" in values && { pull_policy: "daily" }),
      ...("x-job" in values && { deploy: { mode: "replicated-job", replicas: 5 } }),
      ...values,
    }),
  depends_on: (values) => ({
    services: {
      api: { image: "api:1", healthcheck: { test: "true" } },
      web: { image: "web:1", depends_on: { api: values } },
    },
  }),
  extends: (values) => ({
    services: {
      base: { image: "base:1", command: "base" },
      other: { image: "other:1", command: "other" },
      web: { image: "web:1", extends: { service: "other", ...values } },
    },
  }),
  build: (values) => ({ ...service({ build: values }), secrets: { token: { environment: "A" } } }),
  build_secret: (values) => ({
    ...service({ build: { secrets: [{ source: "token", ...values }] } }),
    secrets: { token: { environment: "A" }, other: { environment: "B" } },
  }),
  env_file: (values) => service({ env_file: [{ path: "./base.env", ...values }] }),
  port: (values) => service({ ports: [{ target: 80, published: 8080, ...values }] }),
  mount: (values) => {
    const options = ["volume", "tmpfs", "image"].find((key) => key in values);
    const type = values["type"] ?? options ?? "bind";
    const base = { type, target: "/data", ...(type === "bind" && { source: "/srv" }) };
    return service({
      volumes: [{ ...base, ...(type === "image" && { source: "tools" }), ...values }],
    });
  },
  bind: (values) =>
    service({ volumes: [{ type: "bind", source: "/srv", target: "/data", bind: values }] }),
  mount_volume: (values) =>
    service({ volumes: [{ type: "volume", source: "data", target: "/data", volume: values }] }),
  mount_image: (values) =>
    service({ volumes: [{ type: "image", source: "tools", target: "/data", image: values }] }),
  "x-export": (values) => manifests.volume({ "x-export": { cron: "@daily", ...values } }),
  "x-copies": (values) => manifests.volume({ "x-copies": values }),
  "x-snapshots": (values) => manifests.volume({ "x-snapshots": values }),
  "x-backup": (values) =>
    manifests.volume({ "x-backup": { to: "/b", secret: "a", before: "dump", ...values } }),
  mount_tmpfs: (values) =>
    service({ volumes: [{ type: "tmpfs", target: "/data", tmpfs: values }] }),
  device: (values) => service({ devices: [{ source: "/dev/null", ...values }] }),
  ulimit: (values) => service({ ulimits: { nofile: { soft: 1, hard: 2048, ...values } } }),
  logging: (values) => service({ logging: values }),
  blkio_config: (values) => service({ blkio_config: values }),
  blkio_weight: (values) =>
    service({ blkio_config: { weight_device: [{ path: "/dev/sda", weight: 10, ...values }] } }),
  blkio_rate: (values) =>
    service({ blkio_config: { device_read_bps: [{ path: "/dev/sda", rate: 10, ...values }] } }),
  ingress: (values) =>
    service({
      expose: ["80"],
      "x-ingress": [
        { host: "a.example.com", ...("key" in values && { certificate: "first" }), ...values },
      ],
    }),
  redirect: (values) => manifests.ingress({ redirect: { to: "/old", ...values } }),
  rate_limit: (values) => manifests.ingress({ rate_limit: { requests: 1, ...values } }),
  forward_auth: (values) => manifests.ingress({ forward_auth: { url: "http://auth", ...values } }),
  cors: (values) => manifests.ingress({ cors: { origins: ["*"], ...values } }),
  hsts: (values) => manifests.ingress({ hsts: values }),
  healthcheck: (values) => service({ healthcheck: { test: "true", ...values } }),
  "x-healthcheck": (values) =>
    service({ "x-healthcheck": { ...("tcp" in values ? {} : { http: ":1" }), ...values } }),
  deploy: (values) => service({ deploy: values }),
  update_config: (values) => service({ deploy: { update_config: values } }),
  rollback_config: (values) => service({ deploy: { rollback_config: values } }),
  restart_policy: (values) => service({ deploy: { restart_policy: values } }),
  resources: (values) => service({ deploy: { resources: values } }),
  limits: (values) => service({ deploy: { resources: { limits: values } } }),
  reservations: (values) => service({ deploy: { resources: { reservations: values } } }),
  device_request: (values) => service({ gpus: [values] }),
  generic_resource: (values) =>
    manifests.reservations({
      generic_resources: [{ discrete_resource_spec: { kind: "gpu", value: 1 }, ...values }],
    }),
  discrete_resource: (values) =>
    manifests.generic_resource({ discrete_resource_spec: { kind: "gpu", value: 1, ...values } }),
  hook: (values) => service({ pre_stop: [{ command: "true", ...values }] }),
  pre_start: (values) => service({ pre_start: [{ command: "true", ...values }] }),
  "x-pre_deploy": (values) => service({ "x-pre_deploy": { command: "true", ...values } }),
  placement: (values) => service({ deploy: { placement: values } }),
  preference: (values) =>
    service({
      deploy: { placement: { preferences: [{ spread: "node.labels.zone", ...values }] } },
    }),
  "x-placement": (values) => service({ "x-placement": values }),
  "x-update": (values) =>
    service({
      "x-update": { strategy: "keep" in values ? "blue-green" : "rolling", ...inCanary(values) },
    }),
  "x-balance": (values) => service({ "x-balance": values }),
  "x-failover": (values) =>
    service({ "x-failover": { ...("fence" in values && { after: "1m" }), ...values } }),
  "x-autoscale": (values) =>
    service({ "x-autoscale": { min: 0, max: 5, concurrency: 20, ...values } }),
  "x-schedule": (values) => service({ "x-schedule": { cron: "0 3 * * *", ...values } }),
  "x-job": (values) =>
    service({ deploy: { mode: "replicated-job", replicas: 5 }, "x-job": values }),
  "x-network": (values) => service({ "x-network": values }),
  network: (values) => ({
    ...service({ networks: ["default", "front"] }),
    networks: { front: values },
  }),
  attachment: (values) => service({ networks: { default: values } }),
  external: (values) => ({
    services: { web: { image: "web:1", volumes: ["data:/data"] } },
    volumes: { data: { external: values } },
  }),
  volume: (values) => ({
    services: { web: { image: "web:1", volumes: ["data:/data"] } },
    volumes: { data: values },
  }),
  value_use: (values) => service({ secrets: [{ source: "first", ...values }] }),
  config: (values) => ({ ...service({}), configs: { motd: source(values) } }),
  secret: (values) => ({ ...service({}), secrets: { motd: source(values) } }),
};

/** Some keys apply only to the canary strategy. */
function inCanary(values: Values): Values {
  const isOne = ["canary", "weight", "bake", "pause"].some((key) => key in values);
  return isOne ? { strategy: "canary", ...values } : values;
}

/** A config or secret needs exactly one source. */
function source(values: Values): Values {
  const isSource = ["file", "environment", "content", "external"].some((key) => key in values);
  return isSource ? values : { file: "./first", ...values };
}

/** The examples of these keys do not change the result. */
const onlyDefaults = ["top.volumes"];

const envFiles: Readonly<Record<string, string>> = {
  "./base.env": "A='1'",
  "./other.env": "A=2",
  "./web.env": "A=3",
  "./web.labels": "A=3",
  "./base.yaml":
    "services: {base: {image: 'base:2', command: there}, other: {image: 'other:2', command: there}, inner: {image: 'inner:${A:-0}', env_file: [{path: a.env, required: false}]}}",
  "./other.yaml": "services: {inner: {image: 'inner:3'}}",
  "elsewhere/a.env": "A=5",
};

function parseSection(section: SectionName, values: Values, allowIgnored = false): ParsedManifest {
  // JSON is YAML, so no other writer is needed.
  const text = JSON.stringify(manifests[section](values));
  return parseManifest({
    files: [{ name: "c.yaml", text }],
    environment: {},
    allowIgnored,
    // Hide the file, so that `required: false` has a visible effect.
    readFile: (path) =>
      section === "env_file" && "required" in values ? undefined : envFiles[path],
  });
}

function problemsOf(manifest: ParsedManifest): readonly string[] {
  return manifest.kind === "invalid" ? manifest.problems.map(formatProblem) : [];
}

/** Returns a well-formed value, since some unsupported keys are still validated. */
function sampleValue(section: SectionName, key: string): unknown {
  if (section === "network" && key === "driver_opts") return { mtu: 1400 };
  if (section !== "top") return "x";
  return key === "version" ? "3" : { one: { external: true } };
}

const canonical = (manifest: ParsedManifest) => JSON.stringify(manifest);

t.test("The key table", async (t) => {
  const keys = Object.keys(manifests).flatMap((name) => {
    const section = Object.keys(keyTable).find((known): known is SectionName => known === name);
    if (section === undefined) throw new Error(`The table has no section ${name}.`);
    return Object.entries(keyTable[section]).map(([key, schema]) => ({
      section,
      key,
      rule: schema,
    }));
  });
  t.equal(Object.keys(keyTable).length, Object.keys(manifests).length);

  for (const { section, key, rule: schema } of keys) {
    if (schema.status === "supported") {
      t.test(`${section}.${key} affects the result`, async (t) => {
        const withKey = parseSection(section, { [key]: parse(schema.example) });
        t.strictSame(problemsOf(withKey), []);
        const isDefault = onlyDefaults.includes(`${section}.${key}`);
        t.equal(canonical(withKey) === canonical(parseSection(section, {})), isDefault);
      });
    } else {
      t.test(`${section}.${key} is reported as ${schema.status}`, async (t) => {
        const values = { [key]: sampleValue(section, key) };
        const [strict, lenient] = [
          parseSection(section, values),
          parseSection(section, values, true),
        ];
        const end = schema.status === "no-effect" ? "has no effect" : "and is ignored";
        if (schema.status !== "no-effect") {
          t.match(
            problemsOf(strict).join("\n"),
            new RegExp(`^[^\n]*${key}\\b.* not supported yet`),
          );
        }
        if (schema.status === "never-ignored") {
          t.match(
            problemsOf(lenient).join("\n"),
            new RegExp(`^[^\n]*${key}\\b.* is never ignored`),
          );
          return;
        }
        const accepted = schema.status === "no-effect" ? strict : lenient;
        t.strictSame(problemsOf(accepted), []);
        const notices = accepted.notices.map(({ message }) => message);
        t.equal(notices.length, 1, notices.join("\n"));
        t.ok(notices.some((message) => message.includes(`${key}\``)));
        t.ok(notices.some((message) => message.endsWith(end)));
      });
    }
  }
});
