import { join } from "node:path";
import { Command } from "commander";
import t from "tap";
import { ApiError } from "../../../src/api/contract/problem.ts";
import { pendingFields } from "../../../src/api/views/service-views.ts";
import { suggestDrainRemedy } from "../../../src/cli/commands/cluster/drain-remedy.ts";
import { removeNamespace, showRemoved } from "../../../src/cli/commands/cluster/namespace.ts";
import { down } from "../../../src/cli/commands/deploy/down.ts";
import { remove, removeNodes } from "../../../src/cli/commands/deploy/lifecycle.ts";
import { plan } from "../../../src/cli/commands/deploy/plan.ts";
import { rollBack } from "../../../src/cli/commands/deploy/rollback.ts";
import { up } from "../../../src/cli/commands/deploy/up.ts";
import { pruneImages } from "../../../src/cli/commands/images/image.ts";
import { listTasks } from "../../../src/cli/commands/observe/list.ts";
import { removeStoredValues } from "../../../src/cli/commands/storage/secret.ts";
import {
  listVolumes,
  pruneVolumes,
  removeVolumes,
} from "../../../src/cli/commands/storage/volume.ts";
import { copyVolume, importVolume } from "../../../src/cli/commands/storage/volume-transfer.ts";
import { withNameSuggestions } from "../../../src/cli/hints/did-you-mean.ts";
import { suggestDeployedName } from "../../../src/cli/project/deployed-name-hint.ts";
import { DeploymentHistory } from "../../../src/cli/project/deployment-history.ts";
import { noteHaltedUpdates } from "../../../src/cli/rollout/halted-updates.ts";
import { confirm } from "../../../src/cli/session/confirm.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { messageOf } from "../../../src/lib/index.ts";
import {
  nodeDetail,
  nothingToTakeOver,
  quietSession,
  serviceView,
  statusWith,
  taskView,
} from "../views.ts";

const project = (image: string) => ({
  shop: { "compose.yaml": `services: {web: {image: "${image}"}}` },
});
const directory = t.testdir({
  a: project("web:2"),
  b: project("web:2"),
  c: project("wiki:1"),
  "shop_data-of-n2.tgz": "",
  "data.tar": "ustar".padStart(262),
});
const status = statusWith({ hasQuorum: true });
const readResponses = {
  listProtectedVolumes: [],
  status,
  listServices: [serviceView({ running: 2 })],
  listTasks: [taskView()],
  listNodes: [nodeDetail({ name: "alpha" }), nodeDetail({ name: "alpha2" })],
  getNode: nodeDetail(),
  listNamespaces: [{ namespace: "shop" }],
  planTakeover: nothingToTakeOver,
  serviceHistory: [],
  nameless: [],
  blockedPorts: [],
  listStorage: [],
  listValues: [{ name: "shop_password" }],
  listVolumes: {
    volumes: [{ name: "shop_data", node: "n1", status: "unused", isOwn: true }],
    unanswered: [],
  },
  "dry pruneImages": { removed: [{ node: "n1", image: "web:0", size: 1024 }] },
};

/** Creates a session whose cluster throws `changed` for any route without a canned response. */
function sessionWith(overrides: Partial<Session>, more: object = {}) {
  const responses: Record<string, unknown> = { ...readResponses, ...more };
  const changed = () => {
    throw new Error("changed");
  };
  const call = async (route: string, { body }: { body?: { dryRun?: boolean } }) =>
    responses[body?.dryRun ? `dry ${route}` : route] ?? changed();
  const client = { call, stream: changed, upload: changed } as unknown as Session["client"];
  const notes: string[] = [];
  const workingDirectory = join(directory, "a/shop");
  return {
    ...quietSession(client, { workingDirectory, note: (text) => notes.push(text), ...overrides }),
    notes,
  };
}

const no = async () => "";

const destructiveCommands: Record<
  string,
  [string, (session: Session, flags: { yes?: boolean }) => Promise<void>]
> = {
  rm: ["shop/web", (session, flags) => remove(session, ["web"], flags)],
  down: ["shop/web, with 2 running tasks", (session, flags) => down(session, flags)],
  "ns rm": ["shop/web", (session, flags) => removeNamespace(session, "shop", flags)],
  "node rm": ["node n1", (session, flags) => removeNodes(session, ["n1"], flags)],
  "volume rm": [
    "shop_data on n1",
    (session, flags) => removeVolumes(session, ["shop_data"], flags),
  ],
  "volume copy": [
    "content of volume v on n2",
    (session, flags) => copyVolume(session, "v", { to: "n2", replace: true, ...flags }),
  ],
  "volume import": [
    "current content of volume v",
    (session, flags) => importVolume(session, "v", "../../data.tar", { replace: true, ...flags }),
  ],
  "secret rm": [
    "shop_password",
    (session, flags) => removeStoredValues(session, "secret", ["shop_password"], flags),
  ],
  "image prune": ["web:0 on n1 (1 KiB)", pruneImages],
};
for (const [name, [loss, run]] of Object.entries(destructiveCommands)) {
  t.test(
    `${name} lists what it would delete and asks on a terminal, but not in a script`,
    async (t) => {
      const refusing = sessionWith({ ask: no });
      await t.rejects(run(refusing, {}), { code: "interrupted" });
      t.match(refusing.notes.join(""), "In cluster c (n1 and 2 more)");
      t.match(refusing.notes.join(""), loss);
      await t.rejects(run(refusing, { yes: true }), /^changed/);
      await t.rejects(run(sessionWith({ ask: async () => " Y" }), {}), /^changed/);
      await t.rejects(run(sessionWith({}), {}), /^changed/);
    },
  );
}

t.test("volume copy stops a service only after confirmation, also in a script", async (t) => {
  const volume = { name: "shop_data", node: "n1", status: "used", services: ["shop/db"] };
  const inUse = { listVolumes: { volumes: [volume], unanswered: [] }, getNode: {} };
  const copy = (session: Session, flags = {}) =>
    copyVolume(session, "shop_data", { to: "n2", ...flags });
  const refusing = sessionWith({ ask: no }, inUse);
  await t.rejects(copy(refusing), { code: "interrupted" });
  t.match(refusing.notes.join(""), "This stops shop/db");
  await t.rejects(copy(sessionWith({}, inUse)), { code: "usage", message: /shop\/db.*--yes/ });
  await t.rejects(copy(sessionWith({}, inUse), { yes: true }), /^changed/);
  await t.rejects(copy(sessionWith({ ask: async () => "y" }, inUse)), /^changed/);
  await t.rejects(copy(sessionWith({})), /^changed/, "an unused volume needs none");
});

const heldByVolume = pendingFields([
  { reason: "unplaceable", message: "It waits.", details: { volume: "shop_data" } },
]);

t.test("volume prune deletes only after confirmation", async (t) => {
  await t.rejects(pruneVolumes(sessionWith({ ask: no }), {}), { code: "interrupted" });
  await t.rejects(pruneVolumes(sessionWith({ ask: async () => "y" }), {}), /^changed/);
});

t.test("volume ls and prune show how to save a left-behind volume", async (t) => {
  const copy = {
    name: "shop_data",
    kind: "local",
    isOwn: true,
    services: ["shop/db"],
    containers: [],
  };
  const volumes = [
    { ...copy, node: "n1", status: "used" },
    { ...copy, node: "n2", status: "left" },
  ];
  for (const command of [listVolumes, pruneVolumes]) {
    const printed: string[] = [];
    const print = (text: string) => printed.push(text);
    const session = sessionWith(
      { print, workingDirectory: directory },
      { listVolumes: { volumes, unanswered: [] } },
    );
    await command(session, {});
    t.match(printed.join(""), /n2 +local +left +-\n/, "no service uses that one");
    t.match(
      session.notes.join(""),
      "skein volume export shop_data shop_data-of-n2-2.tgz --node n2",
    );
  }
  const session = sessionWith({}, { listVolumes: { volumes, unanswered: [] } });
  await t.resolves(pruneVolumes(session, { yes: true }), "prune --yes does not delete it");
});

t.test("a port conflict with the same service in another namespace suggests -n", async (t) => {
  const run = async (holder: string, namespace?: string) => {
    const summary = `Service shop/web cannot have the published port 80/tcp: service ${holder} has it`;
    const remedy = "Publish another port";
    const message = `${summary}. ${remedy}, or remove that service: skein rm ${holder}`;
    const details = { service: "shop/web", owner: holder, summary, remedy };
    const call = async (route: string) => {
      if (route !== "whatIf") return readResponses[route as "status"];
      throw new ApiError("port_taken", message, { reason: "address_taken", details });
    };
    const session = sessionWith({
      namespace,
      client: { call } as unknown as Session["client"],
    });
    return await plan(session, {}).then(() => "", messageOf);
  };
  t.match(await run("prod/web"), /port for this one\. .* add -n prod to this command\.$/);
  t.match(await run("prod/web", "shop"), /port for this one\.$/, "not if -n was given");
  t.match(await run("prod/api"), /skein rm prod\/api$/);
});

t.test("rollback goes further after an automatic rollback only with --to", async (t) => {
  const serviceHistory = [{ revision: 1, changesBack: ["image web:2 -> web:1"] }];
  const undone = { listServices: [serviceView({ rollout: "rolled_back" })], serviceHistory };
  const script = sessionWith({}, undone);
  await rollBack(script, "web", {});
  t.match(script.notes.join(""), /Nothing is changed\. .*: skein rollback shop\/web --to 1\n$/);
  await t.rejects(rollBack(script, "web", { to: "1" }), { message: "changed" });
  await t.rejects(rollBack(sessionWith({}), "web", {}), { message: "changed" });
});

t.test("rollback of a dependency says that the rest of its release keeps waiting", async (t) => {
  const warningFor = async (number: number) => {
    const listServices = [
      { ...serviceView({ name: "api" }), release: { number: 2, outcome: "active" } },
      {
        ...serviceView({ running: 1, updated: 0 }),
        spec: { dependsOn: [{ service: "api" }], template: {} },
        release: { number, outcome: "active" },
      },
    ];
    const session = sessionWith({ ask: no }, { listServices });
    await t.rejects(rollBack(session, "shop/api", {}), { code: "interrupted" });
    return session.notes.join("");
  };
  t.match(await warningFor(2), /keeps waiting.*: skein rollback -n shop\n$/);
  t.match(await warningFor(3), /continues once.*: skein rollback shop\/web\n$/);
});

t.test("rollback of a migration warns about the rollout that waits for it", async (t) => {
  const dependsOn = [{ service: "migrate" }];
  const listServices = (updated: number) => [
    serviceView({ name: "migrate" }),
    { ...serviceView({ running: 1, updated }), spec: { dependsOn, template: {} } },
  ];
  const prompted = sessionWith({ ask: no }, { listServices: listServices(0) });
  await t.rejects(rollBack(prompted, "shop/migrate", {}), { code: "interrupted" });
  t.match(prompted.notes.join(""), /waits for migrate.*skein rollback shop\/web\n$/);
  const updated = sessionWith({ ask: no }, { listServices: listServices(1) });
  await t.rejects(rollBack(updated, "shop/migrate", {}), { message: "changed" });
});

t.test("rollback --to finds a restored revision under its newer number", async (t) => {
  const serviceHistory = [
    { revision: 6, source: 4, status: "kept" },
    { revision: 4, source: 2, status: "forgotten" },
    { revision: 3, status: "forgotten" },
    { revision: 2, status: "forgotten" },
  ];
  const bodies: unknown[] = [];
  const call = async (route: string, { body }: { body?: unknown }) => {
    if (route !== "rollBackService") return { ...readResponses, serviceHistory }[route as "status"];
    bodies.push(body);
    return { changes: [] };
  };
  const session = sessionWith({ client: { call } as unknown as Session["client"] });
  for (const to of ["2", "3"]) await rollBack(session, "web", { to, detach: true });
  t.strictSame(bodies, [{ revision: 6 }, { revision: 3 }]);
});

t.test("rollback asks before restoring a revision that failed or never ran", async (t) => {
  const serviceHistory = [
    { revision: 3, status: "kept", hasNotRun: true },
    { revision: 2, status: "kept", hasFailed: true },
    { revision: 1, status: "kept" },
  ];
  const session = sessionWith({ ask: no }, { serviceHistory });
  for (const to of ["3", "2"])
    await t.rejects(rollBack(session, "web", { to }), { code: "interrupted" });
  t.match(session.notes.join(""), /3 of shop\/web never ran.*2 of shop\/web has failed/s);
  await t.rejects(rollBack(session, "web", { to: "1" }), { message: "changed" });
});

t.test("rollback asks before restoring a first deployment that was failing", async (t) => {
  const serviceHistory = [
    { revision: 2, status: "current", createdAt: new Date(0).toISOString() },
    { revision: 1, status: "kept", changesBack: ["image web:2 -> web:1"] },
  ];
  const after = (...types: readonly string[]) => {
    const listEvents = { events: types.map((type) => ({ type, revision: 1 })) };
    return sessionWith({ ask: no }, { serviceHistory, listEvents });
  };
  const failing = after("Warning");
  await t.rejects(rollBack(failing, "web", {}), { code: "interrupted" });
  t.match(failing.notes.join(""), "revision 1 of shop/web was failing shortly before");
  await t.rejects(rollBack(after("Warning", "Normal"), "web", {}), { message: "changed" });
  await t.rejects(rollBack(after(), "web", {}), { message: "changed" });
});

t.test("node rm reports the volumes that stay on the node", async (t) => {
  const run = async (name: string) => {
    const session = sessionWith({}, { removeNode: { name, storage: [] } });
    await removeNodes(session, [name], {});
    return session.notes.join("");
  };
  t.match(await run("n1"), "n1 still holds data of shop_data");
  t.equal(await run("n2"), "");
});

t.test("node rm warns that only one of two remaining nodes votes", async (t) => {
  const run = async (total: number) => {
    const left = { ...status, nodes: { ...status.nodes, total } };
    const session = sessionWith({}, { status: left, removeNode: { name: "n3", storage: [] } });
    await removeNodes(session, ["n3"], {});
    return session.notes.join("");
  };
  t.match(await run(2), "only one of the two remaining nodes is a voter");
  t.equal(await run(3), "");
});

t.test("an unchanged file gets a warning about its paused rollout", async (t) => {
  const session = sessionWith({}, { listServices: [serviceView({ rollout: "paused" })] });
  const change = { namespace: "shop", name: "web", details: [] };
  await noteHaltedUpdates(session, [{ ...change, action: "update" }]);
  t.strictSame(session.notes, []);
  await noteHaltedUpdates(session, [{ ...change, action: "none" }]);
  t.match(session.notes.join(""), "the update of shop/web is paused");
});

t.test("a command in a subfolder points to the project's folder", async (t) => {
  const folder = t.testdir({ "compose.yaml": "services: {}", conf: { deep: {} } });
  const session = sessionWith({ workingDirectory: join(folder, "conf/deep") });
  t.match(
    await plan(session, {}).catch(messageOf),
    `For the project in ${folder}, change to that folder.`,
  );
});

t.test(
  "an undeployed project is pointed to the namespace that its folder was deployed to",
  async (t) => {
    const environment = { XDG_STATE_HOME: join(directory, "names") };
    const { clusterId } = status;
    new DeploymentHistory(environment, clusterId, join(directory, "a/shop")).remember("mon", ["f"]);
    new DeploymentHistory(environment, clusterId, join(directory, "b/shop")).remember("blog", [
      "f",
    ]);
    const run = (...running: readonly string[]) =>
      suggestDeployedName(
        sessionWith(
          { environment, project: async () => "shop" },
          { listNamespaces: running.map((namespace) => ({ namespace, services: 1 })) },
        ),
      );
    t.match(await run("mon", "blog"), /add -n mon$/);
    t.equal(await run("blog"), undefined, "not if that was removed since");
    t.equal(await run("mon", "shop"), undefined, "not if the project itself is deployed");
  },
);

t.test("removing a preview that is gone does not point to production", async (t) => {
  const environment = { XDG_STATE_HOME: join(directory, "previews") };
  const folder = join(directory, "a/shop");
  new DeploymentHistory(environment, status.clusterId, folder).remember("prod", ["f"]);
  const notes: string[] = [];
  const sessionFor = (namespace: string | undefined) =>
    sessionWith(
      { environment, namespace, project: async () => "pr-7", note: (text) => notes.push(text) },
      { listNamespaces: [{ namespace: "prod", services: 1 }], listServices: [] },
    );
  const explain = async (namespace: string | undefined) => {
    const command = new Command("down").argument("[SERVICE...]");
    const error = new Error("It has no services.");
    return messageOf(await withNameSuggestions(sessionFor(namespace), command, error));
  };
  t.match(await explain(undefined), "add -n prod", "without -n, the hint applies");
  t.equal(await explain("pr-7"), "It has no services.");
  await down(sessionFor("pr-7"), { namespace: "pr-7", ifDeployed: true });
  t.match(notes.join(""), "not deployed in pr-7. For others: skein ls");
});

t.test("a stuck drain suggests only a node that can take the volume and its service", async (t) => {
  const run = (constraints: readonly object[], status = "left") => {
    const service = serviceView();
    const spec = { ...service.spec, placement: { ...service.spec.placement, constraints } };
    const volumes = [
      { name: "shop_data", node: "n1", status: "used", services: ["shop/web"] },
      { name: "shop_data", node: "alpha", status, services: [] },
    ];
    const listNodes = ["alpha", "alpha2"].map((name) =>
      nodeDetail({ name, eligibility: "active" }),
    );
    const session = sessionWith(
      {},
      { listNodes, listServices: [{ ...service, spec }], listVolumes: { volumes } },
    );
    return suggestDrainRemedy(session, nodeDetail(heldByVolume));
  };
  t.match(await run([]), /copy shop_data --to alpha2 --from n1\n$/, "not one that has a copy");
  t.match(
    await run([], "kept"),
    /copy shop_data --to alpha2 --from n1\n$/,
    "not one with another replica's data",
  );
  const pinned = { key: "node.hostname", operator: "==", value: "n1" };
  t.match(await run([pinned]), /shop\/web has placement constraints.* --to NODE --from n1\n$/);
});

t.test("a stuck drain suggests no node if volumes cannot be listed", async (t) => {
  const drained = nodeDetail(heldByVolume);
  t.match(
    await suggestDrainRemedy(sessionWith({}, { listVolumes: undefined }), drained),
    /its volume\. See: skein volume ls\n$/,
  );
});

t.test("removal reports as kept only the volumes that exist", async (t) => {
  const volumes = ["shop_data", "never_made"].map((volume) => ({ volume, nodes: ["n2"] }));
  const run = async (more: object, output: Session["output"] = "table") => {
    const printed: string[] = [];
    const session = sessionWith({ output, print: (text) => printed.push(text) }, more);
    await showRemoved(session, [{ index: 1, removed: [], volumes, unnamedVolumesOn: [] }]);
    return printed.join("");
  };
  t.equal(await run({}), "kept the data of volume shop_data on n1\n");
  t.same(JSON.parse(await run({}, "json")).volumes, [{ volume: "shop_data", nodes: ["n1"] }]);
  const silent = { listVolumes: { volumes: [], unanswered: [{ node: "n2" }] } };
  t.match(await run(silent), "never_made on n2", "unless a node is unreachable");
});

t.test("ps and up --no-wait point out services that are not running", async (t) => {
  const web = serviceView();
  const listServices = [{ ...web, spec: { ...web.spec, isStopped: true } }];
  const listing = sessionWith({}, { listServices, listTasks: [] });
  await listTasks(listing, []);
  t.strictSame(listing.notes, ["stopped: shop/web\n"]);
  const changes = [{ action: "create", namespace: "shop", name: "web", details: [] }];
  const detached = sessionWith({}, { applyServices: { changes, others: [], notices: [] } });
  await up(detached, { wait: false, registryAuth: false });
  t.match(detached.notes.at(-1), "may not be running yet");
});

t.test("a confirmation with a word needs that word, and rejects a script", async (t) => {
  const confirmation = { question: "Continue?", word: "recover", refusal: "Add --yes." };
  await t.rejects(confirm(sessionWith({}), confirmation), { code: "usage" });
  await t.rejects(confirm(sessionWith({ ask: async () => "y" }), confirmation), {
    code: "interrupted",
  });
  await t.resolves(confirm(sessionWith({ ask: async () => "recover" }), confirmation));
});

t.test("up prints its target, and asks nothing if the folder or cluster differs", async (t) => {
  const environment = { XDG_STATE_HOME: join(directory, "state") };
  const from = async (folder: string, clusterId: string, ask: Session["ask"]) => {
    const session = sessionWith(
      { workingDirectory: join(directory, folder, "shop"), environment, ask },
      { status: { ...status, clusterId }, applyServices: { changes: [], others: [], notices: [] } },
    );
    const end = await up(session, { wait: false, registryAuth: false }).then(
      () => "done",
      messageOf,
    );
    return (session.notes.join("") + end).replaceAll(directory, "");
  };
  t.equal(
    await from("a", "one", no),
    "/a/shop/compose.yaml: namespace shop in cluster one (n1 and 2 more)\ndone",
  );
  t.match(await from("b", "one", no), /more\)\ndone/);
  t.match(await from("a", "two", no), /more\)\ndone/);
});

t.test("a stuck drain explains how to move anonymous volumes and host paths", async (t) => {
  const volumes = [{ name: "4f1c", storage: "shop/db", node: "n1", status: "used", services: [] }];
  const listNodes = [nodeDetail({ name: "n2", eligibility: "active" })];
  const session = sessionWith({}, { listNodes, listServices: [], listVolumes: { volumes } });
  const heldBy = (volume: string) =>
    suggestDrainRemedy(
      session,
      nodeDetail(pendingFields([{ reason: "unplaceable", message: "", details: { volume } }])),
    );
  t.match(await heldBy("shop/db"), /copy 4f1c --to n2 --from n1\n.*reset shop\/db --node n1\n$/);
  t.match(await heldBy("/srv/db"), /adopt \/srv\/db --node NODE --from n1\n$/);
});
