import { cpSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { plan } from "../../../src/cli/commands/deploy/plan.ts";
import { up } from "../../../src/cli/commands/deploy/up.ts";
import { once } from "../../../src/cli/commands/tasks/once.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { mountsOf, type ServiceSpec } from "../../../src/model/spec/index.ts";
import { nothingToTakeOver, quietSession, serviceView, statusWith } from "../views.ts";

const database = "services: {db: {image: 'db:1', volumes: ['data:/data']}}\nvolumes: {data: {}}";
const refusal = {
  code: "usage",
  message: /deployed as shop, which has data in shop_data.*-n shop/s,
};

/** A cluster in which each deploy creates its volumes, and a folder `shop` with this file. */
function openProject(t: Test, text = database) {
  const root = t.testdir({ shop: { "compose.yaml": text } });
  const cluster = {
    specs: [] as ServiceSpec[],
    volumes: [] as object[],
    unanswered: [] as object[],
  };
  type Request = { body: { services: ServiceSpec[] }; query: { namespace?: string } };
  const routes: Readonly<Record<string, (request: Request) => unknown>> = {
    status: () => statusWith({ hasQuorum: true }),
    planTakeover: () => nothingToTakeOver,
    listVolumes: () => cluster,
    listServices: ({ query }) =>
      cluster.specs
        .filter(({ namespace }) => namespace === (query.namespace ?? namespace))
        .map((spec) => {
          const { namespace, name, template } = spec;
          return serviceView({ namespace, name, image: template.image, spec });
        }),
    applyServices: ({ body }) => {
      cluster.specs.push(...body.services);
      for (const { namespace, template } of body.services)
        for (const { source: name } of mountsOf(template))
          cluster.volumes.push({ name, labels: { "skein.namespace": namespace } });
      return { changes: [], others: [], notices: [] };
    },
  };
  const call = async (route: string, request: Request) => routes[route]?.(request) ?? [];
  const open = (folder: string, { environment, ...overrides }: Partial<Session> = {}) =>
    quietSession({ call } as unknown as Session["client"], {
      workingDirectory: join(root, folder),
      environment: { HOME: join(root, "home"), ...environment },
      ...overrides,
    });
  return {
    root,
    cluster,
    open,
    write: (path: string, content: string) => writeFileSync(join(root, path), content),
    rename: (from: string, to: string) => renameSync(join(root, from), join(root, to)),
    /** Returns the namespace that was deployed. */
    deploy: async (folder = "shop", overrides: Partial<Session> = {}, flags = {}) => {
      await up(open(folder, overrides), { wait: false, registryAuth: false, ...flags });
      return cluster.specs.at(-1)?.namespace;
    },
  };
}

t.test(
  "after a folder is renamed, every command that deploys refuses until -n chooses",
  async (t) => {
    const { deploy, rename, open, cluster } = openProject(t);
    await deploy();
    rename("shop", "store");
    await t.rejects(deploy("store"), refusal);
    await t.rejects(deploy("store", { environment: { CI: "true" } }), refusal);
    await t.rejects(deploy("store", {}, { dryRun: true }), refusal);
    await t.rejects(plan(open("store"), {}), refusal);
    await t.rejects(once(open("store"), "db", [], { detach: true }), refusal);
    cluster.specs = [];
    await t.rejects(deploy("store"), refusal, "also after down");
    t.equal(await deploy("store", { namespace: "shop" }), "shop");
    await t.rejects(deploy("store"), refusal, "choosing the old name does not choose the new one");
    t.equal(await deploy("store", { namespace: "store" }), "store");
    cluster.specs = [];
    t.equal(await deploy("store"), "store");
  },
);

t.test(
  "a file that loses its name is refused, and another file of the folder is not",
  async (t) => {
    const { deploy, rename, write } = openProject(t, `name: shop\n${database}`);
    rename("shop", "store");
    await deploy("store");
    write("store/compose.yaml", database);
    await t.rejects(deploy("store"), refusal);
    write("store/other.yaml", database);
    t.equal(await deploy("store", {}, { file: ["other.yaml"] }), "store");
  },
);

t.test("a name from a flag, a variable or the file is a choice", async (t) => {
  const { deploy, write, rename } = openProject(t);
  await deploy();
  rename("shop", "store");
  t.equal(await deploy("store", { namespace: "a" }), "a");
  t.equal(await deploy("store", { environment: { COMPOSE_PROJECT_NAME: "b" } }), "b");
  for (const name of ["c", "store"]) {
    write("store/compose.yaml", `name: ${name}\n${database}`);
    t.equal(await deploy("store"), name);
  }
  write("store/.env", "COMPOSE_PROJECT_NAME=d");
  t.equal(await deploy("store"), "d");
});

t.test("a copy or a fresh checkout is a project of its own", async (t) => {
  const { deploy, root } = openProject(t);
  await deploy();
  cpSync(join(root, "shop"), join(root, "store"), { recursive: true });
  rmSync(join(root, "shop"), { recursive: true });
  t.equal(await deploy("store"), "store");
});

t.test("a rename that leaves no data behind is deployed", async (t) => {
  const texts = [
    "services: {db: {image: 'db:1'}}",
    database.replace("data: {}", "data: {name: shop_data}"),
  ];
  for (const text of texts) {
    await t.test(text, async (t) => {
      const { deploy, rename, cluster } = openProject(t, text);
      await deploy();
      cluster.specs = [];
      rename("shop", "store");
      t.equal(await deploy("store"), "store");
    });
  }
});

t.test("anonymous volumes, synced folders and volumes on a node that is down count", async (t) => {
  const { deploy, write, rename, cluster } = openProject(t);
  await deploy();
  rename("shop", "store");
  write("store/compose.yaml", database.replace("']", "', './files:/files']"));
  cluster.volumes = [{ name: "4f1c", labels: { "skein.service": "shop/db" } }];
  await t.rejects(deploy("store"), { message: /has data in 4f1c/ });
  cluster.volumes = [{ name: "shop_files", isSynced: true, labels: { "skein.namespace": "shop" } }];
  await t.rejects(deploy("store"), { message: /has data in shop_files/ });
  cluster.volumes = [];
  cluster.unanswered = [{ node: "n2" }];
  await t.rejects(deploy("store"), refusal);
});
