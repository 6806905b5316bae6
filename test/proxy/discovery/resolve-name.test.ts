import t, { type Test } from "tap";
import { nodeId, serviceKey, taskId } from "../../../src/lib/index.ts";
import { resolveDnsName, taskSearchDomain } from "../../../src/proxy/discovery/index.ts";
import { resolveDnsNameForTask } from "../../../src/proxy/discovery/resolve-name.ts";
import { selectTargetTasks } from "../../../src/proxy/discovery/service-directory.ts";
import { findChanges } from "../../../src/proxy/route-changes.ts";
import { template, updateTasks } from "../../builders.ts";
import { DiscoveryFixture, defined, on } from "./discovery-fixture.ts";

function resolve(cluster: DiscoveryFixture, from: string | undefined, name: string) {
  return resolveDnsName(
    cluster.directory(),
    from === undefined ? from : cluster.entry(from).service,
    name,
  );
}

/** Asserts what each name resolves to: the owners of its addresses, or the kind of result. */
function assertResolves(
  t: Test,
  cluster: DiscoveryFixture,
  from: string | undefined,
  expected: Record<string, string>,
): void {
  const found = Object.keys(expected).map((name) => {
    const result = resolve(cluster, from, name);
    if (result.kind === "addresses")
      return [name, result.addresses.map((each) => cluster.nameOf(each)).join(" ")];
    return [
      name,
      `(${[result.kind, "name" in result ? result.name : [], result.hidden?.key ?? []].flat().join(" ")})`,
    ];
  });
  t.strictSame(Object.fromEntries(found), expected);
}

t.test("services and slots resolve by short and full names, case-insensitively", async (t) => {
  const cluster = new DiscoveryFixture().add("web", ["n1", "n2"]).add("API").add("idle", []);
  assertResolves(t, cluster, "API", {
    web: "web",
    "WEB.": "web",
    api: "API",
    idle: "idle",
    "web.shop": "web",
    "web.shop.svc": "web",
    "web.Shop.svc.cluster.local": "web",
    "web.2": "web.2",
    "web-2": "web.2",
    "web.2.shop": "web.2",
    "web-1.shop.svc.cluster.local": "web.1",
    "tasks.web": "web.1 web.2",
    "tasks.web.shop": "web.1 web.2",
    "tasks.idle": "",
    "shop-web-2": "web.2",
    shop_web_1: "web.1",
    shop_web: "web",
    "web.3": "(none)",
    "nothing.shop.svc.cluster.local": "(none)",
    "web.svc.cluster.local": "(none)",
    "shop-web": "(outside)",
    "web.de": "(outside)",
    "tasks.org": "(outside)",
    "other.web": "(outside)",
    constructor: "(outside)",
    "": "(outside)",
  });
  t.match(resolve(cluster, "API", "web"), { ttlSeconds: 5 });
  t.match(resolve(cluster, "API", "tasks.web"), { ttlSeconds: 1 });
});

t.test("with dnsrr, a service's names list its serving tasks, or else its address", async (t) => {
  const network = { resolvesToTasks: true as const, aliases: ["www"] };
  const cluster = new DiscoveryFixture().add("web", ["n1", "n2"], { network }).add("api");
  const both = "web.1 web.2";
  assertResolves(t, cluster, "api", { web: both, www: both, "web.shop": both, shop_web: both });
  t.match(resolve(cluster, "api", "web"), { ttlSeconds: 1 });
  assertResolves(t, cluster.stop("web1"), "api", { web: "web.2" });
  assertResolves(t, cluster.stop("web2"), "api", { web: "web" });
});

t.test("an exact name wins over a slot, and a slot over a namespace", async (t) => {
  const shared = { network: { attachments: [{ key: "x", name: "shop_default" }] } };
  const cluster = new DiscoveryFixture()
    .add("web", ["n1", "n2"])
    .add("web-2")
    .add("tasks.web")
    .add("1/web", ["n1"], shared)
    .add("7/web", ["n1"], shared);
  assertResolves(t, cluster, "web", {
    "web-2": "web-2",
    "web.2": "web.2",
    "web-2-1": "web-2.1",
    "tasks.web": "tasks.web",
    "web.1": "web.1",
    "web.7": "7/web",
    "web.1.svc": "1/web",
  });
});

t.test("the slots of a global service resolve by node name", async (t) => {
  const cluster = new DiscoveryFixture()
    .add("agent", ["n1", "n3"], { mode: { kind: "global" } })
    .add("far", ["n1"], on("x"));
  assertResolves(t, cluster, "agent", { "agent.n3": "agent.n3", "agent.n2": "(outside)" });
  assertResolves(t, cluster, "far", { "agent.n3": "(none shop/agent)" });
});

t.test("tasks.NAME lists only serving tasks on responsive nodes", async (t) => {
  const cluster = new DiscoveryFixture().add("web", ["n1", "n1", "n1", "n1", "n2", "n3"]);
  cluster
    .setStatus("web1", { health: "starting" })
    .setStatus("web2", { health: "unhealthy" })
    .stop("web3")
    .setMember("n2", "suspect");
  assertResolves(t, cluster, "web", { "tasks.web": "web.4 web.6", "web.2": "web.2" });
  assertResolves(t, cluster.stop("web4").setMember("n3", "left"), "web", { "tasks.web": "web.6" });
  assertResolves(t, cluster.setMember("n3", "failed"), "web", { "tasks.web": "" });
});

t.test("a name does not resolve without a shared network, or across namespaces", async (t) => {
  const cluster = new DiscoveryFixture()
    .add("web", ["n1"], on("front"))
    .add("db", ["n1"], on("back"))
    .add("api", ["n1"], on("front", "back"))
    .add("dev/db", ["n1"], on("back"))
    .add("dev/wiki");
  const hidden = "(none shop/db)";
  assertResolves(t, cluster, "web", {
    api: "api",
    db: hidden,
    "db.1": hidden,
    "db.9": hidden,
    "tasks.db": hidden,
    "db.shop": hidden,
    "db.com": "(outside)",
  });
  assertResolves(t, cluster, "api", {
    db: "db",
    wiki: "(outside)",
    "db.dev.svc.cluster.local": "(none dev/db)",
    "db.dev": "(outside)",
  });
  assertResolves(t, cluster, "dev/db", { db: "dev/db" });
  assertResolves(t, cluster, undefined, { "db.dev": "dev/db", "db.shop": "db", db: "(outside)" });
});

t.test(
  "names resolve across projects on a shared network, preferring the client's own",
  async (t) => {
    const edge = { network: { attachments: [{ key: "edge", name: "edge" }] } };
    const cluster = new DiscoveryFixture()
      .add("gate/proxy", ["n1"], edge)
      .add("web", ["n1"], edge)
      .add("blog/web", ["n1"], edge);
    assertResolves(t, cluster, "gate/proxy", {
      web: "blog/web web",
      "web.blog": "blog/web",
      "blog-web-1": "blog/web.1",
    });
    assertResolves(t, cluster, "web", { web: "web", proxy: "gate/proxy" });
  },
);

t.test("aliases are scoped to their network, and links to their service", async (t) => {
  const others = (["companion", "init"] as const).map((role) => ({
    ...template(),
    name: role,
    role,
  }));
  const cluster = new DiscoveryFixture()
    .add("db", ["n1"], {
      network: {
        attachments: [
          { key: "default", aliases: ["PG", "web"] },
          { key: "back", aliases: ["primary"] },
        ],
        aliases: ["my_db"],
      },
      template: template({
        hostname: "store",
        engine: { domainName: "example.org" },
        pod: { main: "first", others },
      }),
    })
    .add("web", ["n1"], { network: { links: { DataBase: "DB", lost: "gone" } } })
    .add("backup", ["n1"], on("back"))
    .setNetwork("web1", { hostname: "0123456789ab" });
  assertResolves(t, cluster, "web", {
    pg: "db",
    "pg.1": "db.1",
    web: "web",
    my_db: "db",
    store: "db",
    "store.example.org": "db",
    companion: "db",
    first: "db",
    init: "(outside)",
    primary: "(outside)",
    database: "db",
    lost: "(none)",
    constructor: "(outside)",
    "0123456789ab": "web.1",
  });
  assertResolves(t, cluster, "backup", {
    primary: "db",
    my_db: "db",
    database: "(outside)",
    "0123456789ab": "(outside)",
  });
});

t.test(
  "a hidden name resolves only with its namespace, by a link or on another network",
  async (t) => {
    const shared = { key: "shared", name: "shared" };
    const hiding = { ...shared, hidesName: true as const, aliases: ["shop-data"] };
    const pod = { main: "first", others: [] };
    const cluster = new DiscoveryFixture()
      .add("db", ["n1"], {
        network: { attachments: [hiding, { key: "back" }] },
        template: template({ hostname: "store", pod }),
      })
      .add("web", ["n1"], { network: { attachments: [shared] } })
      .add("linked", ["n1"], { network: { attachments: [shared], links: { db: "db", sql: "db" } } })
      .add("both", ["n1"], { network: { attachments: [shared, { key: "back" }] } })
      .add("blog/web", ["n1"], { network: { attachments: [shared], links: { sql: "db" } } });
    for (const client of ["web", "blog/web"]) {
      assertResolves(t, cluster, client, {
        db: "(outside)",
        first: "(outside)",
        "db-1": "(outside)",
        "tasks.db": "(outside)",
        "shop-data": "db",
        "shop-data.shared": "db",
        store: "db",
        "db.shop": "db",
        "shop-db-1": "db.1",
      });
    }
    assertResolves(t, cluster, "linked", { db: "db", sql: "db" });
    assertResolves(t, cluster, "blog/web", { sql: "(none)" });
    assertResolves(t, cluster, "both", { db: "db", first: "db", "db.shared": "(outside)" });
    cluster.add("blog/db", ["n1"], { network: { attachments: [shared] } });
    assertResolves(t, cluster, "web", { db: "blog/db" });
  },
);

t.test("x-external names resolve only within their namespace", async (t) => {
  const network = { externals: { db: "DB.example.com.", old: "10.0.0.5", job: "10.0.0.6" } };
  const cluster = new DiscoveryFixture().add("web", ["n1"], { network }).add("job").add("blog/web");
  assertResolves(t, cluster, "web", {
    db: "(alias db.example.com)",
    "old.shop": "10.0.0.5",
    job: "job",
  });
  assertResolves(t, cluster, "job", { old: "10.0.0.5" });
  assertResolves(t, cluster, "blog/web", { old: "(outside)", "old.shop": "(outside)" });
  assertResolves(t, cluster, undefined, { "old.shop": "10.0.0.5", old: "(outside)" });
});

t.test("reverse lookups succeed only for visible services", async (t) => {
  const cluster = new DiscoveryFixture().add("Web").add("blog/web");
  assertResolves(t, cluster, "Web", {
    "0.1.18.198.in-addr.arpa": "(pointer web.shop.svc.cluster.local)",
    "1.1.18.198.in-addr.arpa": "(pointer web.1.shop.svc.cluster.local)",
    "2.1.18.198.in-addr.arpa": "(none)",
    "9.9.19.198.in-addr.arpa": "(none)",
    "1.2.0.192.in-addr.arpa": "(outside)",
  });
});

t.test(
  "external names go to the service's upstreams, and are blocked on an internal network",
  async (t) => {
    const inner = { key: "inner", name: "inner" };
    const cluster = new DiscoveryFixture()
      .add("web", ["n1"], {
        template: template({ engine: { dnsServers: ["127.0.0.11", "10.0.0.53"] } }),
        network: { attachments: [{ key: "default" }, { ...inner, isInternal: true }] },
      })
      .add("db", ["n1"], { network: { attachments: [{ ...inner, isInternal: true }] } })
      .add("blog/guest", ["n1"], { network: { attachments: [{ ...inner, isExternal: true }] } })
      .add("blog/free", ["n1"], {
        network: { attachments: [{ key: "x", name: "shop_default", isExternal: true }] },
      })
      .add("alone", ["n1"], { template: template({ networkMode: "none" }) });
    t.strictSame(resolve(cluster, "web", "example.com"), {
      kind: "outside",
      servers: ["10.0.0.53"],
    });
    t.strictSame(resolve(cluster, "blog/free", "example.com"), {
      kind: "outside",
      servers: undefined,
    });
    for (const from of ["db", "blog/guest"])
      assertResolves(t, cluster, from, { "example.com": "(none)", web: "web" });
    assertResolves(t, cluster, "web", { alone: "(none shop/alone)" });
  },
);

t.test(
  "a host network task can identify itself by search domain, but a container cannot",
  async (t) => {
    const cluster = new DiscoveryFixture().add("web").add("db").add("blog/db");
    const [web, unknownTask] = [taskSearchDomain("web1"), taskSearchDomain("nobody")];
    assertResolves(t, cluster, undefined, {
      [`db.${web}`]: "db",
      [`example.com.${web}`]: "(none)",
      [`db.${unknownTask}`]: "(failure)",
    });
    assertResolves(t, cluster, "blog/db", { [`db.${web}`]: "blog/db" });
  },
);

t.test(
  "a removed service does not resolve, but its remaining tasks can resolve others",
  async (t) => {
    const cluster = new DiscoveryFixture()
      .add("web", ["n1"], on("back"))
      .add("db", ["n1"], on("back"));
    cluster.apply({ kind: "remove_services", services: [serviceKey("shop", "web")] });
    assertResolves(t, cluster, "web", { db: "db" });
    assertResolves(t, cluster, "db", { web: "(outside)", "0.1.18.198.in-addr.arpa": "(none)" });
  },
);

t.test("a name can be qualified with a shared network", async (t) => {
  const cluster = new DiscoveryFixture()
    .add("web", ["n1"], on("a", "b"))
    .add("db", ["n1"], on("b", "c"));
  assertResolves(t, cluster, "web", {
    "db.shop_b": "db",
    "db.shop_a": "(outside)",
    "db.shop_c": "(outside)",
  });
});

t.test(
  "a service's short names resolve to the container address for its only replica",
  async (t) => {
    const cluster = new DiscoveryFixture()
      .add("kafka", ["n1"], { network: { aliases: ["broker"] } })
      .add("web", ["n1", "n2"]);
    const seenBy = (id: string) => (name: string) => {
      const directory = cluster.directory();
      const found = resolveDnsNameForTask(
        directory,
        defined(directory.tasks.get(taskId(id))),
        name,
      );
      return found.kind === "addresses" && cluster.nameOf(found.addresses.join());
    };
    t.strictSame(["Kafka", "broker", "kafka.shop", "kafka.1", "web"].map(seenBy("kafka1")), [
      "172.17.0.2",
      "172.17.0.2",
      "kafka",
      "kafka.1",
      "web",
    ]);
    t.strictSame(["web", "kafka"].map(seenBy("web1")), ["web", "kafka"]);
    cluster.setNetwork("kafka1", { hasTaskAddress: true });
    t.equal(seenBy("kafka1")("broker"), "kafka.1", "the slot's address, once its interface has it");
  },
);

t.test("a single replica that a peer names resolves to its slot's address", async (t) => {
  const redis = (tag: string, ...command: string[]) => ({
    template: template({ image: `redis:${tag}`, command }),
  });
  const cluster = new DiscoveryFixture()
    .add("primary", ["n1"], { ...redis("7"), network: { aliases: ["store"] } })
    .add("cache", ["n1"], redis("7", "--bind", "cache"))
    .add("pool", ["n1", "n2"], redis("7"))
    .add("app", ["n1"], { template: template({ image: "app", command: ["cache", "primary"] }) })
    .add("blog/other", ["n1"], redis("7", "cache"))
    .add("migrate", [], { ...redis("7", "cache"), labels: { "skein.one-off-of": "cache" } });
  assertResolves(t, cluster, "app", { primary: "primary" });

  cluster.add("replica", ["n2", "n3"], redis("8", "--replicaof", "store:6379", "pool", "app"));
  assertResolves(t, cluster, "app", {
    primary: "primary.1",
    store: "primary.1",
    "primary.shop": "primary.1",
    shop_primary: "primary.1",
    cache: "cache", // Named only by itself, another image, another project and a one-off task.
    pool: "pool", // It has several replicas.
    app: "app", // It runs another image.
  });
});

t.test("Swarm template names and numbered container names resolve", async (t) => {
  const more = {
    template: template({ hostname: "Disk{{.Task.Slot}}" }),
    network: { aliases: ["box"] },
  };
  const cluster = new DiscoveryFixture()
    .add("web", ["n1", "n2"], more)
    .add("blog/web", ["n1"], more)
    .add("api");
  assertResolves(t, cluster, "api", {
    disk1: "web.1",
    disk2: "web.2",
    disk3: "(outside)",
    "box-2": "web.2",
    "tasks.shop_web": "web.1 web.2",
    "shop_web.2.web2": "web.2",
    "blog_web.1.blogweb1": "(outside)",
  });
});

t.test("an alias in another namespace does not shadow a qualified or a slot name", async (t) => {
  const attachments = [{ key: "edge", name: "edge" }];
  const names = {
    "db.shop": "db",
    "db.shop.svc.cluster.local": "db",
    shop_db: "db",
    "shop-db-1": "db.1",
    "db-1": "db.1",
    "tasks.db": "db.1",
  };
  const cluster = new DiscoveryFixture()
    .add("web", ["n1"], { network: { attachments } })
    .add("db", ["n1"], { network: { attachments } })
    .add("blog/other", ["n1"], { network: { attachments, aliases: Object.keys(names) } });
  assertResolves(t, cluster, "web", names);
});

t.test("a service that is removed with its dependent stays reachable for it", async (t) => {
  const dependsOn = [
    { service: "db", condition: "started", isRequired: true, restart: false },
  ] as const;
  const cluster = new DiscoveryFixture()
    .add("db", ["n2"])
    .add("cache")
    .add("worker", ["n1"], { dependsOn: [...dependsOn] })
    .apply({ kind: "remove_namespace", namespace: "shop" });
  const listTargets = (name: string) =>
    selectTargetTasks(cluster.entry(name), "tcp", 80).map(({ id }) => id);
  t.equal(resolve(cluster, "worker", "db").kind, "addresses");
  t.strictSame(listTargets("db"), ["db1"]);
  t.not(resolve(cluster, "worker", "cache").kind, "addresses");
  t.strictSame(listTargets("cache"), []);

  const inputs = () => {
    const { state, observations } = cluster;
    return { state, observations, self: nodeId("n1") };
  };
  const before = inputs();
  cluster.apply(updateTasks({ forget: [taskId("worker1")] }));
  t.strictSame(listTargets("db"), []);
  t.ok(findChanges(before, inputs()).services.has(serviceKey("shop", "db")), "it is planned again");
});
