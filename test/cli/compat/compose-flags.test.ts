import t from "tap";
import { ApiError } from "../../../src/api/contract/index.ts";
import { down } from "../../../src/cli/commands/deploy/down.ts";
import { controlServices } from "../../../src/cli/commands/deploy/lifecycle.ts";
import { up } from "../../../src/cli/commands/deploy/up.ts";
import { pull } from "../../../src/cli/commands/images/pull.ts";
import { logs } from "../../../src/cli/commands/logs/logs.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec } from "../../builders.ts";
import { nothingToTakeOver, quietSession, serviceView, statusWith } from "../views.ts";

const workingDirectory = t.testdir({
  "pod.yaml": "apiVersion: v1\nkind: Pod\n",
  "compose.yaml": `name: shop
services:
  web: {image: a, depends_on: [api]}
  api: {image: a, depends_on: [db]}
  db: {image: a, volumes: ["data:/a", "theirs:/b", "shared:/c", "found:/d"]}
  debug: {image: a, profiles: [tools]}
volumes: {data: {}, shared: {}, found: {}, theirs: {external: true}}
`,
});

type Request = {
  readonly params: { readonly name: string; readonly volume: string };
  readonly query: { readonly namespace: string };
  readonly body: {
    readonly services: ServiceSpec[];
    readonly remove?: ServiceSpec[];
    readonly restart?: ServiceSpec[];
    readonly dryRun?: boolean;
    readonly action: string;
    readonly pull?: string;
  };
};

const volume = (name: string, more = {}) => ({
  ...{ name, node: "n1", isOwn: true, services: ["shop/db"], containers: [] },
  ...{ labels: { "skein.namespace": "shop" }, ...more },
});

const volumes = [
  volume("shop_data"),
  volume("theirs"),
  volume("shop_shared", { services: ["shop/db", "blog/db"] }),
  volume("shop_found", { isOwn: false }),
  volume("shop_undeclared", { services: [] }),
];

/** Fakes a cluster that runs `web`, `db`, `debug` and `old`. `done` records the changes. */
function cluster(overrides: Partial<Session> = {}, unanswered: readonly object[] = []) {
  const done: string[] = [];
  const names = ({ body }: Request) => body.services.map(({ name }) => name).join(" ");
  const responses: Record<string, (request: Request) => unknown> = {
    status: () => statusWith({ hasQuorum: true }),
    planTakeover: () => nothingToTakeOver,
    listVolumes: () => ({ volumes, unanswered }),
    listServices: () =>
      ["web", "db", "debug", "old"].map((name) =>
        serviceView({ name, spec: { ...serviceView({}).spec, name } }),
      ),
    applyServices: (request) => {
      const removed = request.body.remove?.map(({ name }) => ` for ${name}`) ?? [];
      done.push(`apply ${names(request)}${removed.join("")}`);
      if (!request.body.dryRun)
        for (const { name } of request.body.restart ?? []) done.push(`restart ${name}`);
      const change = request.body.pull
        ? { action: "update", details: ["image"] }
        : { action: "none", details: [] };
      const changes = request.body.services.map(({ name }) => ({
        namespace: "shop",
        name,
        ...change,
      }));
      return { changes, others: [], notices: [] };
    },
    removeServices: (request) => {
      done.push(`remove ${names(request)}`);
      return { removed: [], volumes: [], unnamedVolumesOn: [] };
    },
    steerService: ({ params, body }) => {
      done.push(`${body.action} ${params.name}`);
      return { changes: [] };
    },
    removeVolume: ({ params }) => done.push(`delete ${params.volume}`),
  };
  const call = async (route: string, request: Request) => responses[route]?.(request) ?? [];
  const client = { call } as unknown as Session["client"];
  return {
    answers: responses,
    done,
    session: quietSession(client, { workingDirectory, ...overrides }),
  };
}

async function recordChanges(command: (session: Session) => Promise<void>): Promise<string> {
  const { session, done } = cluster({ project: async () => "shop" });
  await command(session);
  return done.join("; ");
}

const upWith = (options: Parameters<typeof up>[1], ...names: string[]) =>
  recordChanges((session) => up(session, { wait: false, ...options }, names));

t.test("up with names submits them and their dependencies, and removes nothing", async (t) => {
  t.equal(await upWith({}, "web"), "apply api db web");
  t.equal(await upWith({}, "api"), "apply api db");
  t.equal(await upWith({ deps: false }, "web"), "apply web");
  t.equal(await upWith({}, "debug"), "apply debug");
  await t.rejects(upWith({}, "wbe"), { code: "not_found", message: /Did you mean "web"/ });
});

t.test("the variables for orphans work like the flag, and exclude each other", async (t) => {
  const run = async (environment: Session["environment"], command?: "down") => {
    const notes: string[] = [];
    const { session, done } = cluster({ environment, note: (text) => notes.push(text) });
    await (command === "down" ? down(session, {}) : up(session, { wait: false }));
    return { changes: done.join("; "), notes: notes.join("") };
  };
  const removes = { COMPOSE_REMOVE_ORPHANS: "1" };
  const ignores = { COMPOSE_IGNORE_ORPHANS: "true" };
  t.equal((await run(removes)).changes, "apply api db web for old");
  t.match((await run(removes)).notes, /removed because COMPOSE_REMOVE_ORPHANS is true/);
  t.match((await run(removes, "down")).changes, /remove .*old/);
  t.notMatch((await run(ignores, "down")).notes, /not in the file/);
  await t.rejects(run({ ...removes, ...ignores }), { code: "usage", message: /both true/ });
});

t.test("up refuses an external volume only if it is known to be missing", async (t) => {
  const withTypo = (unanswered: readonly object[] = []) => {
    const notes: string[] = [];
    const fake = cluster({ note: (text) => notes.push(text) });
    fake.answers["listVolumes"] = () => ({ volumes: [volume("their")], unanswered });
    fake.answers["getVolume"] = () => Promise.reject(new ApiError("not_found", "Not found."));
    return { ...fake, notes, deploy: () => up(fake.session, { wait: false }, ["db"]) };
  };
  const missing = withTypo();
  const message = /external volume "theirs" was not found on any node. Did you mean "their"/;
  await t.rejects(missing.deploy(), { code: "conflict", message });
  t.strictSame(missing.done, [], "nothing is submitted");

  const unknown = withTypo([{ node: "n2" }]);
  await unknown.deploy();
  t.match(unknown.notes.join(""), /warning: .*"theirs".*no response from n2/);

  const foreign = withTypo();
  foreign.answers["getVolume"] = () => Promise.reject(new ApiError("forbidden", "Not yours."));
  await foreign.deploy();
  t.strictSame(foreign.done, ["apply db"], "the cluster judges a volume that the token cannot see");

  const mounted = withTypo();
  const mounts = [{ kind: "volume", source: "theirs", target: "/b", readOnly: false } as const];
  const spec = serviceSpec({ template: { ...serviceSpec().template, mounts } });
  mounted.answers["listServices"] = () => [serviceView({ name: "db", spec })];
  await mounted.deploy();
  t.strictSame(mounted.done, ["apply db"], "a deployed service can still be updated");
});

t.test("up recognizes a Kubernetes manifest", async (t) => {
  await t.rejects(upWith({ file: ["pod.yaml"] }), /pod.yaml:1: this Pod needs a metadata.name/);
});

t.test("up recreates only named services, and a service of any profile is no orphan", async (t) => {
  const both = { forceRecreate: true, removeOrphans: true };
  t.equal(await upWith(both, "web"), "apply api db web for old; restart web");
  t.equal(await upWith({ ...both, dryRun: true }, "db"), "apply db for old");
});

t.test("down warns about orphans, except with names or --remove-orphans", async (t) => {
  const warns = async (options: Parameters<typeof down>[1], ...names: string[]) => {
    const notes: string[] = [];
    await down(cluster({ note: (text) => notes.push(text) }).session, options, names);
    return /not in the file.*skein rm shop\/old\n/.test(notes.join(""));
  };
  t.ok(await warns({}));
  t.notOk((await warns({}, "web")) || (await warns({ removeOrphans: true })));
});

t.test("down -v deletes only volumes created for the services and not shared", async (t) => {
  t.equal(
    await recordChanges((session) => down(session, { volumes: true }, ["db"])),
    "remove db; delete shop_data",
  );
  t.equal(
    await recordChanges((session) => down(session, { volumes: true }, ["web"])),
    "remove web",
  );
});

t.test("down -v deletes nothing if declined or if a node is unreachable", async (t) => {
  const refused = cluster({ ask: async () => "n" });
  await t.rejects(down(refused.session, { volumes: true }), { code: "interrupted" });
  const silent = cluster({}, [{ node: "n2" }]);
  await t.rejects(down(silent.session, { volumes: true }), { code: "unreachable" });
  t.strictSame([...refused.done, ...silent.done], []);
});

t.test("stop without names stops the services of the file, and fails outside one", async (t) => {
  const stop = (session: Session) => controlServices(session, "stop", [], { detach: true });
  t.equal(await recordChanges(stop), "stop web; stop db; stop debug");
  await t.rejects(stop(cluster().session), { code: "usage" });
});

t.test("stop with -f leaves the services of other files running", async (t) => {
  const stop = (session: Session) =>
    controlServices(session, "stop", [], { detach: true, file: ["compose.yaml"] });
  t.equal(await recordChanges(stop), "stop web; stop db; stop debug");
});

t.test("pull exits with 10 and suggests --pull always for a newer image", async (t) => {
  const output: unknown[] = [];
  const { session } = cluster({
    note: (text) => output.push(text),
    setExitCode: (code) => output.push(code),
  });
  await pull(session, ["web"], { file: ["compose.yaml"] });
  t.match(output.join(""), /: skein up --pull always -f compose.yaml web\n10$/);
});

t.test("pull does not report an image as current if the lookup failed", async (t) => {
  const output: string[] = [];
  const responses: Record<string, unknown> = {
    planTakeover: nothingToTakeOver,
    status: { version: "0.6.0" },
  };
  const call = async (route: string, { body }: Request) =>
    route === "applyServices"
      ? { changes: [], notices: body.pull ? ["No registry says"] : [] }
      : (responses[route] ?? []);
  const client = { call } as unknown as Session["client"];
  const session = quietSession(client, { workingDirectory, print: (text) => output.push(text) });
  await pull(session, ["web"], { file: ["compose.yaml"] });
  t.match(output.join(""), /there may be newer ones/);
});

t.test("logs distinguishes Docker's -n and kubectl's -p from a namespace", async (t) => {
  await t.rejects(
    logs(cluster({ namespace: "50" }).session, ["web"], {}),
    /skein logs --tail 50 web$/,
  );
  await t.rejects(
    logs(cluster({ namespace: "web" }).session, [], { projectName: "web" }),
    /skein logs --previous web$/,
  );
});

t.test("up offers to stop Compose's containers, and stops them after a dry run", async (t) => {
  const upWith = async (flags: object, ask?: Session["ask"], writes?: string) => {
    const { answers: responses, done, session } = cluster(ask && { ask });
    const containers = [{ id: "1", name: "shop-db-1", node: "n1", isRunning: true, writes }];
    responses["planTakeover"] = () => ({
      ...nothingToTakeOver,
      steps: { ...nothingToTakeOver.steps, containers },
    });
    responses["takeOver"] = () => done.push("stop");
    responses["listServices"] = () => [];
    await up(session, { wait: false, ...flags }, ["db"]).catch(({ code }) => done.push(code));
    return done.join("; ");
  };
  t.equal(await upWith({}, async () => "y"), "apply db; stop; apply db");
  t.equal(await upWith({ yes: true }), "apply db; stop; apply db");
  t.equal(await upWith({}, async () => "n"), "interrupted");
  t.equal(await upWith({}), "conflict");
  t.equal(await upWith({ yes: true }, undefined, "shop_data"), "conflict", "another project's");
});
