import t, { type Test } from "tap";
import { serviceKey, taskId } from "../../../src/lib/index.ts";
import { resolveName, taskSearchDomain } from "../../../src/proxy/discovery/index.ts";
import { resolveNameForTask } from "../../../src/proxy/discovery/look-up.ts";
import { template } from "../../builders.ts";
import { known, on, Town } from "./town.ts";

function ask(town: Town, from: string | undefined, name: string) {
  return resolveName(town.directory(), from === undefined ? from : town.entry(from).service, name);
}

/** Asserts what each name resolves to: the owners of its addresses, or the kind of result. */
function means(
  t: Test,
  town: Town,
  from: string | undefined,
  wanted: Record<string, string>,
): void {
  const found = Object.keys(wanted).map((name) => {
    const answer = ask(town, from, name);
    if (answer.kind === "addresses")
      return [name, answer.addresses.map((each) => town.nameOf(each)).join(" ")];
    return [
      name,
      `(${[answer.kind, "name" in answer ? answer.name : [], answer.hidden?.key ?? []].flat().join(" ")})`,
    ];
  });
  t.strictSame(Object.fromEntries(found), wanted);
}

t.test("services and slots resolve by short and full names, case-insensitively [F8]", async (t) => {
  const town = new Town().add("web", ["n1", "n2"]).add("API").add("idle", []);
  means(t, town, "API", {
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
  t.match(ask(town, "API", "web"), { ttlSeconds: 5 });
  t.match(ask(town, "API", "tasks.web"), { ttlSeconds: 1 });
});

t.test("an exact name wins over a slot, and a slot over a namespace", async (t) => {
  const shared = { network: { attachments: [{ key: "x", name: "shop_default" }] } };
  const town = new Town()
    .add("web", ["n1", "n2"])
    .add("web-2")
    .add("tasks.web")
    .add("1/web", ["n1"], shared)
    .add("7/web", ["n1"], shared);
  means(t, town, "web", {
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
  const town = new Town()
    .add("agent", ["n1", "n3"], { mode: { kind: "global" } })
    .add("far", ["n1"], on("x"));
  means(t, town, "agent", { "agent.n3": "agent.n3", "agent.n2": "(outside)" });
  means(t, town, "far", { "agent.n3": "(none shop/agent)" });
});

t.test("tasks.NAME lists only serving tasks on responsive nodes [F8]", async (t) => {
  const town = new Town().add("web", ["n1", "n1", "n1", "n1", "n2", "n3"]);
  town
    .say("web1", { health: "starting" })
    .say("web2", { health: "unhealthy" })
    .stop("web3")
    .see("n2", "suspect");
  means(t, town, "web", { "tasks.web": "web.4 web.6", "web.2": "web.2" });
  means(t, town.stop("web4").see("n3", "left"), "web", { "tasks.web": "web.6" });
  means(t, town.see("n3", "failed"), "web", { "tasks.web": "" });
});

t.test("a name does not resolve without a shared network, or across namespaces [L3]", async (t) => {
  const town = new Town()
    .add("web", ["n1"], on("front"))
    .add("db", ["n1"], on("back"))
    .add("api", ["n1"], on("front", "back"))
    .add("dev/db", ["n1"], on("back"))
    .add("dev/wiki");
  const hidden = "(none shop/db)";
  means(t, town, "web", {
    api: "api",
    db: hidden,
    "db.1": hidden,
    "db.9": hidden,
    "tasks.db": hidden,
    "db.shop": hidden,
    "db.com": "(outside)",
  });
  means(t, town, "api", {
    db: "db",
    wiki: "(outside)",
    "db.dev.svc.cluster.local": "(none dev/db)",
    "db.dev": "(outside)",
  });
  means(t, town, "dev/db", { db: "dev/db" });
  means(t, town, undefined, { "db.dev": "dev/db", "db.shop": "db", db: "(outside)" });
});

t.test(
  "names resolve across projects on a shared network, preferring the client's own",
  async (t) => {
    const edge = { network: { attachments: [{ key: "edge", name: "edge" }] } };
    const town = new Town()
      .add("gate/proxy", ["n1"], edge)
      .add("web", ["n1"], edge)
      .add("blog/web", ["n1"], edge);
    means(t, town, "gate/proxy", {
      web: "blog/web web",
      "web.blog": "blog/web",
      "blog-web-1": "blog/web.1",
    });
    means(t, town, "web", { web: "web", proxy: "gate/proxy" });
  },
);

t.test("aliases are scoped to their network, and links to their service", async (t) => {
  const others = (["companion", "init"] as const).map((role) => ({
    ...template(),
    name: role,
    role,
  }));
  const town = new Town()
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
    .listen("web1", { hostname: "0123456789ab" });
  means(t, town, "web", {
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
  means(t, town, "backup", {
    primary: "db",
    my_db: "db",
    database: "(outside)",
    "0123456789ab": "(outside)",
  });
});

t.test("x-external names resolve only within their namespace [F11]", async (t) => {
  const network = { externals: { db: "DB.example.com.", old: "10.0.0.5", job: "10.0.0.6" } };
  const town = new Town().add("web", ["n1"], { network }).add("job").add("blog/web");
  means(t, town, "web", { db: "(alias db.example.com)", "old.shop": "10.0.0.5", job: "job" });
  means(t, town, "job", { old: "10.0.0.5" });
  means(t, town, "blog/web", { old: "(outside)", "old.shop": "(outside)" });
  means(t, town, undefined, { "old.shop": "10.0.0.5", old: "(outside)" });
});

t.test("reverse lookups succeed only for visible services", async (t) => {
  const town = new Town().add("Web").add("blog/web");
  means(t, town, "Web", {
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
    const town = new Town()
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
    t.strictSame(ask(town, "web", "example.com"), { kind: "outside", servers: ["10.0.0.53"] });
    t.strictSame(ask(town, "blog/free", "example.com"), { kind: "outside", servers: undefined });
    for (const from of ["db", "blog/guest"])
      means(t, town, from, { "example.com": "(none)", web: "web" });
    means(t, town, "web", { alone: "(none shop/alone)" });
  },
);

t.test(
  "a host network task can identify itself by search domain, but a container cannot",
  async (t) => {
    const town = new Town().add("web").add("db").add("blog/db");
    const [web, stranger] = [taskSearchDomain("web1"), taskSearchDomain("nobody")];
    means(t, town, undefined, {
      [`db.${web}`]: "db",
      [`example.com.${web}`]: "(none)",
      [`db.${stranger}`]: "(failure)",
    });
    means(t, town, "blog/db", { [`db.${web}`]: "blog/db" });
  },
);

t.test(
  "a removed service does not resolve, but its remaining tasks can resolve others",
  async (t) => {
    const town = new Town().add("web", ["n1"], on("back")).add("db", ["n1"], on("back"));
    town.do({ kind: "remove_services", services: [serviceKey("shop", "web")] });
    means(t, town, "web", { db: "db" });
    means(t, town, "db", { web: "(outside)", "0.1.18.198.in-addr.arpa": "(none)" });
  },
);

t.test("a name can be qualified with a shared network", async (t) => {
  const town = new Town().add("web", ["n1"], on("a", "b")).add("db", ["n1"], on("b", "c"));
  means(t, town, "web", { "db.shop_b": "db", "db.shop_a": "(outside)", "db.shop_c": "(outside)" });
});

t.test(
  "a service's short names resolve to the container address for its only replica",
  async (t) => {
    const town = new Town()
      .add("kafka", ["n1"], { network: { aliases: ["broker"] } })
      .add("web", ["n1", "n2"]);
    const seenBy = (id: string) => (name: string) => {
      const directory = town.directory();
      const found = resolveNameForTask(directory, known(directory.tasks.get(taskId(id))), name);
      return found.kind === "addresses" && town.nameOf(found.addresses.join());
    };
    t.strictSame(["Kafka", "broker", "kafka.shop", "kafka.1", "web"].map(seenBy("kafka1")), [
      "172.17.0.2",
      "172.17.0.2",
      "kafka",
      "kafka.1",
      "web",
    ]);
    t.strictSame(["web", "kafka"].map(seenBy("web1")), ["web", "kafka"]);
  },
);

t.test("Swarm template names and numbered container names resolve", async (t) => {
  const more = {
    template: template({ hostname: "Disk{{.Task.Slot}}" }),
    network: { aliases: ["box"] },
  };
  const town = new Town().add("web", ["n1", "n2"], more).add("blog/web", ["n1"], more).add("api");
  means(t, town, "api", {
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
  const town = new Town()
    .add("web", ["n1"], { network: { attachments } })
    .add("db", ["n1"], { network: { attachments } })
    .add("blog/other", ["n1"], { network: { attachments, aliases: Object.keys(names) } });
  means(t, town, "web", names);
});
