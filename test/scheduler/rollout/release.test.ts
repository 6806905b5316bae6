// Releases from their Compose file to their tasks: the real compiler, state machine and scheduler.

import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { applyEntry } from "../../../src/model/state/fsm/apply-entry.ts";
import { decodeState, encodeState } from "../../../src/model/state/fsm/snapshot.ts";
import { templateOf } from "../../../src/model/state/index.ts";
import { releasesOf } from "../../../src/model/state/releases/release.ts";
import { parseValid } from "../../compose/parse.ts";
import { FakeCluster } from "../fake-cluster.ts";

const keyOf = (name: string) => serviceKey("shop", name);
const awaits = (job: string) => `depends_on: {${job}: {condition: service_completed_successfully}}`;
const workMs = 10_000;

/** A task's variable `DOES` says how it behaves. By default a job completes, and a service serves. */
class Shop extends FakeCluster {
  constructor(services?: string) {
    const self: { shop?: Shop } = {};
    super(["n1", "n2", "n3"], {
      workMs,
      imageOf: (image) =>
        image.endsWith(":missing")
          ? { isThere: false, failures: 3 }
          : { isThere: true, failures: 0 },
      behaviourOf: (_image, task) => {
        const does = self.shop && templateOf(self.shop.state, task)?.environment["DOES"];
        return (does as "fails") || (task.run === undefined ? "serves" : "completes");
      },
    });
    self.shop = this;
    if (services !== undefined) this.deploy(services);
  }

  toCommand(services: string, more = {}) {
    const { services: specs } = parseValid(`name: shop\nservices:\n${services}`);
    return { kind: "put_services", specs, nowMs: this.now, ...more } as const;
  }

  begin(services: string, more = {}): void {
    this.submit(this.toCommand(services, more));
  }

  deploy(services: string, more = {}): void {
    this.begin(services, more);
    this.run(70_000);
  }

  get releases() {
    return releasesOf(this.state, "shop");
  }

  get outcomes(): string {
    return this.releases.map(({ outcome }) => outcome).join(" ");
  }

  get exceptions(): string {
    const members = this.releases.at(-1)?.members.filter(({ exception }) => exception) ?? [];
    return members.map(({ name, exception }) => `${name}: ${exception}`).join(", ");
  }

  /** The images of the tasks that should run. */
  images(...names: readonly string[]): string {
    const tasks = names.flatMap((name) => this.running(keyOf(name)));
    return tasks.map((task) => templateOf(this.state, task)?.image).join(" ");
  }

  runs(name: string): string {
    return (this.state.services.get(keyOf(name))?.runs ?? []).map(({ state }) => state).join(" ");
  }

  countCreated(name: string): number {
    return this.commands
      .flatMap(({ create }) => create)
      .filter((task) => task.service === keyOf(name)).length;
  }

  waitOf(name: string): string | undefined {
    return this.lastPlan.explanations.get(keyOf(name))?.[0]?.message;
  }
}

type Keys = Partial<Record<"web" | "worker" | "migrate", string>>;
const does = (what: string) => `environment: {DOES: ${what}},`;

function app(version: number, { web = "", worker = "", migrate }: Keys = {}): string {
  const job = migrate === undefined ? "" : `  migrate: {${migrate} image: "app:${version}"}\n`;
  return `${job}  web: {${web} image: "app:${version}", ${job && awaits("migrate")}}
  worker: {${worker} image: "app:${version}"}\n`;
}

t.test("a release records its members, its author and its outcome", async (t) => {
  const shop = new Shop(app(1));
  const command = shop.toCommand(app(2), { release: { commit: "abc1234" } });
  const asker = { node: "n1", tokenId: "t1", tokenName: "ci" };
  shop.state = applyEntry(shop.state, { index: shop.state.index + 1 }, { command, asker }).state;
  shop.run(1_000);
  shop.state = decodeState(encodeState(shop.state)).state;
  shop.changeLeader();
  shop.run(30_000);
  t.equal(shop.outcomes, "succeeded succeeded");
  const release = shop.releases.at(-1);
  t.has(release, { number: 2, cause: "deploy", commit: "abc1234", by: asker });
  t.strictSame(
    release?.members.map(({ name, previous, revision }) => [name, previous, revision]),
    [
      ["web", 1, 2],
      ["worker", 1, 2],
    ],
  );
  shop.deploy(app(2));
  t.equal(shop.releases.length, 2, "an unchanged file makes none");
  for (let version = 3; version < 30; version += 1) shop.begin(app(version));
  t.equal(shop.releases.length, 20);
  shop.submit({ kind: "remove_services", services: ["web", "worker"].map(keyOf) });
  t.equal(shop.state.releases, undefined);
});

t.test("the first release after an upgrade from 0.5 names what ran", async (t) => {
  const shop = new Shop();
  shop.state = { ...shop.state, rules: 9 };
  shop.deploy(app(1));
  t.equal(shop.state.releases, undefined);
  shop.upgrade();
  shop.deploy(app(1));
  t.equal(shop.countCreated("web"), 1);
  shop.deploy(app(2, { web: does("fails") }));
  t.equal(shop.releases.map(({ cause }) => cause).join(), "earlier,deploy");
  t.equal(shop.images("web", "worker"), "app:1 app:1");
});

t.test("when a service fails", async (t) => {
  for (const behaviour of ["fails", "crashes", "dies", "is refused"]) {
    t.test(`because it ${behaviour}, the others go back`, async (t) => {
      const shop = new Shop(app(1));
      shop.deploy(app(2, { web: does(behaviour) }));
      t.equal(shop.images("web", "worker"), "app:1 app:1");
      t.has(shop.releases.at(-1), { outcome: "rolled_back", failedService: "web" });
      shop.deploy(app(3));
      shop.submit({ kind: "roll_back_service", service: keyOf("worker"), nowMs: shop.now });
      shop.run(30_000);
      t.equal(shop.images("worker"), "app:1", "a rollback of one skips the failed release");
    });
  }

  t.test("its dependent never begins, although the old version is healthy", async (t) => {
    const worker = "depends_on: {web: {condition: service_healthy}},";
    const mail =
      '  mail: {image: "mail:1", depends_on: {worker: {condition: service_started, restart: true}}}';
    const shop = new Shop(app(1, { worker }) + mail);
    shop.deploy(app(2, { worker, web: does("fails") }) + mail);
    t.equal(shop.countCreated("worker"), 1);
    t.equal(shop.countCreated("mail"), 1, "nor does a service restart for that dependent");
  });

  t.test("a new service stops, and starts with the next deploy", async (t) => {
    const added = '  cron: {image: "app:2", x-schedule: "@daily"}\n  mail: {image: "app:2"}\n';
    const shop = new Shop(app(1));
    shop.deploy(app(2, { web: does("fails") }) + added);
    t.equal(shop.images("mail"), "");
    t.ok(shop.state.services.get(keyOf("cron"))?.spec.schedule?.isSuspended);
    shop.deploy(app(3) + added);
    t.equal(shop.images("mail"), "app:2");
    t.notOk(shop.state.services.get(keyOf("cron"))?.spec.schedule?.isSuspended);
  });

  t.test("and it is new, the others go back once it has had time to start", async (t) => {
    const shop = new Shop(app(1));
    shop.begin(`${app(2)}  mail: {${does("crashes")} image: "mail:1"}`);
    shop.run(25_000);
    t.equal(shop.outcomes, "succeeded active");
    shop.run(40_000);
    t.equal(shop.images("web", "worker", "mail"), "app:1 app:1");
  });

  t.test("in a first deploy, the others run on, and its recovery counts", async (t) => {
    const shop = new Shop(app(1, { web: does("crashes") }));
    t.equal(shop.outcomes, "failed");
    t.equal(shop.images("web", "worker"), "app:1 app:1");
    const [task] = shop.running();
    if (task) shop.setStatus(task.id, { phase: "running", sinceMs: shop.now });
    shop.run(10_000);
    t.equal(shop.outcomes, "succeeded");
  });

  t.test("after it was done, nothing goes back", async (t) => {
    const shop = new Shop(app(1));
    shop.deploy(app(2, { worker: "deploy: {resources: {reservations: {cpus: '99'}}}," }));
    for (const { id } of shop.running()) shop.fail(id);
    shop.run(60_000);
    t.equal(shop.outcomes, "succeeded active");
    t.equal(shop.images("web"), "app:2");
  });

  t.test("and a restart was a part of the release, the old container stays", async (t) => {
    const worker = "depends_on: {web: {condition: service_healthy}},";
    const services = (web: string) =>
      `  web: {${web} image: "app:1"}\n  worker: {${worker} image: "x:1"}`;
    const shop = new Shop(services(""));
    shop.deploy(services(does("fails")), { restart: [keyOf("worker")] });
    t.equal(shop.countCreated("worker"), 1);
    shop.deploy(services(""), { restart: [keyOf("worker")] });
    t.equal(shop.countCreated("worker"), 2);
    t.equal(shop.outcomes, "succeeded rolled_back succeeded");
  });
});

t.test("`failure_action` keeps its meaning", async (t) => {
  const action = (name: string) => `deploy: {update_config: {failure_action: ${name}}},`;

  t.test("`pause` keeps the failed service as it is, also when it is deployed again", async (t) => {
    const shop = new Shop(app(1));
    const broken = app(2, { web: does("crashes") + action("pause") });
    for (let attempt = 0; attempt < 2; attempt += 1) {
      shop.deploy(broken);
      t.equal(shop.state.services.get(keyOf("web"))?.rollout, "paused");
      t.equal(shop.images("worker"), "app:1");
      t.equal(shop.exceptions, "web: failure_action");
    }
    t.equal(shop.outcomes, "succeeded rolled_back rolled_back");
  });

  t.test("`pause` keeps an updated service when another fails", async (t) => {
    const shop = new Shop(app(1));
    shop.deploy(app(2, { web: does("dies"), worker: action("pause") }));
    t.equal(shop.images("web", "worker"), "app:1 app:2");
    t.equal(shop.exceptions, "worker: failure_action");
  });

  t.test("`continue` takes nothing back", async (t) => {
    const shop = new Shop(app(1));
    shop.deploy(app(2, { web: does("crashes") + action("continue") }));
    t.equal(shop.images("worker"), "app:2");
    t.equal(shop.outcomes, "succeeded failed");
  });

  t.test("`continue` fails its release if the image cannot be pulled", async (t) => {
    const web = (tag: string) =>
      `  web: {image: "web:${tag}", deploy: {update_config: {order: stop-first, failure_action: continue}}}`;
    const shop = new Shop(web("1"));
    shop.deploy(web("missing"));
    t.equal(shop.outcomes, "succeeded failed");
    t.equal(shop.images("web"), "web:1");
  });

  t.test("`continue` takes the others back if one of them cannot begin without it", async (t) => {
    const front = (version: number) =>
      `  front: {image: "front:${version}", depends_on: {web: {condition: service_healthy}}}`;
    const shop = new Shop(app(1) + front(1));
    shop.deploy(app(2, { web: does("fails") + action("continue") }) + front(2));
    t.equal(shop.outcomes, "succeeded rolled_back");
    t.equal(shop.images("front", "worker"), "front:1 app:1");
    t.equal(shop.exceptions, "web: failure_action");
  });
});

t.test("a database", async (t) => {
  const db = (version: number, keys = "") =>
    `  db: {${keys} image: "postgres:${version}", volumes: ["data:/data"]}\nvolumes: {data: {}}`;

  t.test("stays on a new image that has run, whichever service fails", async (t) => {
    for (const services of [
      app(2, { web: does("dies") }) + db(17),
      app(2) + db(17, does("fails")),
    ]) {
      const shop = new Shop(app(1) + db(16));
      shop.deploy(services);
      t.equal(shop.images("web", "worker"), "app:1 app:1");
      t.equal(shop.state.services.get(keyOf("db"))?.spec.template.image, "postgres:17");
      t.notMatch(shop.images("db"), "postgres:16");
      t.equal(shop.exceptions, "db: database");
    }
  });

  t.test("goes back if the image is the same, could not start, or had no turn", async (t) => {
    const waiting = "depends_on: {web: {condition: service_healthy}},";
    for (const services of [
      app(1) + db(16, does("fails")),
      app(1) + db(17, does("is refused")),
      app(2, { web: does("fails") }) + db(17, waiting),
    ]) {
      const shop = new Shop(app(1) + db(16));
      shop.deploy(services);
      t.equal(shop.images("db"), "postgres:16");
      t.equal(shop.exceptions, "");
    }
  });

  t.test("never goes back past an image that has run and failed", async (t) => {
    const shop = new Shop(app(1) + db(16));
    shop.deploy(app(1) + db(17, does("fails")));
    shop.deploy(app(1) + db(18, does("is refused")));
    t.equal(shop.state.services.get(keyOf("db"))?.spec.template.image, "postgres:17");
    t.equal(shop.exceptions, "db: database");
  });

  t.test("that has failed does not keep its dependents from going back", async (t) => {
    const web = "depends_on: {db: {condition: service_healthy}},";
    const shop = new Shop(app(1, { web }) + db(16));
    const worker = "deploy: {update_config: {monitor: 30s}},";
    shop.begin(app(2, { web, worker }) + db(16));
    shop.run(15_000);
    shop.deploy(app(2, { web, worker }) + db(17, does("fails")));
    t.equal(shop.exceptions, "db: database");
    t.equal(shop.images("web", "worker"), "app:1 app:1");
  });

  t.test("goes back past the settings of a superseded release, but not its image", async (t) => {
    for (const [superseded, image, exceptions] of [
      [db(16, does("hangs")), "postgres:16", ""],
      [db(17), "postgres:17", "db: database"],
    ] as const) {
      const shop = new Shop(app(1) + db(16));
      shop.begin(app(2) + superseded);
      shop.run(4_000);
      shop.deploy(app(2) + db(18, does("is refused")));
      t.equal(shop.outcomes, "succeeded superseded rolled_back");
      t.equal(shop.images("web", "db"), `app:1 ${image}`);
      t.strictSame(shop.state.services.get(keyOf("db"))?.spec.template.environment, {});
      t.equal(shop.exceptions, exceptions);
    }
  });
});

t.test(
  "a service that a superseded release added is stopped when its successor fails",
  async (t) => {
    const shop = new Shop(app(1));
    shop.begin(`${app(1)}  queue: {${does("hangs")} image: "queue:1"}`);
    shop.run(1_000);
    shop.deploy(`${app(2, { web: does("fails") })}  queue: {image: "queue:2"}`);
    t.equal(shop.outcomes, "succeeded superseded rolled_back");
    t.equal(shop.images("web", "queue"), "app:1");
  },
);

t.test("a new service does not go back by itself to a revision that never worked", async (t) => {
  const shop = new Shop(app(1));
  shop.begin(`${app(1)}  queue: {${does("hangs")} image: "queue:1"}`);
  shop.run(1_000);
  shop.deploy(`${app(1)}  queue: {${does("fails")} image: "queue:2"}`);
  t.equal(shop.outcomes, "succeeded superseded rolled_back");
  t.equal(shop.exceptions, "");
  t.equal(shop.images("queue"), "");
});

t.test("a release whose only unfinished member is new goes back with its successor", async (t) => {
  const shop = new Shop(app(1));
  const added = `  queue: {${does("fails")} image: "queue:1"}\n`;
  shop.begin(app(2) + added);
  shop.run(20_000);
  shop.deploy(app(2) + added, { restart: [keyOf("worker")] });
  t.equal(shop.outcomes, "succeeded superseded rolled_back");
  t.equal(shop.images("web", "worker", "queue"), "app:1 app:1");
});

t.test("a migration", async (t) => {
  const hook = (keys = "") => `pre_start: [{${keys} command: migrate}],`;

  t.test("precedes a worker that has its image, but not other services", async (t) => {
    for (const keys of [{ migrate: "" }, { web: hook() }]) {
      const shop = new Shop(`${app(1, keys)}  cache: {image: "cache:1"}`);
      shop.begin(`${app(2, keys)}  cache: {image: "cache:2"}`);
      shop.run(workMs);
      t.equal(shop.images("cache", "worker"), "cache:2 app:1");
      t.match(shop.waitOf("worker"), /waits for (migrate|web-pre-start-1) to complete/);
      shop.run(30_000);
      t.equal(shop.images("web", "worker"), "app:2 app:2");
    }
  });

  t.test("precedes a new worker that has a volume, or is in a variable", async (t) => {
    for (const keys of [
      { migrate: "" },
      { web: `${hook()} environment: {URL: "http://worker"},` },
    ]) {
      const shop = new Shop();
      shop.begin(`${app(1, { ...keys, worker: 'volumes: ["up:/up"],' })}volumes: {up: {}}`);
      shop.run(workMs);
      t.equal(shop.images("worker"), "");
    }
  });

  t.test("does not precede what it needs, and two never wait for each other", async (t) => {
    const shop = new Shop(`  a: {${hook()} image: "app:1", depends_on: [c]}
  b: {${hook()} image: "app:1", depends_on: [d]}
  c: {image: "app:1"}
  d: {image: "app:1"}`);
    t.equal(shop.outcomes, "succeeded");
  });

  t.test("does not precede a server that it may poll", async (t) => {
    const shop = new Shop();
    shop.begin(`  setup: {image: "queue:1", command: "create --host broker"}
  broker: {image: "queue:1"}
  files: {image: "queue:1", volumes: ["data:/data"]}
  web: {image: "app:1", ${awaits("setup")}}
volumes: {data: {}}`);
    shop.run(1_000);
    t.equal(shop.images("broker", "files"), "queue:1 queue:1");
  });

  t.test("that fails lets nothing begin, and runs again only with a deploy", async (t) => {
    const shop = new Shop(app(1, { migrate: "" }));
    const broken = app(2, { migrate: does("fails") });
    shop.deploy(broken);
    t.has(shop.releases.at(-1), { outcome: "rolled_back", failedService: "migrate" });
    t.strictSame([shop.countCreated("web"), shop.countCreated("worker")], [1, 1]);
    for (const action of ["stop", "start", "restart"] as const) {
      shop.submit({ kind: "steer_service", service: keyOf("web"), action, nowMs: shop.now });
      shop.run(20_000);
    }
    t.equal(shop.images("web"), "app:1", "the old version still starts");
    shop.deploy(app(1, { migrate: "" }));
    t.equal(shop.runs("migrate"), "succeeded failed", "the old file runs nothing");
    shop.deploy(broken);
    t.equal(shop.runs("migrate"), "succeeded failed failed");
    shop.deploy(app(3, { migrate: "" }));
    t.equal(shop.images("web", "worker"), "app:3 app:3");
  });

  t.test("that is new and fails runs again with the same file", async (t) => {
    const shop = new Shop(app(1));
    for (let attempt = 0; attempt < 2; attempt += 1)
      shop.deploy(app(2, { web: hook(does("fails")) }));
    t.equal(shop.runs("web-pre-start-1"), "failed failed");
    shop.submit({
      kind: "steer_service",
      service: keyOf("web"),
      action: "restart",
      nowMs: shop.now,
    });
    shop.run(20_000);
    t.equal(shop.countCreated("web"), 2, "and does not block the old version");
  });

  t.test("that failed in a first deploy runs again in the entry of the next", async (t) => {
    const shop = new Shop(app(1, { migrate: does("fails") }));
    t.equal(shop.images("worker"), "");
    shop.deploy(app(1, { migrate: does("fails") }));
    t.equal(shop.runs("migrate"), "failed failed");
    t.equal(shop.images("worker"), "", "and the worker keeps waiting");
    shop.deploy(app(1, { migrate: "" }));
    t.equal(shop.outcomes, "failed failed succeeded");
    t.equal(shop.releases.at(-1)?.members.length, 3, "the release that succeeds has started them");
  });

  t.test("ends its run when its release goes back, and keeps its database", async (t) => {
    const others = (
      version: number,
      keys = "",
    ) => `  db: {image: "db:1", environment: {A: "${version}"}}
  mail: {${keys} image: "mail:${version}"}`;
    const migrate = "depends_on: {db: {condition: service_healthy}},";
    const shop = new Shop(app(1, { migrate }) + others(1));
    shop.begin(app(2, { migrate }) + others(2, does("hangs")));
    shop.run(9_000);
    for (const { id, revision } of shop.running(keyOf("mail"))) if (revision === 2) shop.fail(id);
    shop.run(1_000);
    t.equal(shop.outcomes, "succeeded rolled_back");
    t.equal(shop.runs("migrate"), "succeeded active");
    t.equal(shop.countCreated("db"), 2);
    shop.run(60_000);
    t.equal(shop.runs("migrate"), "succeeded succeeded");
    t.equal(shop.countCreated("db"), 3);
    t.equal(shop.images("web", "worker"), "app:1 app:1");
  });
});

t.test("a deploy during a migration", async (t) => {
  const db = (version: number) => `  db: {image: "db:${version}"}\n`;
  const start = () => {
    const shop = new Shop(app(1, { migrate: "" }) + db(1));
    shop.begin(app(2, { migrate: "" }) + db(1));
    shop.run(4_000);
    return shop;
  };

  t.test("waits for it, and says so", async (t) => {
    const shop = start();
    shop.begin(app(3, { migrate: "" }) + db(2));
    shop.run(4_000);
    for (const name of ["migrate", "db", "worker"])
      t.match(shop.waitOf(name), "waits for the migration migrate of an earlier deploy to end");
    shop.run(60_000);
    t.equal(shop.runs("migrate"), "succeeded succeeded succeeded");
    t.equal(shop.images("web", "worker", "db"), "app:3 app:3 db:2");
    t.equal(shop.outcomes, "succeeded superseded succeeded");
  });

  t.test("goes back with the first deploy if the migration fails", async (t) => {
    const shop = start();
    shop.begin(app(3, { migrate: "" }) + db(2));
    for (const { id, result } of shop.running(keyOf("migrate"))) if (!result) shop.fail(id);
    shop.run(60_000);
    t.equal(shop.runs("migrate"), "succeeded failed");
    t.equal(shop.images("web", "worker", "db"), "app:1 app:1 db:1");
    t.equal(shop.countCreated("db"), 1);
  });

  t.test("is refused if it would remove the migration", async (t) => {
    const shop = start();
    for (const command of [
      shop.toCommand(app(3), { remove: [keyOf("migrate")] }),
      shop.toCommand(`${app(3)}  migrate: {image: "app:3"}`),
    ]) {
      const { outcome } = apply(shop.state, shop.state.index + 1, command);
      t.has(outcome, { kind: "rejected", reason: "migration_running" });
    }
  });

  t.test("of the first deploy leaves what that has completed, if it fails", async (t) => {
    const mail = (keys: string) => `  mail: {${keys} image: "mail:1"}`;
    const shop = new Shop();
    shop.begin(app(1, { migrate: "" }) + db(1) + mail(""));
    shop.run(9_000);
    shop.deploy(app(1, { migrate: "" }) + db(1) + mail(does("fails")));
    t.equal(shop.outcomes, "superseded rolled_back");
    t.equal(shop.images("db", "mail"), "db:1 mail:1");
  });

  t.test("replaces one that has not started", async (t) => {
    const shop = new Shop(app(1, { migrate: "" }));
    shop.deploy(app(2, { migrate: "deploy: {resources: {reservations: {cpus: '99'}}}," }));
    shop.deploy(app(3, { migrate: "" }));
    t.equal(shop.runs("migrate"), "succeeded replaced succeeded");
  });

  t.test("starts nothing if the migration is removed by hand", async (t) => {
    const shop = start();
    shop.submit({ kind: "remove_services", services: [keyOf("migrate")] });
    shop.run(60_000);
    t.equal(shop.images("web", "worker"), "app:1 app:1");
    shop.deploy(app(2, { migrate: "" }));
    t.equal(shop.images("web", "worker"), "app:2 app:2");
    t.equal(shop.releases.at(-1)?.outcome, "succeeded");
  });
});

t.test("a release that supersedes another", async (t) => {
  const stuck = "deploy: {resources: {reservations: {cpus: '99'}}},";
  const fix = (keys: string) => `  web: {${keys} image: "app:2"}\n  worker: {image: "app:2"}`;

  t.test("goes back together with it", async (t) => {
    const shop = new Shop(app(1));
    shop.deploy(app(2, { web: stuck }));
    t.equal(shop.images("web", "worker"), "app:1 app:2");
    shop.deploy(fix(does("fails")));
    t.equal(shop.images("web", "worker"), "app:1 app:1");
  });

  t.test("leaves what has long been running", async (t) => {
    const shop = new Shop(app(1));
    shop.deploy(app(2, { web: stuck }));
    shop.advance(3_600_000);
    shop.deploy(fix(does("fails")));
    t.equal(shop.images("web", "worker"), "app:1 app:2");
  });

  t.test("can succeed although a new service of the first never starts", async (t) => {
    const gpu = `  gpu: {${stuck} image: "gpu:1"}`;
    const shop = new Shop(app(1) + gpu);
    shop.deploy(app(2) + gpu);
    shop.deploy(app(3, { web: does("fails") }) + gpu);
    t.equal(shop.outcomes, "superseded succeeded rolled_back");
    t.equal(shop.images("web", "worker"), "app:2 app:2");
  });
});

t.test("a dependent keeps waiting if its dependency is rolled back alone", async (t) => {
  const worker = "depends_on: {web: {condition: service_healthy}},";
  const shop = new Shop(app(1, { worker }));
  shop.deploy(app(2, { worker, web: does("hangs") }));
  shop.submit({ kind: "roll_back_service", service: keyOf("web"), nowMs: shop.now });
  shop.run(30_000);
  t.equal(shop.images("web", "worker"), "app:1 app:1");
  t.match(shop.waitOf("worker"), "it was rolled back");
});

t.test("a blue-green update is done at its switch, and still fails as a whole", async (t) => {
  const web = "x-update: {strategy: blue-green},";
  const shop = new Shop(app(1, { web }));
  shop.deploy(app(2, { web }));
  t.equal(shop.outcomes, "succeeded succeeded");
  for (const { id, revision } of shop.running()) if (revision === 2) shop.fail(id);
  shop.run(30_000);
  t.equal(shop.images("web", "worker"), "app:1 app:1");
});
