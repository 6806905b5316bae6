import t from "tap";
import { isImagePattern } from "../../../src/model/spec/images/image-pattern.ts";
import type { MountSpec, TaskTemplate } from "../../../src/model/spec/index.ts";
import { findRuleViolations } from "../../../src/model/state/admission/policy-rules.ts";
import type { PolicySpec } from "../../../src/model/state/automation/policy.ts";
import { applyAll, clusterOf, serviceSpec, template } from "../../builders.ts";
import { digest, put } from "./fixture.ts";

type Settings = Partial<TaskTemplate>;

const mount = (fields: Partial<MountSpec>): Settings => ({
  mounts: [{ kind: "volume", source: "data", target: "/data", readOnly: false, ...fields }],
});
const driver = (options: Record<string, string>, name = "local") =>
  mount({ driver: { name, options } });
const bound = { name: "local", options: { type: "none", o: "bind", device: "/etc" } };
const hook = { command: ["true"], environment: {} };
const images = (...names: string[]) => names.map((image) => ({ image }));
const build = `ghcr.io/acme/web@content:${"b".repeat(64)}`;

const state = applyAll(
  [
    put(
      serviceSpec({
        name: "old",
        template: template(mount({ source: "shop_etc", driver: bound })),
      }),
      serviceSpec({
        name: "via",
        template: template({ volumeSources: [{ service: "old", container: "", readOnly: true }] }),
      }),
    ),
  ],
  clusterOf("n1"),
);

const cases: Record<
  string,
  { policy: Partial<PolicySpec>; allowed: Settings[]; refused: Settings[] }
> = {
  "allowed registries": {
    policy: { registries: ["GHCR.io/acme/*", "docker.io/library", "localhost:5000"] },
    allowed: images(
      "nginx",
      `nginx:1${digest}`,
      "index.docker.io/nginx",
      "docker.io/library/nginx",
      "ghcr.io/acme/a/b:1",
      "localhost:5000/a",
    ),
    refused: [
      ...images(
        "acme/web",
        "ghcr.io/acme-labs/web",
        "ghcr.io.example.com/acme/web",
        "ghcr.io:444/acme/web",
        "example.com/ghcr.io/acme/web",
        "localhost:50000/a",
        "ghcr.io/acme/../x",
      ),
      ...images(build, `nginx:skein-${"b".repeat(32)}`, "0123456789ab", "/bin/sh"),
      mount({ kind: "image", source: "example.com/data" }),
      mount({ kind: "image", source: "ghcr.io/acme/{{.Node.Hostname}}" }),
    ],
  },
  "local images": {
    policy: { registries: ["local"] },
    allowed: images(build),
    refused: images("local/web", "local"),
  },
  "no privileges": {
    policy: { deniesPrivileged: true },
    allowed: [
      {},
      { capAdd: ["CHOWN"] },
      {
        engine: {
          privileged: false,
          ociRuntime: "runsc",
          securityOptions: ["no-new-privileges"],
          logging: { driver: "syslog", options: {} },
        },
      },
    ],
    refused: [
      { engine: { privileged: true } },
      { capAdd: ["ALL"] },
      { engine: { pid: "host" } },
      { engine: { ipc: "host" } },
      { engine: { userNamespace: "host" } },
      { engine: { securityOptions: ["seccomp=unconfined"] } },
      { engine: { deviceRules: ["b *:* rwm"] } },
      { networkMode: "host" },
      { preStop: [{ ...hook, privileged: true }] },
    ],
  },
  "no host mounts": {
    policy: { deniesHostMounts: true },
    allowed: [
      mount({}),
      mount({ source: "data-{{.Task.Slot}}" }),
      mount({ kind: "bind", source: "/etc/localtime", readOnly: true }),
      mount({
        kind: "bind",
        source: "/conf",
        readOnly: true,
        delivery: { path: "./conf", pieces: [] },
      }),
      driver({ type: "nfs", o: "addr=files", device: ":/data/{{.Task.Slot}}" }),
      driver({ type: "cifs", device: "//files/data" }),
      driver({ type: "tmpfs", device: "tmpfs" }),
      driver({ size: "10" }, "ebs"),
    ],
    refused: [
      mount({ kind: "bind", source: "/etc/localtime" }),
      mount({ driver: bound }),
      driver({ type: "ext4", device: "/dev/sda1" }),
      driver({ type: "overlay", device: "overlay", o: "lowerdir=/etc:/usr" }),
      driver({ type: "nfs", o: "rbind", device: "/etc" }),
      driver({ type: "nfs", o: "{{.Service.Name}}", device: "/etc" }),
      driver({ mountpoint: "/etc" }, "local-persist"),
      mount({ source: "shop_etc" }),
      mount({ source: "shop_{{.Node.Hostname}}" }),
      { volumeSources: [{ service: "via", container: "", readOnly: true }] },
    ],
  },
  "non-root": {
    policy: { requiresNonRoot: true },
    allowed: [{ user: "1000:0" }, { image: "app" }, { lifecycle: { requiresNonRoot: true } }],
    refused: [
      {},
      ...["", "0", "00:1", "root", "nobody", ":1000", "4294967296"].map((user) => ({ user })),
      { user: "1", postStart: [{ ...hook, user: "root" }] },
    ],
  },
  "required limits": {
    policy: { requiredLimits: ["cpu", "memory"] },
    allowed: [
      { limits: { cpuMillis: 1, memoryBytes: 1 } },
      { limits: { memoryBytes: 1 }, engine: { cpuQuotaMicros: 1_000 } },
    ],
    refused: [
      { limits: { cpuMillis: 1 } },
      { limits: { memoryBytes: 1 }, engine: { cpuQuotaMicros: -1 } },
    ],
  },
};

const imageUsers = new Map([
  ["web:1", ""],
  ["app", "65532"],
]);

for (const [name, { policy, allowed, refused }] of Object.entries(cases)) {
  t.test(`the rule for ${name} judges main containers, sidecars and init containers`, async (t) => {
    for (const settings of [...allowed, ...refused]) {
      const own = template(settings);
      const pods = (["init", "companion"] as const).map((role) =>
        template({
          ...allowed[0],
          pod: { main: "web", others: [{ ...own, name: "other", role }] },
        }),
      );
      const counts = [own, ...pods].map(
        (each) =>
          findRuleViolations(
            { mode: "enforce", ...policy },
            { state, imageUsers, spec: serviceSpec({ template: each }) },
          ).length,
      );
      t.strictSame(
        counts,
        refused.includes(settings) ? [1, 1, 1] : [0, 0, 0],
        JSON.stringify(settings),
      );
    }
  });
}

t.test("an image pattern needs a registry, and has no tag, scheme or inner wildcard", async (t) => {
  const valid = ["ghcr.io", "ghcr.io/", "ghcr.io/acme/*", "localhost", "registry:5000/a"];
  const invalid = ["nginx", "acme/web", "ghcr.io/a:1", "https://ghcr.io", "*.io", "ghcr.io/a*", ""];
  t.strictSame([...valid, ...invalid].filter(isImagePattern), valid);
});
