import t from "tap";
import { down } from "../../../src/cli/commands/deploy/down.ts";
import { plan } from "../../../src/cli/commands/deploy/plan.ts";
import { selectControllableServices } from "../../../src/cli/project/project-services.ts";
import type { Session } from "../../../src/cli/session/session.ts";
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
});

/** Runs `skein down` with these services deployed, and returns the groups that it removes. */
async function runDown(names: readonly string[], flags = {}): Promise<readonly string[]> {
  const groups: string[] = [];
  const call = async (route: string, { body }: { readonly body?: { services: Named[] } }) => {
    if (route === "listServices") return names.map((name) => serviceView({ name }));
    if (route === "status") return statusWith({ hasQuorum: true });
    if (route === "listTasks" || route === "listNodes") return [];
    const removed = body?.services.map(({ name }) => name) ?? [];
    groups.push(removed.join(" "));
    return { removed: removed.map((name) => `shop/${name}`), volumes: [], unnamedVolumesOn: [] };
  };
  const client = { call } as unknown as Session["client"];
  await down(quietSession(client, { workingDirectory: directory }), flags);
  return groups;
}

t.test("down removes dependents first, even if some services are already gone", async (t) => {
  t.strictSame(await runDown(["db", "web", "worker"]), ["web worker", "db"]);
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
