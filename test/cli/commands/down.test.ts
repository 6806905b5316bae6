import { join } from "node:path";
import t from "tap";
import { down } from "../../../src/cli/commands/deploy/down.ts";
import { plan } from "../../../src/cli/commands/deploy/plan.ts";
import { selectControllableServices } from "../../../src/cli/project/project-services.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { assert } from "../../../src/lib/index.ts";
import { quietSession, serviceView, statusWith } from "../views.ts";

const file = `name: shop
services:
  web: {image: web:1, depends_on: [db]}
  worker: {image: worker:1}
  db: {image: db:1}
`;

type Named = { readonly name: string };

const directory = t.testdir({
  "compose.yaml": file,
  "uncloud.yaml": `${file}  api: {image: api:1, environment: {P: "secret://db"}}
secrets: {db: {external: true}}`,
  empty: {},
  variable: { ".env": "COMPOSE_FILE=../compose.yaml" },
  unset: { "compose.yaml": `services: {web: {image: "web:\${TAG:?}"}}` },
  broken: { "compose.yaml": "services: [" },
  marked: { "compose.yaml": `# skein: not-a-project\n${file}` },
});

type Flags = Parameters<typeof down>[1];

/** As deployed, `web` depends on `db` too. */
function deployedView(name: string) {
  const dependsOn = name === "web" ? [{ service: "db", isRequired: true }] : [];
  const view = serviceView({ name });
  return { ...view, spec: { ...view.spec, name, dependsOn } };
}

/** A session in a cluster that has these services. `groups` records each removal. */
function deployed(names: readonly string[], overrides: Partial<Session>) {
  const groups: string[] = [];
  const notes: string[] = [];
  const call = async (route: string, { body }: { readonly body?: { services: Named[] } }) => {
    if (route === "listServices") return names.map(deployedView);
    if (route === "status") return statusWith({ hasQuorum: true });
    if (route === "listSources") return [{ name: "apps", namespace: "shop" }];
    if (route === "listTasks" || route === "listNodes") return [];
    assert(route === "removeServices", `${route} would remove more than services`);
    const removed = body?.services.map(({ name }) => name) ?? [];
    groups.push(removed.join(" "));
    return { removed: removed.map((name) => `shop/${name}`), volumes: [], unnamedVolumesOn: [] };
  };
  const session = quietSession({ call } as unknown as Session["client"], {
    project: async () => "shop",
    note: (text) => notes.push(text),
    ...overrides,
  });
  return { session, groups, notes };
}

/** Runs `skein down` with these services deployed, and returns the groups that it removes. */
async function runDown(names: readonly string[], flags: Flags = {}, folder = ".") {
  const workingDirectory = join(directory, folder);
  const { session, groups } = deployed(names, { workingDirectory, namespace: flags.namespace });
  await down(session, flags);
  return groups;
}

t.test("down removes all services in one change, even if some are already gone", async (t) => {
  t.strictSame(await runDown(["db", "web", "worker"]), ["db web worker"]);
  t.strictSame(await runDown(["db"]), ["db"]);
});

t.test("down takes a file with `secret://` in a variable, which 0.4 deployed", async (t) => {
  t.strictSame(await runDown(["api"], { file: ["uncloud.yaml"] }), ["api"]);
});

t.test("down lists the file's services if none is deployed", async (t) => {
  const message =
    "None of these services is deployed: shop/db, shop/web, shop/worker. See: skein ls";
  await t.rejects(runDown(["other"]), { code: "not_found", message });
});

t.test("x-context is enforced even by commands that do not need the file", async (t) => {
  const workingDirectory = t.testdir({ "compose.yaml": `x-context: prod\n${file}` });
  const call = async (route: string) =>
    route === "status" ? statusWith({ hasQuorum: true }) : t.fail(`${route} was called`);
  const session = quietSession({ call } as unknown as Session["client"], { workingDirectory });
  const refusal = { code: "conflict", message: /x-context/ };
  await t.rejects(down(session, { namespace: "shop" }), refusal);
  await t.rejects(plan(session, { kill: ["n1"] }), refusal);
  await t.rejects(
    selectControllableServices({ ...session, project: async () => "shop" }, "stop", {}),
    refusal,
  );
});

t.test("down --if-deployed succeeds if nothing is deployed", async (t) => {
  t.strictSame(await runDown(["other"], { ifDeployed: true }), []);
  t.strictSame(await runDown([], { ifDeployed: true, namespace: "shop" }), []);
});

const shared = ["db", "other", "web"];

t.test("down -n removes the services of a file that it finds, or else all", async (t) => {
  const flags = { namespace: "shop" };
  t.strictSame(await runDown(shared, flags), ["db web"]);
  t.strictSame(await runDown(shared, flags, "variable"), ["db web"]);
  t.strictSame(await runDown(shared, flags, "unset"), ["web"], "it needs no variable");
  await t.rejects(runDown(shared, flags, "broken"), { message: /Cannot read the services/ });
  for (const folder of ["empty", "marked"])
    t.strictSame(await runDown(shared, flags, folder), ["db other web"], folder);
  for (const folder of [".", "unset", "broken"]) {
    const groups = await runDown(shared, { ...flags, removeOrphans: true }, folder);
    t.strictSame(groups.join(" ").split(" ").sort(), shared, `--remove-orphans in ${folder}`);
  }
});

t.test("down says that a Git source stays", async (t) => {
  const workingDirectory = join(directory, "empty");
  const { session, notes } = deployed(shared, { workingDirectory, namespace: "shop" });
  await down(session, { namespace: "shop" });
  t.match(notes.join(""), /shop still follows a Git repository.*skein source rm apps/);
});

t.test("a file that is found limits stop, start and restart like one that is named", async (t) => {
  for (const action of ["stop", "start", "restart"] as const) {
    const select = async (folder: string, namespace?: string, flags = {}) => {
      const workingDirectory = join(directory, folder);
      const { session, notes } = deployed(shared, { workingDirectory, namespace });
      const services = await selectControllableServices(session, action, flags);
      return [...services.map(({ name }) => name), ...notes];
    };
    const limited = ["db", "web", "notice: not in the file, and left unchanged: shop/other\n"];
    t.strictSame(await select("empty", "shop", { file: ["../compose.yaml"] }), limited);
    t.strictSame(await select("."), limited);
    t.strictSame(await select(".", "shop"), limited);
    t.strictSame(await select("variable"), limited);
    t.strictSame(await select("empty", "shop"), shared);
    t.strictSame(await select("marked", "shop"), shared);
    await t.rejects(select("broken", "shop"), { code: "usage" });
  }
});
