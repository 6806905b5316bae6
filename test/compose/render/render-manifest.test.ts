import t from "tap";
import { parse, stringify } from "yaml";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { keyTable } from "../../../src/compose/schema/key-table.ts";
import { parseValid } from "../parse.ts";

function roundTrip(text: string) {
  const { namespace, services, extensions } = parseValid(text);
  const file = renderManifestText({ namespace, services, extensions });
  return { before: services, after: parseValid(file), namespace, file };
}

t.test("A rendered manifest parses to the same specs", async (t) => {
  for (const [key, rule] of Object.entries(keyTable.service)) {
    const isFile = ["env_file", "label_file", "extends", "profiles"].includes(key);
    // `triggers` are valid only in `jobs`, whose test covers their export.
    if (rule.status !== "supported" || isFile || key === "triggers") continue;
    t.test(`with \`${key}\``, async (t) => {
      const web = {
        image: "web:1",
        ...(key === "x-auto-update" && { pull_policy: "daily" }),
        ...(key === "volumes_from" && { network_mode: "service:api" }),
        ...(key === "memswap_limit" && { mem_limit: "9m" }),
        ...(key === "x-job" && { deploy: { mode: "replicated-job", replicas: 5 } }),
        ...Object.fromEntries([[key, parse(rule.example)]]),
      };
      const { before, after } = roundTrip(
        stringify({
          name: "shop",
          services: { web, api: { image: "api:1" } },
          configs: { motd: { external: true } },
          secrets: { motd: { external: true } },
        }),
      );
      t.strictSame(after.services, before);
      t.equal(after.namespace, "shop");
    });
  }

  const cases: readonly { readonly name: string; readonly lines: string }[] = [
    { name: "dollar signs", lines: "environment: {A: '$$X $$$$ ${B:-c}'}\ncommand: echo $$HOME" },
    {
      name: "strings that look like other types",
      lines:
        'environment: {A: "yes", B: "1.10", C: "0o17", D: "1:30", E: "null", F: "", G: "2026-01-01", on: "off", H: " x ", I: "a\\nb", J: "=", K: "~"}',
    },
    {
      name: "strings that YAML versions read differently",
      lines: String.raw`command: ["=", "a\tb", "a\u2028b\nc", "\x85", "<<", " \n"]
environment: {"<<": "0o7"}
labels: {"=": "=", "a\u2029": "\x7f\t\n\ufeff"}`,
    },
    { name: "an empty command", lines: "command: []\nentrypoint: []" },
    {
      name: "every kind of port",
      lines:
        'ports: ["80", "8080:80", {target: 53, published: 53, protocol: udp, mode: host}, {target: 90, published: 9090, mode: host, app_protocol: http}]\nexpose: ["80", "3000"]',
    },
    {
      name: "every kind of mount",
      lines:
        "volumes: [data:/a, other:/b:ro, /c, {type: bind, source: /srv, target: /d, bind: {propagation: shared}}, {type: volume, source: data, target: /e, volume: {nocopy: true}}]\ntmpfs: [/f, '/g:size=1m,mode=0750,ro']",
    },
    {
      name: "every part of a health check",
      lines:
        "healthcheck: {test: curl -f x, interval: 1s, timeout: 500ms, retries: 9, start_period: 1m, start_interval: 2s}",
    },
    { name: "a disabled health check", lines: "healthcheck: {disable: true}" },
    { name: "a health check host", lines: 'x-healthcheck: {http: ":80/", host: "a.example:81"}' },
    { name: "an HTTP check", lines: 'x-healthcheck: {http: ":80/h?a=$$b", start_interval: 1s}' },
    ...["any", "none", "on-failure"].flatMap((condition) =>
      ["", ", delay: 1s", ", max_attempts: 3", ", window: 1m"].map((more) => ({
        name: `restart ${condition}${more}`,
        lines: `deploy: {restart_policy: {condition: ${condition}${more}}}`,
      })),
    ),
    ...["none}", "on-failure, max_attempts: 7}", "on-failure, delay: 3s}"].map((policy) => ({
      name: `a job with ${policy}`,
      lines: `deploy: {mode: replicated-job, replicas: 4, restart_policy: {condition: ${policy}}\nx-job: {parallelism: 2}`,
    })),
    {
      name: "a schedule in full",
      lines:
        "deploy: {mode: global-job}\nx-schedule: {cron: '*/5 * * * *', timezone: Europe/Berlin, overlap: allow, suspend: true}",
    },
    {
      name: "preferences, packed",
      lines:
        "deploy: {placement: {preferences: [{spread: node.labels.zone}, {spread: node.id}]}}\nx-placement: {strategy: pack}",
    },
    {
      name: "deploy in full",
      lines:
        'deploy: {replicas: 4, labels: {a: $$b}, update_config: {parallelism: 0, delay: 1s, order: stop-first, monitor: 0s, failure_action: continue, max_failure_ratio: 0.25}, rollback_config: {parallelism: 2, delay: 3s, order: start-first, monitor: 1s, failure_action: pause, max_failure_ratio: 0.5}, resources: {limits: {cpus: "0.125", memory: 6291457b, pids: 9}, reservations: {cpus: "0.1", memory: 1k}}, placement: {constraints: ["node.labels.a == b", "node.hostname != c"], max_replicas_per_node: 2}}',
    },
    {
      name: "empty extension keys",
      lines: "x-app-protocol: []\nx-note: {}\nx-none:",
    },
    {
      name: "balancing",
      lines: "x-balance: {locality: zone, slow_start: 0s, prefer_local: 0.5, per_request: true}",
    },
    {
      name: "a sticky port",
      lines: "ports: [{published: 81, target: 80, host_ip: 10.0.0.1, x-sticky: true}]",
    },
    { name: "a canary's weight", lines: "x-update: {strategy: canary, weight: 0.5%}" },
    { name: "fencing", lines: "x-failover: {after: 90s, fence: true}" },
    { name: "keep-original", lines: "x-failover: {reconnect: keep-original}" },
    {
      name: "x-keep-unhealthy",
      lines: "healthcheck: {test: curl -f x, x-keep-unhealthy: true}",
    },
    {
      name: "keep-unhealthy in x-healthcheck",
      lines: 'x-healthcheck: {tcp: ":80", keep-unhealthy: true}',
    },
    { name: "blue-green", lines: "x-update: {strategy: blue-green, keep: 90s}" },
    {
      name: "a canary in full",
      lines: "x-update: {strategy: canary, canary: 12.5%, bake: 0s, pause: true}",
    },
    { name: "a canary count", lines: "x-update: {strategy: canary, canary: 3}" },
    { name: "platform and x-machines", lines: "platform: linux/arm64/v8\nx-machines: [b, a]" },
    { name: "extension keys", lines: "x-mine: {a: [1, true, null, $$x]}\nx-more: text" },
    {
      name: "nested extension keys",
      lines:
        "deploy: {x-a: {b: $$x}, replicas: 3, resources: {x-b: 1, limits: {x-c: [1], memory: 9m}}}\nhealthcheck: {test: a, x-d: 2}\nlogging: {driver: local, x-e: 3}",
    },
    {
      name: "sections that have only extension keys",
      lines: "deploy: {x-a: 1}\nhealthcheck: {disable: true, x-d: 2}",
    },
  ];
  for (const { name, lines } of cases) {
    t.test(`with ${name}`, async (t) => {
      const indented = lines.split("\n").map((line) => `    ${line}`);
      const volumes = "volumes: {data: {}, other: {name: shared-by-all}}\nx-top: {a: 1}";
      const head = ["name: shop", "services:", "  web:", "    image: web:1"];
      const { before, after, file } = roundTrip([...head, ...indented, volumes].join("\n"));
      t.strictSame(after.services, before);
      t.strictSame(after.extensions, { "x-top": { a: 1 } });
      t.strictSame(parse(file, { version: "1.1" }), parse(file), "in both versions of YAML");
    });
  }

  t.test("with global services", async (t) => {
    const { before, after } = roundTrip("services: {a: {image: a, deploy: {mode: global}}}");
    t.strictSame(after.services, before);
  });
});

t.test("YAML 1.1 line breaks are escaped", async (t) => {
  const { file } = roundTrip(String.raw`services: {web: {image: a, command: ["a\u2028b\nc\x85"]}}`);
  t.match(file, String.raw`"a\u2028b\nc\u0085"`);
});

t.test("Extension keys are rendered in their original sections", async (t) => {
  const text =
    "services: {web: {image: 'web:1', healthcheck: {test: [CMD, a], x-a: 1}, deploy: {x-b: {c: 2}, resources: {limits: {x-d: 3}}}}}";
  const { services } = parse(roundTrip(text).file);
  t.strictSame(services.web.healthcheck, { test: ["CMD", "a"], "x-a": 1 });
  t.strictSame(services.web.deploy, { "x-b": { c: 2 }, resources: { limits: { "x-d": 3 } } });
});

t.test("A rendered manifest leaves defaults out", async (t) => {
  const { file } = roundTrip("name: shop\nservices: {web: {image: 'web:1'}}");
  t.equal(file, "x-namespace: shop\nservices:\n  web:\n    image: web:1\n");
});

t.test("Volumes keep their names, whatever these are", async (t) => {
  const text =
    "name: shop\nservices: {a: {image: a, volumes: [x:/x, y:/y, z:/z]}}\nvolumes: {x: {}, y: {name: x}, z: {name: 'odd/$$name'}}";
  const { before, after } = roundTrip(text);
  t.strictSame(after.services, before);
  t.strictSame(
    before[0]?.template.mounts.map(({ source }) => source),
    ["shop_x", "x", "odd/$name"],
  );
});

t.test("Rendering does not depend on the order of keys", async (t) => {
  const render = (text: string) => {
    const parsed = parseManifest({ files: [{ name: "c.yaml", text }], environment: {} });
    return parsed.kind === "valid" ? renderManifestText(parsed.manifest) : parsed.problems;
  };
  t.strictSame(
    render("services: {b: {image: b, init: true}, a: {environment: {Z: 1, A: 2}, image: a}}"),
    render("services: {a: {image: a, environment: {A: 2, Z: 1}}, b: {init: true, image: b}}"),
  );
});

t.test("each container of a pod keeps its own `container_name`", async (t) => {
  const pod = (vpn: string, app: string) =>
    parseValid(`services:
  vpn: {image: a, container_name: ${vpn}}
  agent: {image: a, network_mode: "service:vpn"}
  app: {image: a, network_mode: "service:vpn", container_name: ${app}}`);
  const namesIn = (text: string) =>
    ["vpn", "agent", "app"].map((name) => parse(text).services[name].container_name);
  t.strictSame(namesIn(renderManifestText(pod("z", "y"))), ["z", undefined, "y"]);
  t.strictSame(namesIn(renderManifestText(pod("vpn", "y"))), ["vpn", undefined, "y"]);
  const { namespace, services } = pod("tunnel", "my-app");
  const exported = renderManifestText({ namespace, services });
  t.strictSame(namesIn(exported), ["tunnel", undefined, "my-app"], "also without the file");
});
