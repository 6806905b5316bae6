import t, { type Test } from "tap";
import { renderManifestText } from "../../../src/compose/render/render-manifest.ts";
import { matchWhole } from "../../match-whole.ts";
import { findProblems, parseValid } from "../parse.ts";

/** Returns the services of a file, before and after a round trip through export. */
function read(services: string) {
  const {
    services: before,
    namespace,
    extensions,
  } = parseValid(`name: shop\nservices:\n${services}`);
  const again = parseValid(renderManifestText({ namespace, services: before, extensions }));
  return { services: before, again: again.services };
}

const completed = "{condition: service_completed_successfully}";

/** A `^` in `services` marks the position of the problem. */
type Case = { readonly services: string; readonly problem: string };

function check(t: Test, { services, problem }: Case): void {
  t.test(problem, async (t) => {
    const marked = `services:\n ${services}`;
    const before = marked.slice(0, marked.indexOf("^")).split("\n");
    const position = `${before.length}:${(before.at(-1) ?? "").length + 1}`;
    t.strictSame(findProblems(marked.replace("^", "")), [`c.yaml:${position}: ${problem}`]);
  });
}

t.test("Services that share another's network form a pod with it", async (t) => {
  const { services, again } = read(`
  sidecar: {image: "sidecar:1", network_mode: "service:web", ports: ["9000:9000"], x-healthcheck: {tcp: ":9001"}, deploy: {resources: {reservations: {memory: 64M}}}}
  web: {image: "web:1", ports: ["8080:80", {target: 81, mode: host}], deploy: {replicas: 3, resources: {reservations: {memory: 128M}}}}
  exporter: {image: "exporter:1", network_mode: "service:sidecar", restart: on-failure}
  other: {image: "other:1"}`);
  t.strictSame(
    services.map(({ name }) => name),
    ["other", "web"],
  );
  const web = services[1];
  matchWhole(t, web, {
    mode: { kind: "replicated", replicas: 3 },
    ports: [{ published: 8080 }, { published: 9000 }],
    template: {
      image: "web:1",
      exposedPorts: [80, 81, 9000, 9001],
      hostPorts: [{ target: 81 }],
      pod: {
        main: "web",
        others: [
          {
            name: "sidecar",
            role: "companion",
            exposedPorts: [],
            reservations: { memoryBytes: 64 * 2 ** 20 },
            restart: { condition: "any" },
          },
          { name: "exporter", restart: { condition: "on-failure" } },
        ],
      },
    },
  });
  t.strictSame(again, services);
});

t.test("Services with the same `x-pod` form a pod", async (t) => {
  t.test("awaited containers become init containers, in order", async (t) => {
    const { services, again } = read(`
  web: {image: "web:1", x-pod: app, depends_on: {second: {condition: service_completed_successfully}}}
  second: {image: "second:1", x-pod: app, restart: "no", depends_on: {first: {condition: service_completed_successfully}}}
  first: {image: "first:1", x-pod: app}
  late: {image: "late:1", x-pod: app, volumes_from: [web:ro, first], x-team: birds}`);
    t.strictSame(
      services.map(({ name }) => name),
      ["app"],
    );
    matchWhole(t, services[0], {
      mode: { kind: "replicated" },
      template: {
        image: "web:1",
        pod: {
          main: "web",
          others: [
            { name: "first", role: "init" },
            { name: "second", role: "init" },
            {
              name: "late",
              role: "companion",
              volumesFrom: [
                { container: "web", readOnly: true },
                { container: "first", readOnly: false },
              ],
            },
          ],
        },
      },
      containerExtensions: { late: { "x-team": "birds" } },
    });
    t.strictSame(again, services);
  });

  t.test("a dependent container starts later and is not the main container", async (t) => {
    const { services, again } = read(`
  web: {image: "web:1", x-pod: app, depends_on: {proxy: {condition: service_healthy}}, deploy: {replicas: 2}}
  proxy: {image: "proxy:1", x-pod: app, healthcheck: {test: "true"}}
  b: {image: "b:1", x-pod: app}
  a: {image: "a:1", x-pod: app, depends_on: [b]}`);
    matchWhole(t, services[0], {
      mode: { replicas: 2 },
      template: {
        image: "proxy:1",
        pod: {
          main: "proxy",
          others: [{ name: "b" }, { name: "a" }, { name: "web", startsAfterHealthy: ["proxy"] }],
        },
      },
    });
    t.strictSame(again, services);
  });

  t.test("a single container takes the pod's name", async (t) => {
    const { services, again } = read(`
  web: {image: "web:1", x-pod: app}`);
    t.match(services[0], { name: "app", template: { image: "web:1", pod: undefined } });
    t.strictSame(again, services);
  });

  t.test("a job's sidecars may exit", async (t) => {
    const { services, again } = read(`
  work: {image: "work:1", deploy: {mode: replicated-job}}
  always: {image: "a:1", network_mode: "service:work", restart: always}
  helper: {image: "b:1", network_mode: "service:work"}`);
    matchWhole(t, services[0]?.template.pod?.others, [
      { name: "always", restart: { condition: "any" } },
      { name: "helper", restart: { condition: "on-failure" } },
    ]);
    t.strictSame(again, services);
  });

  t.test("a volume of any container makes the pod stop before its successor starts", async (t) => {
    const { services } = parseValid(`
services:
  web: {image: "web:1"}
  db: {image: "db:1", network_mode: "service:web", volumes: ["data:/data"]}
volumes: {data: {}}`);
    t.equal(services[0]?.update.order, "stop-first");
  });
});

t.test("`depends_on` defines the start order", async (t) => {
  const { services, again } = read(`
  web: {image: "web:1", depends_on: {db: {condition: service_healthy, restart: true}, cache: {required: false}, gone: {required: false}, migrate: {condition: service_completed_successfully}}}
  db: {image: "db:1", healthcheck: {test: "true"}}
  api: {image: "api:1", depends_on: [db, side]}
  cache: {image: "cache:1"}
  side: {image: "side:1", network_mode: "service:cache", depends_on: {db: {condition: service_healthy}}}
  migrate: {image: "migrate:1"}`);
  const found = Object.fromEntries(services.map((each) => [each.name, each]));
  const plain = { isRequired: true, restart: false } as const;
  t.strictSame(found["web"]?.dependsOn, [
    { service: "cache", condition: "started", isRequired: false, restart: false },
    { service: "db", condition: "healthy", isRequired: true, restart: true },
    { service: "migrate", condition: "completed", ...plain },
  ]);
  t.strictSame(found["api"]?.dependsOn, [
    { service: "cache", condition: "started", ...plain },
    { service: "db", condition: "started", ...plain },
  ]);
  t.strictSame(found["cache"]?.dependsOn, [{ service: "db", condition: "healthy", ...plain }]);
  t.equal(
    found["migrate"]?.mode.kind,
    "replicated-job",
    "a service that must complete becomes a job",
  );
  t.equal(found["db"]?.dependsOn, undefined);
  t.strictSame(again, services);

  t.test("merges across files", async (t) => {
    const files = [
      "services: {web: {image: w, depends_on: [a]}, a: {image: a, healthcheck: {test: x}}, b: {image: b}}",
      "services: {web: {depends_on: {a: {condition: service_healthy}, b: {}}}}",
    ];
    const { services } = parseValid("", {
      files: files.map((text, i) => ({ name: `${i}.yaml`, text })),
    });
    matchWhole(t, services.find(({ name }) => name === "web")?.dependsOn, [
      { service: "a", condition: "healthy" },
      { service: "b", condition: "started" },
    ]);
  });

  t.test("allows service_healthy without a healthcheck, with a notice", async (t) => {
    const text =
      "services:\n  a: {image: w, depends_on: {b: {condition: service_healthy}}}\n  b: {image: w}";
    const { services, notices } = parseValid(text);
    matchWhole(t, services[0]?.dependsOn, [{ service: "b", condition: "healthy" }]);
    t.strictSame(notices, [
      "c.yaml:2:30: `b` has no `healthcheck`: unless its image has one, it counts as healthy once it runs; add one to wait until it is ready",
    ]);
  });

  t.test("is rejected if it cannot be satisfied", async (t) => {
    const cases: readonly Case[] = [
      {
        services: "web: {image: w, depends_on: [^dbb]}\n db: {image: d}",
        problem: "there is no service `dbb`; did you mean `db`?",
      },
      {
        services: "web: {image: w, depends_on: [^web]}",
        problem: "dependency cycle: `web` -> `web`; remove one of the dependencies",
      },
      {
        services:
          "a: {image: w, depends_on: [^b]}\n b: {image: w, depends_on: [c]}\n c: {image: w, depends_on: [a]}",
        problem: "dependency cycle: `a` -> `b` -> `c` -> `a`; remove one of the dependencies",
      },
      {
        services:
          "a: {image: w, depends_on: {^b: {condition: service_healthy}}}\n b: {image: w, healthcheck: {disable: true}}",
        problem:
          "the health check of `b` is disabled, so it never becomes healthy; enable it, or wait for `service_started`",
      },
      {
        services: `a: {image: w, depends_on: {^b: ${completed}}}\n b: {image: w, deploy: {mode: global}}`,
        problem:
          "`b` is a long-running service, so it never completes; give it `deploy: {mode: replicated-job}`",
      },
      {
        services: "a: {image: w, depends_on: [^b]}\n b: {image: w, profiles: [debug]}",
        problem:
          "the service `b` belongs to an inactive profile; activate it with `--profile`, or write `required: false`",
      },
      {
        services: "a: {image: w, depends_on: {b: {condition: ^ready}}}\n b: {image: w}",
        problem:
          '`depends_on.b.condition` must be `service_started`, `service_healthy` or `service_completed_successfully`, not the string "ready"',
      },
      {
        services: "a: {image: w, depends_on: ^b}\n b: {image: w}",
        problem:
          '`depends_on` must be a list of names, or a map from names to maps, not the string "b"',
      },
    ];
    for (const each of cases) check(t, each);
  });
});

t.test("An invalid pod is rejected with its position", async (t) => {
  const cases: readonly Case[] = [
    {
      services: "web: {image: w, network_mode: ^'service:db'}",
      problem: "there is no service `db`; name a service of this file",
    },
    {
      services: "a: {image: w, network_mode: ^container:vpn}",
      problem:
        "`network_mode: container:vpn` is not supported yet; no service of this file has that `container_name`: put both into one file, or `include` the other",
    },
    {
      services:
        "a: {image: w, network_mode: ^'service:b'}\n b: {image: w, network_mode: 'service:a'}",
      problem: "dependency cycle: `a` -> `b` -> `a`; remove one of the dependencies",
    },
    {
      services: "a: {image: w}\n b: {image: w, network_mode: 'service:a', hostname: ^x}",
      problem:
        "`hostname` cannot be set here, because the container uses the network of `a`; set it there",
    },
    {
      services:
        "a: {image: w, deploy: {replicas: 2}}\n b: {image: w, network_mode: 'service:a', deploy: {^replicas: 3}}",
      problem:
        "`deploy.replicas` applies to the whole pod, whose other pod-level keys are set on `a`; move it there",
    },
    {
      services:
        "a: {image: w}\n b: {image: w, network_mode: 'service:a', restart: ^'on-failure:3'}",
      problem:
        "the pod of `a` restarts as a whole, so a container cannot have its own attempt limit; write `on-failure`",
    },
    {
      services: "a: {image: w, volumes_from: [^other]}",
      problem: "there is no service `other`; name a service of this file",
    },
    {
      services: "a: {image: w, volumes_from: [^'container:b']}",
      problem: "`container:b` does not refer to a service in this file; write `NAME` or `NAME:ro`",
    },
    {
      services: "a: {image: w, x-pod: ^p}\n p: {image: w}",
      problem: "`p` is the name of a pod and of a service that is not in it; rename the pod",
    },
    {
      services: "a: {image: w, x-pod: ^'A B'}",
      problem:
        "`A B` is not a valid pod name; a name must have at most 63 letters, digits, `.`, `_` and `-`, and start with a letter or digit: rename the pod",
    },
    {
      services: "a: {image: w, x-pod: p}\n b: {image: w, x-pod: ^q, network_mode: 'service:a'}",
      problem:
        "`q` and `p` name the same pod; use one name, or stop sharing the network between them",
    },
    {
      services: `a: {image: w, x-pod: p, depends_on: {b: ${completed}}}\n b: {image: w, x-pod: p, ports: ^['80']}`,
      problem: "`b` is an init container, so `ports` does not apply; remove it",
    },
    {
      services: `a: {image: w, x-pod: p, depends_on: {b: ${completed}}}\n b: {image: w, x-pod: p, restart: ^always}`,
      problem:
        "`b` is an init container, so it cannot restart after it succeeds; write `on-failure`",
    },
    {
      services: `a: {image: w, x-pod: p}\n b: {image: w, x-pod: p, network_mode: ^'service:a'}\n c: {image: w, x-pod: p, depends_on: {b: ${completed}}}`,
      problem:
        "`b` is an init container, so it cannot use the network of another container in its pod; set `x-pod: NAME` on all of them",
    },
  ];
  for (const each of cases) check(t, each);
});
