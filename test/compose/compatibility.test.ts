import { readFileSync } from "node:fs";
import t from "tap";
import { renderManifestText } from "../../src/compose/render/render-manifest.ts";
import { keyTable } from "../../src/compose/schema/key-table.ts";
import { findProblems, parseValid, web, webFile } from "./parse.ts";

/** Alternative spellings that Compose or Swarm accept, each paired with its canonical form. */

const constraint = (text: string) => `deploy: {placement: {constraints: ['${text}']}}`;

t.test("an alternative spelling compiles to the same spec, with at most one notice", async (t) => {
  const cases = [
    ["annotations: {a: b}", ""],
    ["attach: false", ""],
    ["volumes: ['/a:/b:roz']", "volumes: ['/a:/b:ro']"],
    ["networks: {default: {mac_address: '02:00:00:00:00:01'}}", ""],
    ["cpus: '0.0'\nmem_limit: 0g\nnetwork_mode: ''\ncpu_quota: -1", ""],
    ["deploy: {resources: {limits: {memory: '0', pids: -1}}}", ""],
    ["healthcheck: {test: a, interval: 0s, retries: 0}", "healthcheck: {test: a}"],
    ["healthcheck: {test: [CMD-SHELL, a, -q]}", "healthcheck: {test: [CMD, /bin/sh, -c, a, -q]}"],
    ["tty: yes\ninit: Off", "tty: true"],
    ["!!merge <<: {tty: true}", "tty: true"],
    ["expose: ['8080:80']", "expose: [80]"],
    ["ports: ['${BIND:-}:8443:443']", "ports: ['8443:443']"],
    ["platform: ARM64", "platform: linux/aarch64"],
    ["extra_hosts: ['a b:10.0.0.1']", "extra_hosts: {a: 10.0.0.1, b: 10.0.0.1}"],
    ["deploy: {mode: global, replicas: 1}", "deploy: {mode: global}"],
    ["deploy: {restart_policy: {condition: always}}", "restart: always"],
    ["deploy: {restart_policy: {condition: 'no'}}", "restart: 'no'"],
    [
      "deploy: {rollback_config: {failure_action: rollback}}",
      "deploy: {rollback_config: {failure_action: pause}}",
    ],
    ["deploy: {placement: {preferences: [{spread: node.role}]}}", ""],
    [constraint("node.platform.arch != x86_64"), constraint("node.platform.arch != amd64")],
    [constraint("Node.Labels.Rack == a"), constraint("node.labels.Rack == a")],
    [constraint("engine.labels.rack == a"), constraint("node.labels.rack == a")],
    [constraint("node.role != Manager"), ""],
  ] as const;
  for (const [written, plain] of cases) {
    t.strictSame(web(written), web(plain), written);
    t.ok(parseValid(webFile(written)).notices.length <= 1);
  }
  t.equal(web("hostname: mail_relay").template.hostname, "mail_relay");
  t.equal(parseValid(`name: My Shop\n${webFile("")}`).namespace, "myshop");
});

t.test(
  "alternative spellings of references between services compile to the same specs",
  async (t) => {
    const file = (lines: string, other: string, rest = "") =>
      `${webFile(lines)}  other: {image: a, container_name: box, ${other}}\n${rest}`;
    const awaits = "depends_on: {other: {condition: service_completed_successfully}}";
    const ends = (mode: string) => `deploy: {mode: ${mode}, restart_policy: {condition: none}}`;
    const sidecar = "network_mode: service:other";
    const cases = [
      [file("network_mode: container:box", ""), file(sidecar, "")],
      [file(`${sidecar}\nscale: 2`, "scale: 2"), file(sidecar, "scale: 2")],
      [
        file("network_mode: edge", ""),
        file("networks: [edge]", "", "networks: {edge: {external: true}}"),
      ],
      [file(awaits, ends("replicated")), file(awaits, ends("replicated-job"))],
      [
        file("volumes_from: ['container:box:ro']\nexpose: [80]", "restart: always"),
        file("volumes_from: ['other:ro']\nexpose: [80]\nx-pod: web", "x-pod: web"),
      ],
      [
        file("volumes: ['v:/v']", "", "volumes: {v: {external: {name: kept}}}"),
        file("volumes: ['v:/v']", "", "volumes: {v: {external: true, name: kept}}"),
      ],
    ] as const;
    for (const [written, plain] of cases) {
      const manifest = parseValid(written);
      t.strictSame(manifest.services, parseValid(plain).services);
      t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
    }
    for (const other of ["command: 'true'", "restart: always, networks: [inner]"]) {
      const text = file("volumes_from: [other]\nexpose: [80]", other, "networks: {inner: {}}");
      t.equal(parseValid(text).services.length, 2, other);
    }
  },
);

t.test("features that need Compose itself are rejected with the reason", async (t) => {
  t.match(
    findProblems(webFile("develop: {watch: [a]}")).join(),
    "keeps running next to the sources",
  );
  t.match(findProblems(webFile("models: [a]")).join(), "Model Runner");
  t.match(findProblems(webFile("provider: {type: a}")).join(), "Compose plugin");
});

t.test("zero replicas disable a job, even one that others wait for", async (t) => {
  const awaits = webFile("depends_on: {step: {condition: service_completed_successfully}}");
  const steps = [
    "deploy: {replicas: 0, restart_policy: {condition: none}}",
    "scale: 0, restart: always",
    "deploy: {mode: replicated-job, replicas: 0}, x-job: {parallelism: 2}",
    "scale: 0, x-schedule: '@daily'",
  ];
  for (const keys of steps) {
    const manifest = parseValid(`${awaits}  step: {image: a, ${keys}}`);
    const { mode, schedule } = manifest.services[0] ?? {};
    t.strictSame([mode, schedule], [{ kind: "replicated", replicas: 0 }, undefined], keys);
    t.strictSame(parseValid(renderManifestText(manifest)).services, manifest.services);
  }
  const sidecar = `${webFile("")}  side: {image: a, network_mode: "service:web", scale: 0}`;
  t.match(parseValid(sidecar).notices.join(), "disables the whole pod `web`");
});

t.test("the guide lists every key that is refused", async (t) => {
  const guide = new URL("../../docs/how-to/compose.md", import.meta.url);
  const [, listed = ""] = readFileSync(guide, "utf8").split("## What is refused");
  // One line covers the keys of a service that a step cannot have.
  const ofStep = Object.entries(keyTable.pre_start).filter(([key]) => !(key in keyTable.service));
  const missing = Object.values({ ...keyTable, pre_start: Object.fromEntries(ofStep) })
    .flatMap((keys) => Object.entries(keys))
    .filter(([, { status }]) => status === "not-yet" || status === "never-ignored")
    .flatMap(([key]) => (listed.includes(`\`${key}\``) ? [] : key));
  t.strictSame(missing, []);
});
