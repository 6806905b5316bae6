import t from "tap";
import { describeRedeploys, planRedeploys } from "../../src/features/services/redeploys.ts";
import { assert, serviceKey } from "../../src/lib/index.ts";
import { decodeState, encodeState } from "../../src/model/state/fsm/snapshot.ts";
import { releasesOf } from "../../src/model/state/releases/release.ts";
import type { RerunScope } from "../../src/model/state/reruns.ts";
import { FakeCluster } from "./fake-cluster.ts";
import { awaits, compileProject } from "./fake-project.ts";

type Services = Record<string, string>;

/** The image `once` completes unless `fails` is set. All others serve. */
class Project extends FakeCluster {
  readonly #settings: { fails: boolean };

  constructor(services: Services) {
    const settings = { fails: false };
    super(["n1", "n2"], {
      behaviourOf: (image) => {
        if (image !== "once") return "serves";
        return settings.fails ? "fails" : "completes";
      },
    });
    this.#settings = settings;
    this.up(services);
  }

  set fails(value: boolean) {
    this.#settings.fails = value;
  }

  /** Returns the services that get tasks, in order. */
  up(services: Services, rerun: RerunScope = "finished", only = Object.keys(services)): string[] {
    const specs = compileProject(services).filter(({ name }) =>
      only.some((each) => name.startsWith(each)),
    );
    return this.listStarts(() => {
      const redeploys = planRedeploys(this.state, specs, { rerun });
      this.submit({ kind: "put_services", specs, ...redeploys, nowMs: this.now });
    });
  }

  listStarts(act: () => void): string[] {
    const known = this.commands.length;
    act();
    this.state = decodeState(encodeState(this.state)).state;
    this.run(45_000, undefined, 500);
    const created = this.commands.slice(known).flatMap(({ create }) => create);
    return created.map(({ service }) => service.replace("shop/", ""));
  }

  resetVolume(): string[] {
    const nodes = [...this.state.nodes.keys()];
    return this.listStarts(() => this.submit({ kind: "reset_storage", name: "shop_data", nodes }));
  }

  service(name: string) {
    const service = this.state.services.get(serviceKey("shop", name));
    assert(service, `${name} is deployed`);
    return service;
  }

  get outcomes(): readonly string[] {
    return releasesOf(this.state, "shop").map(({ outcome }) => outcome);
  }
}

const restartsWith = (job: string) =>
  `depends_on: {${job}: {condition: service_completed_successfully, restart: true}}`;
const db = "db restart: always, volumes: ['data:/data']";
const newDb = "db restart: always, volumes: ['/srv/new:/data']";
const shop = {
  db,
  migrate: "once depends_on: [db]",
  fixtures: `once ${awaits("migrate")}`,
  seed: `once ${awaits("fixtures")}`,
  web: `web ${restartsWith("migrate")}`,
  report: "once deploy: {mode: replicated-job}",
};
const hooked = { db, web: "web depends_on: [db], pre_start: [{image: once}]" };

t.test("an unchanged up runs finished work in order, and changes nothing else", async (t) => {
  const project = new Project(shop);
  for (let night = 0; night < 2; night += 1)
    t.strictSame(project.up(shop), ["migrate", "fixtures", "seed"]);
  t.strictSame(project.outcomes, ["succeeded"]);
  t.ok(project.state.services.values().every(({ revision }) => revision === 1));
  t.strictSame(project.up(shop, "finished", ["seed"]), ["seed"], "only what it covers");
  t.strictSame(project.up(shop, "outdated"), [], "a commit runs none");
});

t.test("the same file repeats no migration while its release is under way", async (t) => {
  const project = new Project(shop);
  const specs = compileProject({ ...shop, web: shop.web.replace("web", "web:2") });
  const plan = () => planRedeploys(project.state, specs, { rerun: "finished" });
  project.submit({ kind: "put_services", specs, ...plan(), nowMs: project.now });
  const repeated = new Set<string>();
  project.run(45_000, () => {
    if (project.outcomes.at(-1) === "active") for (const key of plan().rerun) repeated.add(key);
  });
  t.notOk(repeated.has("shop/migrate"));
  t.ok(plan().rerun.includes(serviceKey("shop", "migrate")), "but afterwards");
});

t.test("a changed up runs them too, and replaces only what has changed", async (t) => {
  const project = new Project({ ...shop, docs: "docs:1" });
  const starts = project.up({ ...shop, docs: "docs:2" });
  t.strictSame(starts, ["docs", "migrate", "fixtures", "seed"]);
  t.strictSame(project.outcomes, ["succeeded", "succeeded"]);
});

t.test("a migration that fails on its second run takes the release back", async (t) => {
  const project = new Project(shop);
  project.fails = true;
  project.up({ ...shop, web: shop.web.replace("web", "web:2") });
  t.equal(project.outcomes.at(-1), "rolled_back");
  t.equal(project.service("web").spec.template.image, "web");
});

t.test("a seed that fails on its second run does not, and the next up tries it", async (t) => {
  const seed = 'once restart: "no"';
  const project = new Project({ seed, web: "web:1" });
  project.fails = true;
  t.strictSame(project.up({ seed, web: "web:2" }), ["seed", "web"]);
  project.fails = false;
  t.strictSame(project.up({ seed, web: "web:2" }), ["seed"]);
  t.strictSame(project.outcomes, ["succeeded", "succeeded"]);
});

t.test("pre_start steps run again only with their service", async (t) => {
  t.strictSame(new Project(hooked).up(hooked), []);
  const backup = { backup: "once pre_start: [{image: once}]" };
  t.strictSame(new Project(backup).up(backup), ["backup-pre-start-1", "backup"]);
});

const migrated = { db, migrate: shop.migrate, web: shop.web };
const projects: Record<string, readonly [Services, string]> = {
  "a migration": [migrated, "migrate"],
  "a migration without depends_on": [{ ...migrated, migrate: "once" }, "migrate"],
  "a pre_start step": [hooked, "web-pre-start-1"],
};
for (const [name, [services, job]] of Object.entries(projects)) {
  const moved = { ...services, db: newDb };
  t.test(`${name} runs once on a new volume that a commit brings`, async (t) => {
    const project = new Project(services);
    t.strictSame(project.up(moved, "outdated", ["db"]).toSorted(), ["db", job]);
    t.strictSame(project.up({ ...moved, docs: "docs" }, "outdated", ["docs"]), ["docs"]);
  });

  t.test(`${name} waits for the up that covers it`, async (t) => {
    const project = new Project(services);
    t.strictSame(project.up(moved, "finished", ["db"]), ["db"]);
    t.strictSame(project.up(moved), [job]);
  });

  t.test(`${name} runs with the first commit after its database was emptied`, async (t) => {
    const project = new Project(services);
    t.strictSame(project.resetVolume(), ["db"]);
    t.strictSame(project.up({ ...services, docs: "docs" }, "outdated", ["docs"]), ["docs", job]);
  });
}

t.test("a migration waits for its new database, and stays due until it succeeds", async (t) => {
  const project = new Project(migrated);
  t.strictSame(project.up({ ...migrated, db: newDb }, "outdated", ["db"]), ["db", "migrate"]);
  const emptied = new Project(migrated);
  emptied.resetVolume();
  emptied.fails = true;
  t.strictSame(emptied.up(migrated, "outdated", ["db"]), ["migrate"]);
  emptied.fails = false;
  t.strictSame(emptied.up(migrated, "outdated", ["db"]), ["migrate"]);
});

t.test("the storage of an unrelated service starts no migration", async (t) => {
  const wiki = "wiki volumes: ['/srv/wiki:/data']";
  t.strictSame(new Project(migrated).up({ ...migrated, wiki }, "outdated", ["wiki"]), ["wiki"]);
});

t.test("a migration that a deploy removes does not run again", async (t) => {
  const project = new Project(migrated);
  const migrate = serviceKey("shop", "migrate");
  const specs = compileProject({ db, web: "web" });
  const { length } = project.service("migrate").runs ?? [];
  project.submit({ kind: "put_services", specs, rerun: [migrate], remove: [migrate], nowMs: 1 });
  t.notOk(project.state.services.get(migrate)?.runs?.[length]);
});

t.test("a database that a restore brings back with its data needs no migration", async (t) => {
  const project = new Project(migrated);
  project.submit({ kind: "remove_services", services: [serviceKey("shop", "db")] });
  const specs = compileProject(migrated).filter(({ name }) => name === "db");
  project.listStarts(() =>
    project.submit({ kind: "put_services", specs, onlyNew: true, nowMs: 1 }),
  );
  t.strictSame(project.up(migrated, "outdated"), []);
});

t.test("a plan names what runs again, which alone is no update", async (t) => {
  const { state } = new Project(shop);
  const specs = compileProject(shop);
  const describe = (changed: string) => {
    const diffs = specs.map(({ namespace, name }) => {
      const action = name === changed ? ("update" as const) : ("none" as const);
      return { namespace, name, action, details: [] };
    });
    const redeploys = planRedeploys(state, specs, { rerun: "finished" });
    return describeRedeploys(state, diffs, specs, redeploys)
      .filter(({ details }) => details.includes("runs again"))
      .map(({ name, action }) => `${name} ${action}`);
  };
  t.strictSame(describe(""), ["fixtures none", "migrate none", "seed none"]);
  t.strictSame(describe("web"), ["fixtures update", "migrate update", "seed none"]);
});
