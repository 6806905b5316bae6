import t from "tap";
import { ApiError } from "../../../src/api/contract/problem.ts";
import { pendingFields } from "../../../src/api/views/service-views.ts";
import { drainNode, StuckDrainError } from "../../../src/cli/commands/cluster/node.ts";
import { controlServices, remove, scale } from "../../../src/cli/commands/deploy/lifecycle.ts";
import { promote } from "../../../src/cli/commands/deploy/promote.ts";
import { rollBack } from "../../../src/cli/commands/deploy/rollback.ts";
import { logOut } from "../../../src/cli/commands/images/registry.ts";
import { inferRouteUrl } from "../../../src/cli/commands/network/route.ts";
import { listServices } from "../../../src/cli/commands/observe/list.ts";
import { why } from "../../../src/cli/commands/observe/why.ts";
import { checkOutdated } from "../../../src/cli/deploy/outdated-dependencies.ts";
import { withNameSuggestions } from "../../../src/cli/hints/did-you-mean.ts";
import { explainTaskName } from "../../../src/cli/hints/task-for-service.ts";
import { formatTaskTable } from "../../../src/cli/output/task-table.ts";
import { makeProgram } from "../../../src/cli/program.ts";
import { loadManifestFiles, readManifest } from "../../../src/cli/project/manifest-files.ts";
import { noteServiceAsImage } from "../../../src/cli/project/project-services.ts";
import { resolveCommand } from "../../../src/cli/session/command-tree.ts";
import { findTask, resolveTaskSelector } from "../../../src/cli/session/find-task.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { parseLegacyPending } from "../../../src/model/reasons/legacy/pending.ts";
import type { ServiceSpec } from "../../../src/model/spec/index.ts";
import { serviceSpec, template } from "../../builders.ts";
import {
  nodeDetail,
  nothingToTakeOver,
  quietSession,
  serviceView,
  statusWith,
  taskView,
} from "../views.ts";

/** Fakes a cluster with these responses. `transcript` records output and request bodies. */
function sessionWith(more: Record<string, unknown>, overrides: Partial<Session> = {}) {
  const responses: Record<string, unknown> = {
    status: statusWith({ hasQuorum: true }),
    listServices: [serviceView()],
    listTasks: [taskView()],
    listNodes: [nodeDetail()],
    listIntents: [],
    planTakeover: nothingToTakeOver,
    ...more,
  };
  const transcript: string[] = [];
  const call = async (route: string, { body }: { readonly body?: unknown }) => {
    if (body !== undefined) transcript.push(JSON.stringify(body));
    if (responses[route] instanceof Error) throw responses[route];
    if (route === "listTasks" && transcript.includes('{"action":"stop"}') && more["isForgotten"])
      return [];
    return responses[route] ?? { changes: [], removed: [], volumes: [], unnamedVolumesOn: [] };
  };
  const record = (text: string) => transcript.push(text);
  const client = { call } as unknown as Session["client"];
  return { ...quietSession(client, { note: record, print: record, ...overrides }), transcript };
}

t.test("start replaces exited tasks, and leaves running ones alone", async (t) => {
  const restart = { ...template().restart, condition: "none" as const };
  const once = serviceView({ spec: serviceSpec({ template: template({ restart }) }) });
  const start = async (...statuses: readonly ("completed" | "failed" | "running")[]) => {
    const listTasks = statuses.map((status) => taskView({ status }));
    const session = sessionWith({ listServices: [once], listTasks, isForgotten: true });
    await controlServices(session, "start", ["web"], { detach: true });
    return session.transcript.join("");
  };
  t.match(await start("completed"), /"stop".*"start"/);
  t.match(await start("failed"), /"stop".*"start"/);
  t.notMatch(await start("running"), '"stop"');
  t.match(await start("completed", "running"), /web.1 exited.*skein restart shop\/web\n.*"start"/);
});

t.test("stop, rm and scale warn about an unreachable node", async (t) => {
  const listNodes = [nodeDetail(), nodeDetail({ name: "m3", status: "failed" })];
  const lost = taskView({ node: "m3", status: "unknown", desired: "stopped" });
  const commands = [
    (session: Session) => controlServices(session, "stop", ["web"], {}),
    (session: Session) => remove(session, ["web"], {}),
    (session: Session) => scale(session, ["web=0"], { detach: true }),
  ];
  for (const command of commands) {
    const run = async (responses: Record<string, unknown>) => {
      const session = sessionWith({ listTasks: [], ...responses });
      await command(session);
      return session.transcript.join("");
    };
    t.match(
      await run({ listNodes, listTasks: [lost] }),
      /m3 is not responding.*shop\/web.1.*returns/,
    );
    t.match(await run({ listNodes }), /m3 is not responding. Any tasks that it had may still run/);
    t.notMatch(await run({}), "warning");
  }
});

t.test("stop reports completion only if it is confirmed", async (t) => {
  const run = async (flags: { detach?: boolean }, responses = {}) => {
    const session = sessionWith({ listTasks: [], ...responses });
    await controlServices(session, "stop", ["web"], flags);
    return session.transcript.at(-1);
  };
  t.equal(await run({}), "stopped shop/web\n");
  t.equal(await run({ detach: true }), "stopping shop/web\n");
  t.equal(await run({}, { listNodes: new Error("gone") }), "stopping shop/web\n");
  t.match(await run({}, { listNodes: [nodeDetail({ status: "failed" })] }), /^warning/);
});

t.test("promote does not suggest removing its source on a port conflict", async (t) => {
  const summary = "Service prod/web cannot have a.example/: service shop/web has it";
  const promoteService = new ApiError("port_taken", `${summary}. Or: skein rm`, {
    reason: "address_taken",
    details: { service: "prod/web", owner: "shop/web", summary },
  });
  await t.rejects(promote(sessionWith({ promoteService }), "web", { to: "prod" }), {
    code: "conflict",
    message: /has it\. Deploy it in "prod" once .*: skein up -n prod$/,
  });
});

t.test("a task or container name gets a suggestion that the command accepts", async (t) => {
  const program = makeProgram("0");
  const about = (command: string, text: string) =>
    explainTaskName(sessionWith({}), resolveCommand(program, [command]), { text, message: "No." });
  t.match(await about("restart", "web.1"), /is a task.*: skein restart shop\/web$/s);
  t.match(await about("rm", "shop/web.1"), /is a task.*: skein restart shop\/web$/s);
  t.match(await about("stop", "shop_web_1"), /is a task.*: skein stop shop\/web$/s);
  t.match(await about("history", "web.1"), /Did you mean shop\/web\?$/);
  t.equal(await about("exec", "shop-web-1"), "No.\nDid you mean shop/web.1?");
  t.equal(await about("logs", "shop_web.1.x7k2"), "No.\nDid you mean shop/web.1?");
  t.equal(await about("stop", "web.2"), undefined);
});

t.test("a namespace given as a service suggests -n", async (t) => {
  const ps = Object.assign(resolveCommand(makeProgram("0"), ["ps"]), { processedArgs: [["shop"]] });
  const error = await withNameSuggestions(
    sessionWith({}),
    ps,
    new Error('There is no service "shop".'),
  );
  t.match(error, { message: /\nFor the namespace, write -n shop$/ });
  const stop = Object.assign(resolveCommand(makeProgram("0"), ["stop"]), {
    processedArgs: [["shop"]],
  });
  const all = await withNameSuggestions(
    sessionWith({}),
    stop,
    new Error('There is no service "shop".'),
  );
  t.match(all, { message: /: skein stop -n shop$/ });
});

t.test("cp suggests similar names for a mistyped service", async (t) => {
  const cp = Object.assign(resolveCommand(makeProgram("0"), ["cp"]), {
    processedArgs: ["wbe:/a", "."],
  });
  const error = await withNameSuggestions(
    sessionWith({}),
    cp,
    new Error('There is no service "wbe".'),
  );
  t.match(error, { message: /\nDid you mean shop\/web\?$/ });
});

t.test("scale suggests SERVICE=N only if all arguments form pairs", async (t) => {
  await t.rejects(scale(sessionWith({}), ["web", "3"], {}), /Write web=3$/);
  await t.rejects(scale(sessionWith({}), ["web", "3", "4"], {}), /"web" is not SERVICE=NUMBER/);
});

t.test("a drain blocked by a volume suggests the copy command", async (t) => {
  const pending = ["shop/db.1 is pending: m3: the data of volume shop_data is on n1."];
  const node = nodeDetail({
    taskList: [taskView()],
    ...pendingFields(pending.map(parseLegacyPending)),
  });
  const listNodes = [node, nodeDetail({ name: "m3", eligibility: "active" })];
  let nowMs = 0;
  const now = () => {
    nowMs += 20_000;
    return nowMs;
  };
  const drainBeside = (...volumes: readonly object[]) => {
    const responses = { setEligibility: node, getNode: node, listNodes, listVolumes: { volumes } };
    return drainNode(sessionWith(responses, { now }), "n1", {});
  };
  const copy = { name: "shop_data", node: "m3", services: [] };
  await t.rejects(drainBeside(), /\n {2}shop\/web\.1 stays until its replacement is ready/);
  await t.rejects(drainBeside(), /skein volume copy shop_data --to m3 --from n1\n/);
  await t.rejects(drainBeside({ ...copy, status: "left" }), /--to m3 --from n1 --replace\n/);
  await t.rejects(
    drainBeside({ ...copy, status: "kept" }),
    /so add one.*export shop_data .*--node n1\n/,
    "another replica's data",
  );
});

t.test("a stuck drain does not count tasks that are being replaced", async (t) => {
  const taskList = [taskView({ name: "db.1" }), taskView({ name: "web.1" })];
  const node = nodeDetail({
    taskList,
    ...pendingFields([parseLegacyPending("shop/db.1 is pending: no room.")]),
  });
  t.match(new StuckDrainError(node, "").message, "but 1 task cannot run elsewhere");
});

t.test("draining a failed node reports that it stays drained", async (t) => {
  const node = nodeDetail({ taskList: [taskView()], status: "failed" });
  const session = sessionWith({ setEligibility: node, getNode: node });
  await t.rejects(drainNode(session, "n1", {}), /stays drained.*skein node resume n1$/);
});

t.test("a sidecar's name selects its pod, but cannot stop it", async (t) => {
  const pod = { main: "app", others: [{ ...template(), name: "exporter", role: "companion" }] };
  const spec = serviceSpec({ template: Object.assign(template(), { pod }) });
  const responses = { listServices: [serviceView({ spec })] };
  const found = async (text: string) => {
    const { service, task, sidecar } = await resolveTaskSelector(sessionWith(responses), text);
    return [service.name, task, sidecar];
  };
  t.strictSame(await found("exporter"), ["web", undefined, "exporter"]);
  t.strictSame(await found("shop/exporter.2"), ["web", "web.2", "exporter"]);
  t.strictSame(await found("app"), ["web", undefined, undefined]);
  const control = async (action: "restart" | "stop", ...names: readonly string[]) => {
    const session = sessionWith(responses);
    await controlServices(session, action, names, { detach: true });
    return session.transcript.join("");
  };
  t.match(await control("restart", "exporter"), /in the pod of shop\/web.*restarting shop\/web/s);
  await t.rejects(control("stop", "exporter"), { code: "usage", message: /skein stop shop\/web$/ });
  t.equal(await control("stop", "exporter", "web"), '{"action":"stop"}stopping shop/web\n');
  await t.rejects(scale(sessionWith(responses), ["exporter=0"], {}), /skein scale shop\/web=0$/);
});

t.test("findTask prefers a task on a reachable node", async (t) => {
  const listTasks = [
    taskView({ status: "running", nodeId: "n2", node: "n2" }),
    taskView({ status: "running", name: "web.2" }),
  ];
  const select = async (status: "ready" | "suspect", hasQuorum: boolean) => {
    const listNodes = [
      nodeDetail({ isSelf: true }),
      nodeDetail({ id: "n2", status, isSelf: false }),
    ];
    const session = sessionWith({ listTasks, listNodes, status: statusWith({ hasQuorum }) });
    return (await findTask(session, "web")).name;
  };
  t.equal(await select("ready", true), "web.1");
  t.equal(await select("suspect", true), "web.2");
  t.equal(await select("ready", false), "web.2");
});

t.test("ps distinguishes the tasks of two job runs", async (t) => {
  const runs = [taskView({ run: 1 }), taskView({ run: 2, message: "It ended." })];
  t.match(formatTaskTable(runs, [], [], 0), /Run 1\.\n.*Run 2\. It ended\.\n$/);
  t.notMatch(formatTaskTable(runs.slice(1), [], [], 0), "Run");
});

t.test("an undo to the current revision succeeds, as in kubectl", async (t) => {
  const refusing = (rollBackService: ApiError) =>
    sessionWith({ serviceHistory: [], rollBackService });
  const summary = "Revision 2 is what shop/web runs already.";
  const session = refusing(
    new ApiError("conflict", summary, { reason: "revision_current", details: { summary } }),
  );
  await rollBack(session, "web", { to: "2" });
  t.match(session.transcript.join(""), "runs already. Nothing is changed.");
  const raced = refusing(new ApiError("conflict", "shop/web was changed meanwhile."));
  await t.rejects(rollBack(raced, "web", { to: "2" }), { code: "conflict" });
});

t.test("a one-off warns if its dependencies cannot be compared with the folder", async (t) => {
  const workingDirectory = t.testdir({
    "compose.yaml": "{name: shop, services: {web: {image: a}}}",
  });
  const applyServices = new Error("Not with this token.");
  const session = sessionWith({ applyServices }, { workingDirectory });
  const files = await loadManifestFiles(session, {});
  const manifest = readManifest(session, {}, files);
  const needed = manifest.services;
  await checkOutdated(session, manifest, { needed, deployed: [serviceView()], files });
  t.match(
    session.transcript.join(""),
    "could not be compared with this folder: Not with this token.",
  );
});

t.test("restart notes that a service has no replicas", async (t) => {
  const spec = serviceSpec({ mode: { kind: "replicated", replicas: 0 } });
  const session = sessionWith({ listServices: [serviceView({ spec })] });
  await controlServices(session, "restart", ["web"], { detach: true });
  t.match(session.transcript.join(""), "has no replicas");
});

t.test("why says that a service is stopped, or has no replicas", async (t) => {
  const view = { service: "shop/web", rollout: "", leader: "n1", revision: 1, index: 1 };
  const lists = { tasks: [], pending: [], nodes: [], events: [], unreachable: [] };
  const run = async (spec: ServiceSpec) => {
    const responses = { listServices: [serviceView({ spec })], why: { ...view, ...lists } };
    const session = sessionWith(responses);
    await why(session, "web");
    return session.transcript.join("");
  };
  t.match(await run(serviceSpec({ isStopped: true })), "stopped. To run it: skein start shop/web");
  t.match(await run(serviceSpec({ mode: { kind: "replicated", replicas: 0 } })), "shop/web=1");
  t.notMatch(await run(serviceSpec()), "To run");
});

t.test("ps shows a task whose container is gone as stopped", async (t) => {
  const task = taskView({ desired: "stopped", status: "stopping" });
  t.match(formatTaskTable([task], [], [], 0), /web\.1 +stopping/);
  t.match(formatTaskTable([{ ...task, hasStopped: true }], [], [], 0), /web\.1 +stopped/);
  const waiting = serviceView({ desired: 1, pending: ["web.1 waits for its volume."] });
  const rows = formatTaskTable([{ ...task, hasStopped: true }], [waiting], [], 0)
    .trim()
    .split("\n");
  t.match(rows.slice(1).join(), /^web \(1 more\) +pending/, "one replica, one row");
});

t.test("scale without = suggests the corrected arguments", async (t) => {
  await t.rejects(scale(sessionWith({}), ["web", "2", "db=1"], {}), /Write web=2 db=1$/);
});

t.test("ls marks an update that is paused", async (t) => {
  const session = sessionWith({ listServices: [serviceView({ rollout: "paused" })] });
  await listServices(session);
  t.match(session.transcript.join(""), "0/2 (update paused)");
});

t.test("run asks before treating a service name as an image", async (t) => {
  const noted = (image: string, ask: Session["ask"]) => {
    const listServices = [serviceView({ image })];
    const session = sessionWith({ listServices }, { project: async () => "shop", ask });
    return noteServiceAsImage(session, "web");
  };
  await t.rejects(
    noted("nginx:1", async () => ""),
    { code: "interrupted" },
  );
  await t.resolves(noted("web:1", async () => ""));
  await t.resolves(noted("nginx:1", undefined));
  const beforeUp = { projectWith: async () => "shop", ask: async () => "" };
  await t.rejects(noteServiceAsImage(sessionWith({ listServices: [] }, beforeUp), "web"), {
    code: "interrupted",
  });
});

t.test("outside a project, run points out a service named like the image", async (t) => {
  const run = async (image: string) => {
    const listServices = [serviceView({ image })];
    const session = sessionWith({ listServices }, { project: async () => undefined });
    await noteServiceAsImage(session, "web");
    return session.transcript.join("");
  };
  t.match(await run("nginx:1"), "not as the service shop/web");
  t.notMatch(await run("web:1"), "notice");
});

t.test("ps shows each task's revision during a canary", async (t) => {
  const tasks = [taskView({ revision: 2 }), taskView({ name: "web.2", slot: 2 })];
  const shown = (updated: number) =>
    formatTaskTable(tasks, [serviceView({ revision: 2, running: 2, updated })], [], 0);
  t.match(shown(1), /web\.1 .*Revision 2\.\nweb\.2 .*Revision 1\./);
  t.notMatch(shown(2), "Revision");
});

t.test("promote without --to lists other meanings of the word", async (t) => {
  await t.rejects(promote(sessionWith({}), "web", {}), {
    code: "usage",
    message: /--to prod\n.*rollout resume.*skein voters/,
  });
});

t.test("why treats an address with a port as a URL", async (t) => {
  t.equal(await inferRouteUrl(sessionWith({}), "localhost:9090"), "http://localhost:9090/");
  t.equal(await inferRouteUrl(sessionWith({}), "10.0.0.1:81/a"), "http://10.0.0.1:81/a");
  t.equal(await inferRouteUrl(sessionWith({}), "web"), undefined);
});

t.test("logout distinguishes a namespace's login from none at all", async (t) => {
  const session = sessionWith({ listValues: [{ name: "shop@registry.test", versions: [] }] });
  await t.rejects(logOut(session, "registry.test"), {
    message: /has no login that all namespaces share/,
  });
  t.match(session.transcript.join(""), /-n shop/);
});
