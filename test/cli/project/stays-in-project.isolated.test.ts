import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import type { Command } from "commander";
import t from "tap";
import { makeProgram } from "../../../src/cli/program.ts";
import { commandPath, resolveCommand } from "../../../src/cli/session/command-tree.ts";
import { isReadOnlyCommand } from "../../../src/cli/session/read-only-commands.ts";
import { serviceSpec } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { runInProcess } from "../../printed/terminal.ts";
import { nodeDetail, serviceView, statusWith, taskView } from "../views.ts";

// The cluster runs only `shop`. Every command runs in the folder of the undeployed `staging`.

/** Each of these would reach an object of `shop` by its bare name. */
const refused = [
  "rm web",
  "rm nightly",
  "rm -y storefront",
  "scale web=0",
  "restart web",
  "stop web",
  "start web",
  "rollback web",
  "rollout pause web",
  "rollout resume deploy/web",
  "promote web --to prod -y",
  "job run nightly",
  "job cancel nightly",
  "cron trigger nightly",
  "cron suspend nightly",
  "cron resume nightly",
  "exec web true",
  "exec web.1 true",
  "exec web-7d9f-x2 true",
  "cp value web:/value",
  "port-forward web 80",
  "secret set tls value",
  "secret rm tls",
  "config-file set site value",
  "config-file rm site",
  "volume rm data",
  "volume copy data --to n2",
  "volume export data out.tar --stop",
  "volume import data value --replace",
  "volume move data --to n2",
  "volume failover data -y",
  "volume unpool data -y",
  "volume snapshot data",
  "volume backup data",
  "volume restore data -y",
  "volume reset data -y",
  "volume unprotect data -y",
  "volume adopt data --node n1 -y",
];
const refusedAliases = ["delete deploy web", "service rm web", "rollout restart deploy/web"];

/** These act on the folder's project, on the cluster, or on an object that they name in full. */
const others = [
  "up --no-wait --remove-orphans",
  "down -v -y --remove-orphans",
  "rollback -d",
  "promote --to prod -y -d",
  "restart",
  "stop -y",
  "start",
  "once -d web",
  "run -d alpine:3",
  "build",
  "pull",
  "convert --write",
  "volume prune -y",
  "secret create tls value",
  "config-file create site value",
  "image push web:1",
  "image prune -y",
  "registry login registry.test -u ci --password-stdin",
  "registry logout registry.test",
  "ns quota staging --tasks 1",
  "ns limits",
  "ns rm staging -y",
  "owner set host a.test staging",
  "owner reserve port 81",
  "owner release host a.test",
  "policy set strict",
  "policy rm strict",
  "source add staging /nowhere.git",
  "source set staging",
  "source sync staging",
  "source suspend staging",
  "source resume staging",
  "source rm staging",
  "source key staging",
  "source rotate-age-key",
  "queue cancel 1",
  "queue apply 1",
  "certificate renew a.test",
  "certificate rotate-account-key",
  "ca --rotate -y",
  "route class set inner",
  "route class rm inner",
  "token create",
  "token limits",
  "token revoke t1",
  "token trust set ci --issuer https://ci.test --claim sub=a --role deploy",
  "token trust rm ci",
  "login",
  "kubeconfig",
  "prometheus out",
  "notify add ops http://127.0.0.1:1",
  "notify test ops",
  "notify rm ops",
  "notify heartbeat http://127.0.0.1:1",
  "node rm n2 -y",
  "node label n2 a=b",
  "node drain n2",
  "node resume n2",
  "node cordon n2",
  "node uncordon n2",
  "node reboot n2 -y",
  "node close-old-proxies n2 -y",
  "node rotate-key",
  "node address set 192.0.2.1",
  "node address rm -y",
  "node hook set http://127.0.0.1:1",
  "node hook rm",
  "rebalance",
  "firewall enable",
  "firewall confirm",
  "firewall disable",
  "upgrade nowhere.tgz",
  "voters 3",
  "cluster-name lab",
  "restore nowhere.json",
  "recover -y",
  "debug log-level info",
  "ctx add lab /nowhere.sock",
  "ctx use nowhere",
  "ctx rm lab",
];

/** The commands that change nothing, apart from those that `isReadOnlyCommand` knows. */
const queries =
  /^(?:(?:.* )?(?:ls|show|status)|doctor|whoami|config|lint|export|version|help|completion|__complete|node inspect|volume locations|policy check|source diff|debug bundle)$/;

const volume = {
  ...{ name: "data", node: "n1", status: "unused", kind: "engine", driver: "local", options: {} },
  ...{ labels: { "skein.namespace": "shop" }, isOwn: true, services: [], containers: [] },
  sizeBytes: null,
};
const value = (kind: string, name: string) => ({
  ...{ kind, name, labels: {}, version: 1, goesWithUsers: false, versions: [] },
  usedBy: ["shop/web"],
});
const web = serviceSpec({ network: { aliases: ["storefront"] } });
const documents: Readonly<Record<string, unknown>> = {
  "/v1/status": statusWith({ hasQuorum: true }),
  "/v1/nodes": [nodeDetail()],
  "/v1/services": [serviceView({ spec: web }), serviceView({ name: "nightly" })],
  "/v1/tasks": [taskView({ status: "running", pod: "web-7d9f-x2" })],
  "/v1/values": [value("secret", "tls"), value("config", "site")],
  "/v1/volumes": { volumes: [volume], unanswered: [] },
  "/v1/protected-volumes": [],
  "/v1/storage": [{ name: "data", kind: "volume", namespace: "shop", locations: [], coverage: [] }],
};

// Answers queries about `shop`, and records and fails each change.
const changes: string[] = [];
const daemon = createServer(async (request, response) => {
  const { pathname, searchParams } = new URL(request.url ?? "", "http://daemon");
  const isQuery = request.method === "GET";
  if (!isQuery) changes.push(`${request.method} ${pathname} ${await text(request)}`);
  const isListed = [null, "shop"].includes(searchParams.get("namespace"));
  const document = isListed ? documents[pathname] : [];
  if (isQuery && document !== undefined) response.end(JSON.stringify(document));
  else response.writeHead(404).end(JSON.stringify({ code: "not_found", detail: "Not served." }));
}).on("upgrade", (_request, socket) => {
  changes.push("exec in shop");
  socket.destroy();
});
const root = shortDirectory(t);
// Without a PATH, no command can start a program of this host.
const env = { SKEIN_HOST: join(root, "skein.sock"), HOME: root, PATH: join(root, "empty") };
await once(daemon.listen(env.SKEIN_HOST), "listening");
t.teardown(() => {
  process.chdir("/");
  daemon.close().closeAllConnections();
});

const composeFiles = {
  staging: "services: {web: {image: web}}",
  shop: "services: {web: {image: web}}",
  broken: "services: [",
  plain: undefined,
  development: "\ufeff# skein: not-a-project\nservices: {db: {image: db}}",
};
for (const [name, content] of Object.entries(composeFiles)) {
  mkdirSync(join(root, name));
  writeFileSync(join(root, name, "value"), "text");
  if (content !== undefined) writeFileSync(join(root, name, "compose.yaml"), content);
}

async function run(line: string, folder: keyof typeof composeFiles = "staging") {
  const options = { folder: join(root, folder), on: "n1", env };
  const outcome = await runInProcess(makeProgram("0.0.0"), line.split(" "), options);
  process.exitCode = undefined;
  return { ...outcome, changes: changes.splice(0) };
}

function listCommands(command: Command): readonly Command[] {
  return command.commands.length === 0 ? [command] : command.commands.flatMap(listCommands);
}

t.test("every command that changes something has a row", async (t) => {
  const program = makeProgram("0.0.0");
  const covered = [...refused, ...others].map((line) => resolveCommand(program, line.split(" ")));
  const missing = listCommands(program)
    .filter((command) => !covered.includes(command) && !isReadOnlyCommand(command))
    .map((command) => commandPath(command).join(" "))
    .filter((name) => !queries.test(name));
  t.strictSame(missing, []);
});

t.test("without a terminal, a bare name does not reach another project", async (t) => {
  for (const line of [...refused, ...refusedAliases]) {
    const { status, output, changes } = await run(line);
    t.match(output, /write shop\/|add -n shop/, `${line}: says how to reach shop`);
    t.not(status, 0, `${line}: fails`);
    t.strictSame(changes, [], `${line}: changes nothing`);
  }
});

t.test("no other command touches another namespace", async (t) => {
  for (const line of others) {
    const { output, changes } = await run(line);
    t.notMatch(output, /unknown option|missing required|too many arguments/, `${line}: is valid`);
    const foreign = /shop|"namespace":"(?!staging)|\/(?:data|tls|site) /;
    t.notMatch(changes.join("\n"), foreign, `${line}: stays in staging`);
  }
  t.match((await run("run -d alpine:3")).changes.join(), '"namespace":"staging"');
});

t.test("a name that says its project, or a folder without another one, still works", async (t) => {
  for (const [line, folder, change] of [
    ["rm shop/web", "staging", "/services/shop/web"],
    ["rm shop_web", "staging", "/services/shop/web"],
    ["rm web -n shop", "staging", "/services/shop/web"],
    ["rm web", "shop", "/services/shop/web"],
    ["rm web", "plain", "/services/shop/web"],
    ["rm web", "development", "/services/shop/web"],
    ["secret rm tls -n shop", "staging", "/values/secret/tls"],
    ["secret rm tls", "shop", "/values/secret/tls"],
    ["volume rm data", "plain", "/volumes/data"],
    ["volume prune -y -A", "staging", "/volumes/data"],
    ["run -d alpine:3", "plain", '"namespace":"default"'],
  ] as const)
    t.match((await run(line, folder)).changes.join(), change, `${line} in ${folder}`);
  t.match(await run("ps web"), { status: 0, output: "using shop/web" }, "a script may still read");
});

t.test("an unreadable Compose file does not open the other projects", async (t) => {
  for (const line of ["rm web", "volume rm data", "secret rm tls", "volume prune -y"]) {
    const { output, changes } = await run(line, "broken");
    t.match(output, "Cannot read the project's name", line);
    t.strictSame(changes, [], line);
  }
});
