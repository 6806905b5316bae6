import t from "tap";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid } from "../parse.ts";

type Files = Readonly<Record<string, string>>;

const withFiles = (files: Files) => ({
  readFile: (path: string) => files[path.replace(/^\.\//, "")],
});

function loadServices(
  text: string,
  files: Files = {},
  options = {},
): ReadonlyMap<string, ServiceSpec> {
  const { services } = parseValid(text, { ...withFiles(files), ...options });
  return new Map(services.map((service) => [service.name, service]));
}

const several = (...texts: readonly string[]) => ({
  files: texts.map((text, index) => ({ name: `${"abc".charAt(index)}.yaml`, text })),
});

t.test("A later file", async (t) => {
  const base =
    "services: {web: {image: 'w:1', environment: {A: '1', B: '1'}, ports: ['80:80'], command: [a], deploy: {replicas: 2, labels: {a: b}}}, old: {image: 'o:1'}}";
  const merged = (over: string) => loadServices("", {}, several(base, over));

  t.test("merges extension keys by their structure", async (t) => {
    const first = "services: {web: {image: w, x-l: [1]}}\nx-c: {a: 1, b: 1, d: {e: 1}}";
    const second = "services: {web: {x-l: [2]}}\nx-c: {b: 2, d: {f: 1}}";
    const { services, extensions } = parseValid("", several(first, second));
    t.strictSame(extensions, { "x-c": { a: 1, b: 2, d: { e: 1, f: 1 } } });
    t.strictSame(services[0]?.extensions, { "x-l": [1, 2] });
  });

  t.test("removes a key with !reset", async (t) => {
    const web = merged(
      "services: {web: {ports: !reset [], command: !reset null, environment: {A: !reset}, deploy: {labels: !reset {}}}, old: !reset {}}",
    );
    t.strictSame([...web.keys()], ["web"]);
    t.strictSame(web.get("web")?.ports, []);
    t.strictSame(web.get("web")?.template.environment, { B: "1" });
    t.strictSame(web.get("web")?.labels, {});
    t.equal(web.get("web")?.template.command, undefined);
    t.match(web.get("web")?.mode, { replicas: 2 });
  });

  t.test("replaces instead of merging with !override", async (t) => {
    const web = merged(
      "services: {web: {ports: !override ['81:81'], environment: !override {C: '3'}, deploy: !override {replicas: 5}}}",
    ).get("web");
    matchWhole(t, web?.ports, [{ published: 81 }]);
    t.equal(web?.ports.length, 1);
    t.strictSame(web?.template.environment, { C: "3" });
    t.strictSame(web?.labels, {});
    t.match(web?.mode, { replicas: 5 });
  });

  t.test("unsets a command with null, but no other key", async (t) => {
    const text = (command: string, restart: string, deploy: string) =>
      `services: {web: {image: 'w:1', command: ${command}, restart: ${restart}, deploy: ${deploy}}}`;
    for (const command of ["[echo, hi]", "echo hi"]) {
      const before = text(command, "on-failure", "{replicas: 3}");
      const web = loadServices("", {}, several(before, text("", "", ""))).get("web");
      t.equal(web?.template.command, undefined);
      t.match(web, { template: { restart: { condition: "on-failure" } }, mode: { replicas: 3 } });
    }
  });

  t.test("resets a dependency's condition with the list form", async (t) => {
    const text = (dependsOn: string) =>
      `services: {db: {image: 'd:1', healthcheck: {test: x}}, web: {image: 'w:1', depends_on: ${dependsOn}}}`;
    const conditionOf = (...texts: readonly string[]) =>
      JSON.stringify(loadServices("", {}, several(...texts.map(text))).get("web")?.dependsOn);
    const healthy = "{db: {condition: service_healthy}}";
    t.equal(conditionOf(healthy, "[db]"), conditionOf("[db]"));
    t.equal(conditionOf("[db]", healthy), conditionOf(healthy));
  });

  t.test("keeps a dependency's `restart` with the list form", async (t) => {
    const text = (dependsOn: string) =>
      `services: {db: {image: 'd:1', healthcheck: {test: x}}, web: {image: 'w:1', depends_on: ${dependsOn}}}`;
    const before = text("{db: {condition: service_healthy, required: false, restart: true}}");
    const web = loadServices("", {}, several(before, text("[db]"))).get("web");
    matchWhole(t, web?.dependsOn, [{ condition: "started", isRequired: true, restart: true }]);
  });

  t.test("keeps a list's order when it repeats an item", async (t) => {
    const text = (lists: string) => `services: {web: {image: 'w:1', ${lists}}}`;
    const before = text(
      "dns: [1.1.1.1, 8.8.8.8], dns_search: [a, b], env_file: [a.env, b.env], extra_hosts: ['a:10.0.0.1', 'b:10.0.0.2'], ports: ['80:80', '81:81']",
    );
    const over = text(
      "dns: [1.1.1.1, 9.9.9.9], dns_search: a, env_file: [a.env], extra_hosts: {a: '::1'}, ports: ['80:80']",
    );
    const files = { "a.env": "A=a", "b.env": "A=b" };
    const web = loadServices("", files, several(before, over)).get("web");
    matchWhole(t, web?.template.engine, {
      dnsServers: ["1.1.1.1", "8.8.8.8", "9.9.9.9"],
      dnsSearch: ["a", "b"],
      extraHosts: [{ address: "::1" }, { address: "10.0.0.2" }],
    });
    t.strictSame(web?.template.environment, { A: "b" });
    t.strictSame(
      web?.ports.map(({ published }) => published),
      [80, 81],
    );
  });

  t.test("drops a !reset value that has nothing to reset", async (t) => {
    const web = loadServices(
      "services: {web: {image: 'w:1', labels: !reset {a: b}, dns: [!reset 9.9.9.9, 8.8.8.8]}}",
    );
    t.strictSame(web.get("web")?.template.labels, {});
    t.strictSame(web.get("web")?.template.engine, { dnsServers: ["8.8.8.8"] });
  });

  t.test("does not merge with a value that the earlier file reset", async (t) => {
    const text = (ports: string) => `services: {web: {image: 'w:1', ports: ${ports}}}`;
    const files = several(text("!reset ['80:80']"), text("['81:81']"));
    const published = loadServices("", {}, files)
      .get("web")
      ?.ports.map((port) => port.published);
    t.strictSame(published, [81]);
  });

  t.test("replaces a mount, device or port with the same identity", async (t) => {
    const text = (source: string) =>
      `services: {web: {image: 'w:1', volumes: ['${source}:/x'], devices: ['${source}:/dev/x'], ports: [{target: 80, published: '80', name: ${source.slice(1)}}]}}`;
    const { template, ports } =
      loadServices("", {}, several(text("/a"), text("/b"))).get("web") ?? {};
    matchWhole(t, template?.mounts, [{ source: "/b" }]);
    matchWhole(t, template?.engine?.devices, [{ source: "/b" }]);
    t.equal(template?.mounts.length, 1);
    t.equal(template?.engine?.devices?.length, 1);
    t.equal(ports?.length, 1);
  });

  t.test("merges logging options only for the same driver", async (t) => {
    const loggingOf = (before: string, after: string) => {
      const text = (logging: string) => `services: {web: {image: 'w:1', logging: ${logging}}}`;
      const web = loadServices("", {}, several(text(before), text(after))).get("web");
      return web?.template.engine?.logging;
    };
    const file = "{driver: json-file, options: {max-file: '3', max-size: 1m}}";
    t.strictSame(loggingOf(file, "{driver: syslog, options: {tag: web}}"), {
      driver: "syslog",
      options: { tag: "web" },
    });
    t.strictSame(loggingOf(file, "{driver: syslog}"), { driver: "syslog", options: {} });
    for (const same of ["driver: json-file, ", ""]) {
      t.strictSame(loggingOf(file, `{${same}options: {max-size: 9m}}`), {
        driver: "json-file",
        options: { "max-file": "3", "max-size": "9m" },
      });
    }
  });

  t.test("replaces the addresses of a host, however they are written", async (t) => {
    const text = (hosts: string) => `services: {web: {image: 'w:1', extra_hosts: ${hosts}}}`;
    const files = several(text("['a:10.0.0.1', 'a=10.0.0.2', 'b:10.0.0.3']"), text("{a: '::1'}"));
    t.strictSame(loadServices("", {}, files).get("web")?.template.engine?.extraHosts, [
      { host: "a", address: "::1" },
      { host: "b", address: "10.0.0.3" },
    ]);
  });
});

t.test("extends", async (t) => {
  const files = {
    "sub/base.yaml":
      "services: {root: {image: 'r:1', env_file: a.env, labels: {from: sub}}, leaf: {extends: root, command: leaf}}",
    "sub/a.env": "A=sub",
    "a.env": "A=here",
  };

  t.test("merges a service over its base, transitively", async (t) => {
    const services = loadServices(
      "services: {a: {image: 'a:1', environment: {X: '1', Y: '1'}, ports: ['80']}, b: {extends: {service: a}, environment: {Y: '2'}, ports: ['81:80']}, c: {extends: b, image: 'c:1', ports: !override ['82:80']}}",
    );
    t.strictSame(services.get("c")?.template.environment, { X: "1", Y: "2" });
    t.equal(services.get("c")?.template.image, "c:1");
    t.strictSame(
      services.get("c")?.ports.map(({ published }) => published),
      [82],
    );
  });

  t.test("finds a base in another file, with paths relative to that file", async (t) => {
    const text =
      "services: {web: {extends: {file: ./sub/base.yaml, service: leaf}, labels: {own: x}}}";
    const web = loadServices(text, files).get("web")?.template;
    matchWhole(t, web, { image: "r:1", command: ["leaf"], environment: { A: "sub" } });
    t.strictSame(web?.labels, { from: "sub", own: "x" });
  });

  const wrong: readonly (readonly [text: string, problem: RegExp])[] = [
    [
      "{a: {extends: b}, b: {extends: c}, c: {extends: a}}",
      /^c\.yaml:1:\d+: services extend each other in a cycle: c\.yaml: a -> c\.yaml: b -> c\.yaml: c -> c\.yaml: a; remove one `extends`$/,
    ],
    ["{a: {image: a, extends: a}}", /in a cycle/],
    [
      "{abc: {image: a}, b: {extends: abd}}",
      /^c\.yaml:1:\d+: there is no service `abd` in c\.yaml to extend; did you mean `abc`\?$/,
    ],
    [
      "{b: {extends: {file: none.yaml, service: a}}}",
      /^c\.yaml:1:\d+: the file `none\.yaml` does not exist; create it, or correct the path$/,
    ],
    ["{b: {extends: {file: sub/base.yaml}}}", /`extends` has no `service`/],
    [
      "{b: {extends: {service: a, fil: x}}, a: {image: a}}",
      /unknown key `fil` in `extends`; did you mean `file`\?/,
    ],
    ["{b: {extends: [a]}, a: {image: a}}", /`extends` must be `SERVICE`, or a map, not a list/],
    [
      "{b: {extends: {file: broken.yaml, service: a}}}",
      /^broken\.yaml:1:\d+: this is not valid YAML/,
    ],
    [
      "{b: {extends: {file: 'https://x/y.yaml', service: a}}}",
      /the remote resource .* is not supported yet/,
    ],
  ];
  for (const [services, problem] of wrong) {
    t.test(`refuses ${services}`, async (t) => {
      const problems = findProblems(
        `services: ${services}`,
        withFiles({ ...files, "broken.yaml": "a: [" }),
      );
      t.ok(
        problems.some((line) => problem.test(line)),
        problems.join("\n"),
      );
    });
  }

  t.test("requires inherited volumes to be declared in the extending file", async (t) => {
    const there = "services: {a: {image: a, volumes: ['data:/x']}}\nvolumes: {data: {}}";
    const text = "services: {b: {extends: {file: d.yaml, service: a}}}";
    t.strictSame(findProblems(text, withFiles({ "d.yaml": there })), [
      "d.yaml:1:36: the volume `data` is not declared in c.yaml; add `data:` under the top-level `volumes:`",
    ]);
  });

  t.test("rejects a cycle across two files", async (t) => {
    const there = "services: {a: {extends: {file: c.yaml, service: b}}}";
    const here = "services: {b: {image: b, extends: {file: d.yaml, service: a}}}";
    matchWhole(t, findProblems(here, withFiles({ "d.yaml": there, "c.yaml": here })), [
      /in a cycle/,
    ]);
  });

  t.test("limits the total number of inherited values", async (t) => {
    const values = Array.from({ length: 2_000 }, (_, n) => `E${n}: x`).join(", ");
    const many = Array.from(
      { length: 900 },
      (_, n) => `s${n}: {extends: base, environment: {A: b}}`,
    );
    const text = `services: {base: {image: a, environment: {${values}}}, ${many.join(", ")}}`;
    matchWhole(t, findProblems(text), [/exceeds \d+ values/]);
  });
});

t.test("include", async (t) => {
  const files = {
    "infra/compose.yaml":
      "name: other\nservices: {db: {image: 'db:${TAG}', env_file: db.env, volumes: ['data:/data']}}\nvolumes: {data: {}}",
    "infra/db.env": "A=infra",
    "infra/.env": "TAG=7\nSET=no",
    "infra/prod.yaml": "services: {db: {labels: {prod: $SET}}}",
    "special.env": "TAG=8",
    "nested.yaml": "include: [infra/compose.yaml]\nservices: {mid: {image: 'm:1'}}",
    "circle.yaml": "include: [circle2.yaml]\nservices: {x: {image: x}}",
    "circle2.yaml": "include: [circle.yaml]",
  };
  const web = "services: {web: {image: 'w:1'}}";

  t.test("adds services and volumes, with their own .env and directory", async (t) => {
    const services = loadServices(`name: shop\ninclude: [./infra/compose.yaml]\n${web}`, files);
    const db = services.get("db");
    t.match(db, { namespace: "shop", template: { image: "db:7", environment: { A: "infra" } } });
    matchWhole(t, db?.template.mounts, [{ source: "shop_data" }]);
  });

  t.test("merges several files, and accepts an env_file", async (t) => {
    const long = "include: [{path: [infra/compose.yaml, infra/prod.yaml], env_file: special.env}]";
    const services = loadServices(`${long}\n${web}`, files, { environment: { SET: "yes" } });
    t.match(services.get("db")?.template, { image: "db:8", labels: { prod: "yes" } });
  });

  t.test("reads several env files, of which later ones may use earlier ones", async (t) => {
    const long = "include: [{path: infra/compose.yaml, env_file: [special.env, more.env]}]";
    const more = { ...files, "more.env": "OLD=$TAG\nTAG=9\nTAG=$OLD.$TAG" };
    t.equal(loadServices(long, more).get("db")?.template.image, "db:8.9");
  });

  t.test("can be nested, the only key, or repeated", async (t) => {
    t.strictSame([...loadServices("include: [nested.yaml]", files).keys()], ["db", "mid"]);
    const twice = `include: [infra/compose.yaml, nested.yaml]\n${web}`;
    t.strictSame([...loadServices(twice, files).keys()], ["db", "mid", "web"]);
  });

  t.test("can be overridden by a later file, but not by the including one", async (t) => {
    const over = "services: {db: {image: 'mine:1'}}";
    const both = loadServices("", files, several(`include: [infra/compose.yaml]\n${web}`, over));
    t.equal(both.get("db")?.template.image, "mine:1");
    matchWhole(t, findProblems(`include: [infra/compose.yaml]\n${over}`, withFiles(files)), [
      /^c\.yaml:2:12: `services\.db` conflicts with its definition in the included infra\/compose\.yaml:2/,
    ]);
  });

  t.test("gives a file's x-behavior to its own services only", async (t) => {
    const store =
      "x-behavior: compose\nservices: {a: {image: a}, b: {image: b, x-behavior: skein}}";
    const services = loadServices(`include: [store.yaml]\n${web}`, { "store.yaml": store });
    const reporting = [...services.values()].filter(({ onlyReportsHealth }) => onlyReportsHealth);
    t.strictSame(
      reporting.map(({ name }) => name),
      ["a"],
    );
  });

  t.test("keeps a file's x-context, unless the including file names its own", async (t) => {
    const pinned = withFiles({
      "prod.yaml": "x-context: prod\nservices: {a: {image: a}}",
      "test.yaml": "x-context: test\nservices: {b: {image: b}}",
    });
    const both = "include: [prod.yaml, test.yaml]";
    t.equal(parseValid("include: [prod.yaml]", pinned).context, "prod");
    t.equal(parseValid(`x-context: staging\n${both}`, pinned).context, "staging");
    matchWhole(t, findProblems(both, pinned), [
      /^prod\.yaml:1:1: `x-context` conflicts with .* test\.yaml:1; set it in the file that includes both$/,
    ]);
  });

  t.test("refuses a misspelt protective key at a file's top level", async (t) => {
    const typo = withFiles({ "a.yaml": "x-contxt: prod\nx-mine: 1\nservices: {a: {image: a}}" });
    matchWhole(t, findProblems("include: [a.yaml]", typo), [
      /^a\.yaml:1:1: `x-contxt` would protect nothing/,
    ]);
  });

  t.test("routes by labels if a file asks for that", async (t) => {
    const labels = "{traefik.enable: 'true', traefik.http.routers.a.rule: 'Host(`a.test`)'}";
    const site = `x-ingress-from: traefik\nservices: {a: {image: a, expose: [80], labels: ${labels}}}`;
    const services = loadServices("include: [site.yaml]", { "site.yaml": site });
    matchWhole(t, services.get("a")?.ingress, [{ host: "a.test" }]);
  });

  t.test("rejects cycles, missing files and entries without a path", async (t) => {
    matchWhole(t, findProblems(`include: [circle.yaml]\n${web}`, withFiles(files)), [
      /^circle2\.yaml:1:11: files include each other in a cycle: `circle\.yaml` includes `circle2\.yaml` includes `circle\.yaml`; remove one `include`$/,
    ]);
    matchWhole(t, findProblems(`include: [none.yaml]\n${web}`, withFiles(files)), [
      /^c\.yaml:1:11: the file `none\.yaml` does not exist; create it, or correct the path$/,
    ]);
    matchWhole(t, findProblems(`include: ""\n${web}`, withFiles({ ...files, "": "" })), [
      /^c\.yaml:1:10: the file name is empty; name a file, or remove the entry$/,
    ]);
    matchWhole(t, findProblems(`include: [{project_directory: a}]\n${web}`, withFiles(files)), [
      /has no `path`/,
    ]);
    matchWhole(t, findProblems(`include: [a.yaml]\n${web}`), [/cannot be read here/]);
  });

  t.test("limits the number of files", async (t) => {
    const many = Object.fromEntries(
      Array.from({ length: 150 }, (_, n) => [`f${n}.yaml`, `services: {s${n}: {image: a}}`]),
    );
    const text = `include: [${Object.keys(many).join(", ")}]`;
    matchWhole(t, findProblems(text, withFiles(many)), [
      /the manifest consists of more than 100 files/,
    ]);
  });
});

t.test("Profiles", async (t) => {
  const text =
    "services: {web: {image: 'w:1'}, debug: {image: 'd:1', profiles: [debug], use_api_socket: true}, both: {image: 'b:1', profiles: [x, y]}}";
  const names = (profiles: readonly string[]) => [
    ...loadServices(text, {}, { profiles, allowIgnored: true }).keys(),
  ];

  t.test("omit a service unless one of its profiles is active", async (t) => {
    t.strictSame(names([]), ["web"]);
    t.strictSame(names(["debug"]), ["debug", "web"]);
    t.strictSame(names(["y"]), ["both", "web"]);
    t.strictSame(names(["*"]), ["both", "debug", "web"]);
  });

  t.test("an inactive service must be well-formed, but may use unsupported keys", async (t) => {
    t.strictSame(findProblems(text), []);
    matchWhole(t, findProblems(text, { profiles: ["debug"] }), [
      /`use_api_socket` is not supported yet/,
    ]);
    matchWhole(
      t,
      findProblems("services: {w: {image: a}, d: {image: a, profiles: [d], imag: b}}"),
      [/unknown key `imag`/],
    );
    matchWhole(t, findProblems("services: {w: {image: a}, d: {image: a, profiles: ['a b']}}"), [
      /`a b` is not a valid profile name/,
    ]);
  });

  t.test("a manifest with no active service is rejected", async (t) => {
    matchWhole(t, findProblems("services: {d: {image: a, profiles: [d]}}"), [
      /every service belongs to an inactive profile/,
    ]);
  });
});

t.test("label_file and raw env files are read", async (t) => {
  const files = { "l.labels": "a=file\nb='two'", "r.env": "A='$X'\nB=\"q\" # no comment\nC= c" };
  const text =
    "services: {web: {image: 'w:1', label_file: l.labels, labels: {a: own}, env_file: [{path: r.env, format: raw}]}}";
  const web = loadServices(text, files).get("web")?.template;
  t.strictSame(web?.labels, { a: "own", b: "two" });
  t.strictSame(web?.environment, { A: "'$X'", B: '"q" # no comment', C: " c" });
  matchWhole(
    t,
    findProblems("services: {web: {image: a, label_file: l}}", withFiles({ l: "skein.x=1" })),
    [/is reserved/],
  );
});

t.test("Configs and secrets have one source each", async (t) => {
  const files =
    "configs: {c: {content: hi}, d: {file: ./d, name: own}}\nsecrets: {s: {environment: S}, e: {external: {name: old}}}";
  const { configs, secrets } = parseValid(`name: shop\nservices: {web: {image: 'w:1'}}\n${files}`);
  t.strictSame(configs, [
    { key: "c", name: "shop_c", source: { kind: "content", text: "hi" } },
    { key: "d", name: "own", source: { kind: "file", path: "./d" } },
  ]);
  t.strictSame(secrets, [
    { key: "s", name: "shop_s", source: { kind: "environment", variable: "S" } },
    { key: "e", name: "old", source: { kind: "external" } },
  ]);
  const empty = findProblems("services: {a: {image: a}}\nconfigs: {c: {}}");
  t.equal(empty.length, 1);
  t.match(empty[0], /must have one of/);
});

t.test("A secret in an included project reads that project's variables", async (t) => {
  const files = {
    "sub/c.yaml": "{services: {db: {image: d, secrets: [s]}}, secrets: {s: {environment: S}}}",
    "sub/.env": "S=sesame",
  };
  for (const environment of [{}, { S: "outer" }] as Files[]) {
    const manifest = parseValid("include: [sub/c.yaml]", { ...withFiles(files), environment });
    const source = manifest.secrets[0]?.source;
    t.equal(source?.kind === "environment" && source.read?.(), environment["S"] ?? "sesame");
    t.notMatch(JSON.stringify(manifest), /sesame|outer/);
  }
});
