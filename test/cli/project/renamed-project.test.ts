import { cpSync, renameSync, writeFileSync } from "node:fs";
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
    /** Returns the namespace that was deployed. */
    deploy: async (folder = "shop", overrides: Partial<Session> = {}, flags = {}) => {
      await up(open(folder, overrides), { wait: false, registryAuth: false, ...flags });
      return cluster.specs.at(-1)?.namespace;
    },
  };
}

t.test(
  "after a change of `name`, every command that deploys refuses until -n chooses",
  async (t) => {
    const { deploy, write, open } = openProject(t);
    await deploy();
    write("shop/compose.yaml", `name: store\n${database}`);
    await t.rejects(deploy(), refusal);
    await t.rejects(deploy("shop", {}, { dryRun: true }), refusal);
    await t.rejects(plan(open("shop"), {}), refusal);
    await t.rejects(once(open("shop"), "db", [], { detach: true }), refusal);
    t.equal(await deploy("shop", { namespace: "shop" }), "shop");
    await t.rejects(deploy(), refusal, "choosing the old name does not choose the new one");
    t.equal(await deploy("shop", { namespace: "store" }), "store");
    t.equal(await deploy(), "store");
  },
);

t.test("a new name in .env, and a forgotten -n, are refused too", async (t) => {
  const { deploy, write } = openProject(t, `name: app\n${database}`);
  await deploy("shop", { namespace: "shop" });
  await t.rejects(deploy(), refusal);
  write("shop/.env", "COMPOSE_PROJECT_NAME=store");
  await t.rejects(deploy(), refusal);
});

t.test("a folder that was moved is refused, and a copy is not", async (t) => {
  const { deploy, root, cluster } = openProject(t);
  await deploy();
  renameSync(join(root, "shop"), join(root, "store"));
  await t.rejects(deploy("store"), { message: /shop, which is gone, was deployed as shop/ });
  const specs = cluster.specs.splice(0);
  await t.rejects(deploy("store"), refusal, "also after down");
  cluster.specs.push(...specs);
  cpSync(join(root, "store"), join(root, "shop"), { recursive: true });
  t.equal(await deploy("store"), "store");
});

t.test("a project that was taken down and deleted does not hold up unrelated ones", async (t) => {
  const { deploy, root, write, cluster } = openProject(t);
  await deploy();
  cluster.specs = [];
  renameSync(join(root, "shop"), join(root, "wiki"));
  write("wiki/compose.yaml", database.replace("db:1", "other:1"));
  t.equal(await deploy("wiki"), "wiki", "although both have a service db with a volume data");
});

t.test("a cache's anonymous volume holds up a moved project, and no other", async (t) => {
  const file = (app: string) => `services: {${app}: {image: '${app}:1'}, cache: {image: redis}}`;
  const { deploy, root, write, cluster } = openProject(t, file("web"));
  await deploy();
  cluster.volumes = [{ name: "4f1c", labels: { "skein.service": "shop/cache" } }];
  renameSync(join(root, "shop"), join(root, "wiki"));
  await t.rejects(deploy("wiki"), { message: /has data in 4f1c/ });
  write("wiki/compose.yaml", file("wiki"));
  t.equal(await deploy("wiki"), "wiki");
});

t.test("a fresh checkout deploys its own project, and on a CI runner any other", async (t) => {
  const { deploy, root, write } = openProject(t, `name: shop\n${database}`);
  await deploy();
  renameSync(join(root, "shop"), join(root, "job-2"));
  t.equal(await deploy("job-2"), "shop");
  renameSync(join(root, "job-2"), join(root, "job-3"));
  write("job-3/compose.yaml", `name: wiki\n${database.replace("db:1", "other:1")}`);
  t.equal(await deploy("job-3"), "wiki", "another image is another project");
  renameSync(join(root, "job-3"), join(root, "job-4"));
  write("job-4/compose.yaml", `name: blog\n${database}`);
  t.equal(await deploy("job-4", { environment: { CI: "true" } }), "blog");
});

t.test("a flag or a variable deploys a second copy from the same folder", async (t) => {
  const { deploy, write } = openProject(t, `name: \${STAGE:-shop}\n${database}`);
  await deploy();
  write("shop/c.env", "COMPOSE_PROJECT_NAME=c");
  write("shop/d.env", "STAGE=d");
  t.equal(await deploy("shop", { namespace: "a" }), "a");
  t.equal(await deploy("shop", { environment: { COMPOSE_PROJECT_NAME: "b" } }), "b");
  t.equal(await deploy("shop", {}, { envFile: ["c.env"] }), "c");
  t.equal(await deploy("shop", {}, { envFile: ["d.env"] }), "d");
  t.equal(await deploy("shop", { environment: { STAGE: "e" } }), "e");
  t.equal(await deploy(), "shop");
});

t.test("a rename that leaves no data behind is deployed", async (t) => {
  const texts = [
    "services: {db: {image: 'db:1'}}",
    database.replace("data: {}", "data: {name: shop_data}"),
  ];
  for (const text of texts) {
    await t.test(text, async (t) => {
      const { deploy, write, cluster } = openProject(t, text);
      await deploy();
      cluster.specs = [];
      write("shop/compose.yaml", `name: store\n${text}`);
      t.equal(await deploy(), "store");
    });
  }
});

t.test("anonymous volumes, synced folders and volumes on a node that is down count", async (t) => {
  const { deploy, write, cluster } = openProject(t);
  await deploy();
  write("shop/compose.yaml", `name: store\n${database.replace("']", "', './files:/files']")}`);
  cluster.volumes = [{ name: "4f1c", labels: { "skein.service": "shop/db" } }];
  await t.rejects(deploy(), { message: /has data in 4f1c/ });
  cluster.volumes = [{ name: "shop_files", isSynced: true, labels: { "skein.namespace": "shop" } }];
  await t.rejects(deploy(), { message: /has data in shop_files/ });
  cluster.volumes = [];
  cluster.unanswered = [{ node: "n2" }];
  await t.rejects(deploy(), refusal);
});

t.test("after down, a fresh checkout deploys a name that it has had before", async (t) => {
  const { deploy, root, cluster } = openProject(t, `name: shop\n${database}`);
  await deploy();
  await deploy("shop", { namespace: "staging" });
  cluster.specs = [];
  renameSync(join(root, "shop"), join(root, "job-2"));
  t.equal(await deploy("job-2"), "shop");
});
