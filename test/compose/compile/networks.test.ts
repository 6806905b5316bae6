import { deepStrictEqual } from "node:assert";
import assert from "node:assert/strict";
import t from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { containersOf, formatSpecDiff } from "../../../src/model/spec/index.ts";
import { hasWhole } from "../../match-whole.ts";
import { parseValid, web, webFile } from "../parse.ts";

/** Compiles a file, checks that it round-trips, and returns its services by name. */
function compile(text: string) {
  const manifest = parseValid(text, { projectName: "shop" });
  deepStrictEqual(parseValid(renderManifestText(manifest)).services, manifest.services);
  return new Map(manifest.services.map((spec) => [spec.name, spec]));
}

/** `web` with the lines, beside a `db`. */
function webWith(lines: string, top = "") {
  return compile(`${webFile(lines)}  db: {image: db}\n${top}`).get("web");
}

t.test("Explicit network defaults do not change the spec", async (t) => {
  const top =
    "networks: {default: {name: shop_default, driver: overlay, internal: false}, unused: }";
  for (const lines of [
    "networks: [default]",
    "networks: {default: {aliases: []}}",
    "networks: {default: {use_service_name_alias: true}}",
    "network_mode: bridge",
    "network_mode: default",
    "container_name: web",
    "links:",
    "external_links: [other]",
    "x-network: {}",
  ])
    t.strictSame(webWith(lines, top), webWith(""), lines);
  t.notOk("network" in web(""));
});

t.test("A service's spec includes the settings of its networks", async (t) => {
  const top = `
networks:
  own: {internal: true, labels: [price=$$5]}
  named: {name: common}
  proxy: {external: true}
  old: {external: {name: traefik}}`;
  const spec = webWith("networks: {proxy: , own: {aliases: [b, a, b]}, old: , named: }", top);
  t.strictSame(spec?.network?.attachments, [
    { key: "named", name: "common" },
    { key: "old", name: "traefik", isExternal: true },
    { key: "own", isInternal: true, labels: { price: "$5" }, aliases: ["a", "b"] },
    { key: "proxy", name: "proxy", isExternal: true },
  ]);
  t.strictSame(spec?.template, web("").template, "its template is unchanged");
  t.strictSame(webWith("", "networks: {default: {external: true, name: all}}")?.network, {
    attachments: [{ key: "default", name: "all", isExternal: true }],
  });
});

t.test("`use_service_name_alias: false` hides a name, except from links", async (t) => {
  const hidden = "networks: {default: {use_service_name_alias: false}}";
  const services = compile(`services:
  db: {image: x, ${hidden}}
  web: {image: x, links: [db]}
  main: {image: x, x-pod: pod, ${hidden}}
  side: {image: x, x-pod: pod, networks: [default]}
  api: {image: x, links: [main]}`);
  for (const name of ["db", "pod"])
    t.strictSame(services.get(name)?.network?.attachments, [{ key: "default", hidesName: true }]);
  t.strictSame(services.get("web")?.network, { links: { db: "db" } });
  t.strictSame(services.get("api")?.network, { links: { main: "pod" } });
  t.match(formatSpecDiff(web(""), web(hidden)).join(), /network default service name.*hidden/);
});

t.test("Aliases, links and allowed callers are compiled into the spec", async (t) => {
  const spec = webWith(
    "container_name: front\nlinks: ['db:sql']\nexternal_links: ['db.bank:ledger']\nx-network: {allow: [shop/later, db, bank/api]}",
    "x-external: {Mail: mail.example.com, old: 10.0.0.5}",
  );
  t.strictSame(spec?.network, {
    aliases: ["front"],
    links: { sql: "db", ledger: "db.bank" },
    allow: ["bank/api", "db", "later"],
    externals: { mail: "mail.example.com", old: "10.0.0.5" },
  });
  t.strictSame(
    webWith("x-network: {allow: []}")?.network,
    { allow: [] },
    "an empty list is preserved",
  );
});

t.test("A link adds a dependency unless that would form a cycle", async (t) => {
  const services = compile(`
services:
  a: {image: a, links: [b, a]}
  b: {image: a, links: [c], depends_on: {c: {condition: service_healthy}}}
  c: {image: a, links: ['a:first']}`);
  t.strictSame(
    [...services.values()].map(({ dependsOn }) =>
      dependsOn?.map((on) => `${on.service} ${on.condition}`),
    ),
    [["b started"], ["c healthy"], undefined],
  );
});

t.test("A service on the host network publishes no ports and updates stop-first", async (t) => {
  const spec = webWith("network_mode: host\nports: ['8080:80', '81']\nx-ingress: ['a.example:80']");
  t.equal(spec?.template.networkMode, "host");
  t.strictSame(
    [spec?.ports, spec?.template.hostPorts, spec?.template.exposedPorts],
    [[], [], [80]],
  );
  t.equal(spec?.update.order, "stop-first");
  t.equal(
    webWith("network_mode: host", "networks: {default: {internal: true}}")?.network,
    undefined,
  );
  for (const mode of ["host", "none"]) {
    const asInSwarm = webWith("networks: [a]", `networks: {a: {external: true, name: ${mode}}}`);
    t.equal(asInSwarm?.template.networkMode, mode);
    t.strictSame(asInSwarm, webWith(`network_mode: ${mode}`));
  }
});

t.test("A pod has the networks and names of all its containers", async (t) => {
  const services = compile(`
services:
  a: {image: a, x-pod: site, networks: [front], container_name: one}
  b: {image: a, x-pod: site, networks: {back: , front: {aliases: [www]}}, container_name: two}
  db: {image: a, networks: [back], links: ['b:app'], x-network: {allow: [b]}}
networks: {front: , back: }`);
  t.strictSame(services.get("site")?.network, {
    attachments: [{ key: "back" }, { key: "front", aliases: ["www"] }],
    aliases: ["one", "two"],
  });
  hasWhole(t, services.get("db")?.network, { links: { app: "site" }, allow: ["site"] });
});

t.test("An init container inherits network_mode: none from its pod", async (t) => {
  const pod = compile(`
services:
  first: {image: a, x-pod: p, network_mode: none}
  main: {image: a, x-pod: p, network_mode: none, depends_on: {first: {condition: service_completed_successfully}}}
  side: {image: a, network_mode: 'service:main', ports: ['80:80']}`).get("p");
  const modes = pod && containersOf(pod.template).map(({ template }) => template.networkMode);
  t.strictSame(modes, ["none", "none", undefined]);
  t.strictSame(pod?.ports, []);
});

t.test(
  "A UDP port can share a number with a TCP port, and is not the ingress default",
  async (t) => {
    const spec = webWith("ports: ['53:53', '53:5353/udp']\nx-ingress: [a.example]");
    t.strictSame(
      spec?.ports.map((port) => `${port.published}/${port.protocol} ${port.mode}`),
      ["53/tcp ingress", "53/udp ingress"],
    );
    t.equal(spec?.ingress[0]?.port, 53);
  },
);

t.test("Networks and names merge over files, `extends` and `include`", async (t) => {
  const files = [
    `include: [other.yaml]
services:
  base: {image: a, networks: [back], x-network: {allow: [base]}}
  web: {extends: base, networks: {default: {aliases: [a]}}}
networks: {back: }
x-external: [mail=a.example]`,
    `services: {web: {networks: {default: {aliases: [b]}}, x-network: {allow: [bank/api]}}}
networks: {back: {internal: true}}
x-external: {mail: b.example}`,
  ].map((text, index) => ({ name: `${index}.yaml`, text }));
  const { services } = parseValid("", { files, readFile: () => "x-external: {old: 10.0.0.5}" });
  t.strictSame(services.at(-1)?.network, {
    attachments: [
      { key: "back", isInternal: true },
      { key: "default", aliases: ["a", "b"] },
    ],
    allow: ["bank/api", "base"],
    externals: { mail: "b.example", old: "10.0.0.5" },
  });
});

t.test("Different networks with the same key are exported separately", async (t) => {
  const services = [
    ...compile("services: {a: {image: a}}\nnetworks: {default: {name: common}}").values(),
    ...compile("services: {b: {image: a}}").values(),
  ];
  const again = parseValid(renderManifestText({ namespace: "shop", services })).services;
  t.strictSame(
    again.map(({ network }) => network?.attachments?.map(({ name }) => name)),
    [["common"], ["shop_default"]],
  );
});

t.test("A network change is described with the manifest's names", async (t) => {
  const after = webWith(
    "networks: {back: {aliases: [a]}}\ncontainer_name: b\nexternal_links: ['c:d']\nx-network: {allow: []}",
    "networks: {back: {internal: true, labels: {key: secret}}}\nx-external: {old: 10.0.0.5}",
  );
  const before = webWith("");
  assert(before && after);
  t.strictSame(formatSpecDiff(before, after), [
    "network default removed (was shop_default)",
    "network back added: shop_back (internal)",
    "network back aliases added: a",
    "network back label key added",
    "other names added: b",
    "allowed callers added: (none)",
    "link d added: c",
    "external name old added: 10.0.0.5",
  ]);
});
