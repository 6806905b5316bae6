import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  closeSync,
  constants,
  lstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import type { ApiTransport } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { backup, restore } from "../../../src/cli/commands/cluster/backup.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { newestFormat, serializeDocument } from "../../../src/client/backup/backup-format.ts";
import { CodedError } from "../../../src/lib/index.ts";
import { defaultReplication } from "../../../src/model/spec/storage/protection-spec.ts";
import { serviceSpec, template } from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";
import { matchWhole } from "../../match-whole.ts";
import { statusWith } from "../views.ts";

type Call = { readonly method: string; readonly path: string; readonly body: unknown };

const services = [serviceSpec({ name: "web" }), serviceSpec({ name: "db" })];
const quotas = { team: { tasks: 20, memoryBytes: 2 ** 33 } };

/** Creates a session whose real client gets the canned responses in `given`. */
function clusterWith(directory: string, given: Readonly<Record<string, unknown>>) {
  const responses: typeof given = {
    "/v1/status": statusWith({ hasQuorum: true }),
    "/v1/values": [],
    "/v1/certificates/backup": {},
    ...given,
  };
  const calls: Call[] = [];
  const printed: string[] = [];
  const noted: string[] = [];
  const transport: ApiTransport = {
    async send({ method, path, body }) {
      calls.push({ method, path, body: body === undefined ? undefined : JSON.parse(String(body)) });
      const route = Object.keys(responses).find((start) =>
        [path, `${method} ${path}`].some((each) => each.startsWith(start)),
      );
      const response = JSON.stringify(responses[route ?? ""]);
      return {
        status: 200,
        lines: (async function* () {
          yield response;
        })(),
      };
    },
  };
  const session: Session = {
    client: createApiClient(transport),
    output: "table",
    environment: {},
    workingDirectory: directory,
    namespace: undefined,
    print: (text) => printed.push(text),
    note: (text) => noted.push(text),
    setExitCode: () => undefined,
    now: () => 0,
    signal: new AbortController().signal,
  };
  return { session, calls, printed, noted, changed: () => calls.filter(isChange) };
}

function isChange({ method, body }: Call): boolean {
  return method !== "GET" && (body as { dryRun?: boolean } | undefined)?.dryRun !== true;
}

const header = {
  clusterId: "c",
  index: 7,
  takenAt: "2026-01-01T00:00:00Z",
  isConfirmed: true,
  storage: [],
};
const unchanged = { "/v1/services": { index: 8, changes: [] } };
const team = { namespace: "team", services: 0, tasks: 0, cpuMillis: 0, memoryBytes: 0 };

async function takeBackup(
  directory: string,
  content: Readonly<Record<string, unknown>>,
  file = "all.json",
): Promise<string> {
  const { session, printed } = clusterWith(directory, { "/v1/backup": { ...header, ...content } });
  await backup(session, file, { secrets: false });
  return printed.join("");
}

t.test("backup saves services, quotas and the voter count, and restore applies them", async (t) => {
  const directory = t.testdir();
  const output = await takeBackup(directory, { services, quotas, maxVoters: 3 });
  t.match(output, "2 services, 1 quota, and the number of voters as of log index 7");
  t.equal(statSync(join(directory, "all.json")).mode & 0o777, 0o600);

  const { session, changed, printed } = clusterWith(directory, {
    ...unchanged,
    "/v1/namespaces/team": { ...team, quota: quotas.team },
    "/v1/namespaces": [],
    "/v1/voters": { index: 9 },
  });
  await restore(session, "all.json", { detach: true });
  matchWhole(t, changed(), [
    { path: /services/, body: { services: [{ name: "web" }, { name: "db" }] } },
    { path: /team/, body: quotas.team },
    { body: { maxVoters: 3 } },
  ]);
  t.match(printed.join(""), "quota of namespace team set\nmaximum number of voters set to 3\n");
});

t.test("a volume group is restored in one request with all of its volumes", async (t) => {
  const directory = t.testdir();
  const storage = Array.from({ length: 300 }, (_, i) => ({
    name: `v${i}`,
    kind: "volume",
    locations: [],
  }));
  const roles = { primary: "n1", standbys: [], inSync: [], retired: [] };
  const group = {
    id: "g",
    namespace: "shop",
    volumes: ["v0", "v299"],
    policy: defaultReplication,
    epoch: 1,
    origins: [],
    isActive: true,
    ...roles,
  };
  await takeBackup(directory, { services: [], storage, groups: [group] });
  const { session, changed } = clusterWith(directory, {
    "/v1/backup/storage": { unconfirmed: [] },
  });
  await restore(session, "all.json", { detach: true });
  t.strictSame(
    changed()[0]?.body,
    { records: [...storage.slice(0, 200), storage[299]], groups: [group] },
    "a group is not split between requests",
  );
});

const oneOffs = [
  serviceSpec({ name: "joined", template: template({ startsAttached: true }) }),
  serviceSpec({ name: "brief", removedAtEnd: true }),
];

t.test("backup omits runs that wait for a client or are removed at their end", async (t) => {
  const directory = t.testdir();
  t.match(
    await takeBackup(directory, { services: [...oneOffs, ...services] }),
    /^Saved 2 services as of/,
  );
  const text = readFileSync(join(directory, "all.json"), "utf8");
  t.strictSame(JSON.parse(text).services, services);
});

t.test("restore names the jobs that will run again before it changes anything", async (t) => {
  const directory = t.testdir();
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const schedule = { cron: "0 3 * * *", timezone: "UTC", overlap: "forbid", isSuspended: false };
  const jobs = [
    serviceSpec({ name: "migrate", mode }),
    serviceSpec({ name: "seed", mode }),
    serviceSpec({ name: "here", mode }),
    serviceSpec({ name: "stopped", mode, isStopped: true }),
    { ...serviceSpec({ name: "nightly", mode }), schedule },
  ];
  await takeBackup(directory, { services: [...services, ...jobs], finished: [] });
  const changes = [...services, ...jobs].map(({ namespace, name }) => {
    return { action: name === "here" ? "none" : "create", namespace, name, details: [] };
  });
  const { session, noted, changed } = clusterWith(directory, {
    "/v1/services": { index: 8, changes },
  });
  const note = (text: string) => {
    t.strictSame(changed(), []);
    noted.push(text);
  };
  await restore({ ...session, note }, "all.json", { detach: true });
  t.strictSame(noted, ["These jobs run again: shop/migrate, shop/seed\n"]);
});

t.test("restore creates finished jobs as finished, and says how to run them", async (t) => {
  const directory = t.testdir();
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  const finished = [{ namespace: "shop", name: "load", atMs: 5 }];
  await takeBackup(directory, { services: [serviceSpec({ name: "load", mode })], finished });
  const changes = [{ action: "create", namespace: "shop", name: "load", details: [] }];
  const { session, noted, calls } = clusterWith(directory, {
    "/v1/services": { index: 8, changes },
  });
  await restore(session, "all.json", { detach: true });
  t.match(noted.join(""), /^Finished jobs do not run again.*\n {2}skein job run shop\/load\n$/);
  const applied = calls.findLast(({ path }) => path.startsWith("/v1/services"));
  t.strictSame((applied?.body as { finished?: unknown } | undefined)?.finished, finished);
});

t.test("from a backup of 0.5, restore runs no job and no pre_start step", async (t) => {
  const directory = t.testdir();
  const { services: specs } = parseValid(`
name: shop
services:
  load: {image: app, deploy: {mode: replicated-job}}
  migrate: {image: app}
  web: {image: app, pre_start: [{command: seed}], depends_on: {migrate: {condition: service_completed_successfully}}}
`);
  await takeBackup(directory, { services: specs });
  const changes = specs.map(({ namespace, name }) => {
    return { action: "create", namespace, name, details: [] };
  });
  const { session, noted, changed } = clusterWith(directory, {
    "/v1/services": { index: 8, changes },
  });
  await restore(session, "all.json", { detach: true });
  const body = changed().at(-1)?.body as { finished?: unknown } | undefined;
  const jobs = ["load", "migrate", "web-pre-start-1"];
  t.strictSame(
    body?.finished,
    jobs.map((name) => ({ namespace: "shop", name, atMs: 0 })),
  );
  t.match(noted.join(""), /^The backup does not record.*\n( {2}skein job run shop\/\S+\n){3}$/);
});

t.test("restore does not wait for a job that already exists", async (t) => {
  const directory = t.testdir();
  const mode = { kind: "replicated-job", completions: 1, parallelism: 1, retries: 0 } as const;
  await takeBackup(directory, { services: [serviceSpec({ name: "here", mode })] });
  const changes = [{ action: "none", namespace: "shop", name: "here", details: [] }];
  const { session, calls } = clusterWith(directory, { "/v1/services": { index: 8, changes } });
  await restore(session, "all.json", {});
  t.ok(isChange(calls.at(-1) as Call), "no request follows the change");
});

t.test("restore accepts a backup of an earlier format", async (t) => {
  const about = { skeinBackup: 1, clusterId: "c", index: 1, takenAt: "" };
  const content = { ...about, services: [...services, ...oneOffs] };
  const hash = createHash("sha256").update(JSON.stringify(content)).digest("hex");
  const text = JSON.stringify({ ...content, checksum: `sha256:${hash}` });
  const directory = t.testdir({ "all.json": text });
  const { session, changed } = clusterWith(directory, unchanged);
  await restore(session, "all.json", { detach: true });
  matchWhole(t, changed(), [{ body: { services: [{ name: "web" }, { name: "db" }] } }]);
  matchWhole(
    t,
    changed(),
    [{ body: { services: { length: 2 } } }],
    "transient runs are not restored",
  );
  t.equal(changed().length, 1, "nothing else is changed");
});

t.test("restore reports an empty backup", async (t) => {
  const directory = t.testdir();
  t.match(await takeBackup(directory, { services: [] }), "0 services as of log index 7");
  const { session, changed, printed } = clusterWith(directory, {});
  await restore(session, "all.json", { detach: true });
  t.strictSame(printed, ["all.json contains no services.\n"]);
  t.strictSame(changed(), []);
});

t.test("restore does not replace a different quota", async (t) => {
  const directory = t.testdir();
  await takeBackup(directory, { services, quotas });
  const { session, changed } = clusterWith(directory, {
    ...unchanged,
    "/v1/namespaces": [{ ...team, quota: { tasks: 5 } }],
  });
  await t.rejects(restore(session, "all.json", { detach: true }), {
    code: "conflict",
    message: /Namespace team already has a different quota/,
  });
  t.strictSame(changed(), []);
});

async function expectRejection(t: Test, directory: string, name: string): Promise<string> {
  const { session, calls } = clusterWith(directory, {});
  const error = await restore(session, name, { detach: true }).catch((thrown: unknown) => thrown);
  t.strictSame(calls, [], `${name}: no request was sent`);
  t.match(error, { code: "usage" }, name);
  return error instanceof Error ? error.message : "";
}

t.test("restore rejects an invalid file with its name and the reason", async (t) => {
  const directory = t.testdir();
  await takeBackup(directory, { services, quotas, maxVoters: 5 });
  const whole = readFileSync(join(directory, "all.json"), "utf8");
  const newer = { ...JSON.parse(whole), skeinBackup: newestFormat + 1, checksum: undefined };
  const hash = createHash("sha256").update(JSON.stringify(newer)).digest("hex");
  const files = {
    "truncated.json": whole.slice(0, -100),
    "empty.json": "",
    "other.json": "{}",
    "list.json": "[1, 2]",
    "text.json": "not JSON",
    "utf16.json": Buffer.from(`\ufeff${whole}`, "utf16le"),
    "newer.json": JSON.stringify({ ...newer, checksum: `sha256:${hash}` }),
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
  mkdirSync(join(directory, "directory.json"));
  const reasons: Readonly<Record<string, RegExp>> = {
    "truncated.json": /truncated, damaged/,
    "empty.json": /it is empty/,
    "other.json": /it is not a backup/,
    "list.json": /it is not a backup/,
    "text.json": /or not a backup file/,
    "utf16.json": /it is not UTF-8 text. If a program has .* converted it, undo that/,
    "newer.json": new RegExp(
      `newer version of Skein .format ${newestFormat + 1}; this version reads up to ${newestFormat}`,
    ),
    "directory.json": /it is a directory/,
    "missing.json": /it does not exist/,
  };
  for (const [name, reason] of Object.entries(reasons)) {
    const text = await expectRejection(t, directory, name);
    t.match(text, reason);
    t.match(text, new RegExp(`Cannot restore ${name}: .* Nothing was changed.$`));
  }
});

t.test("restore detects a single corrupted character", async (t) => {
  const directory = t.testdir();
  await takeBackup(directory, { services: [serviceSpec({ name: "web" })], quotas });
  const whole = readFileSync(join(directory, "all.json"), "utf8");
  for (let position = 0; position < whole.length; position += 7) {
    const character = whole[position] ?? "";
    if (/\s/.test(character)) continue; // Whitespace is insignificant.
    const damaged = `${whole.slice(0, position)}${character === "a" ? "b" : "a"}${whole.slice(position + 1)}`;
    writeFileSync(join(directory, "damaged.json"), damaged);
    t.match(
      await expectRejection(t, directory, "damaged.json"),
      /damaged|not a backup/,
      String(position),
    );
  }
});

t.test("backup reports a write error and leaves no file", async (t) => {
  const directory = t.testdir({ "all.json": {} });
  await t.rejects(takeBackup(directory, { services }), { message: /Cannot write .*all\.json/ });
  t.strictSame(readdirSync(directory), ["all.json"]);
});

t.test("backup writes into a pipe without replacing it", async (t) => {
  const directory = t.testdir();
  const pipe = join(directory, "pipe");
  execFileSync("mkfifo", [pipe]);
  const descriptor = openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK);
  t.teardown(() => closeSync(descriptor));
  await takeBackup(directory, { services }, "pipe");
  t.ok(statSync(pipe).isFIFO());
  const bytes = Buffer.alloc(65_536);
  const text = bytes.toString("utf8", 0, readSync(descriptor, bytes));
  matchWhole(t, JSON.parse(text), { services: [{ name: "web" }, { name: "db" }] });
});

t.test("backup follows a symbolic link, even a dangling one", async (t) => {
  const directory = t.testdir({ kept: { "old.json": "old" }, links: {} });
  for (const name of ["old.json", "new.json"]) {
    const link = join(directory, "links", name);
    symlinkSync(`../kept/${name}`, link);
    await takeBackup(directory, { services }, `links/${name}`);
    t.ok(lstatSync(link).isSymbolicLink(), name);
    t.match(readFileSync(join(directory, "kept", name), "utf8"), "skeinBackup");
  }
  symlinkSync("round", join(directory, "round"));
  await t.rejects(takeBackup(directory, { services }, "round"), {
    message: /too many levels of symbolic links/,
  });
});

t.test("backup to stdout prints nothing else there", async (t) => {
  for (const name of ["-", "/dev/stdout"]) {
    const responses = { "/v1/backup": { ...header, services } };
    const { session, printed, noted } = clusterWith(t.testdir(), responses);
    await backup(session, name, { secrets: false });
    matchWhole(t, JSON.parse(printed.join("")), { services: [{ name: "web" }, { name: "db" }] });
    matchWhole(t, noted, [/^Saved 2 services as of log index 7 in this backup/, /not encrypted/]);
  }
});

t.test("restore reads from a pipe, and Ctrl-C interrupts the read", async (t) => {
  const directory = t.testdir();
  await takeBackup(directory, { services });
  const pipe = join(directory, "pipe");
  execFileSync("mkfifo", [pipe]);
  const reading = () => openSync(pipe, constants.O_RDWR | constants.O_NONBLOCK);

  const descriptor = reading();
  writeFileSync(descriptor, readFileSync(join(directory, "all.json")));
  const { session, changed } = clusterWith(directory, unchanged);
  const restored = restore(session, "pipe", { detach: true });
  closeSync(descriptor);
  await restored;
  matchWhole(t, changed(), [{ body: { services: [{ name: "web" }, { name: "db" }] } }]);

  const silent = reading();
  t.teardown(() => closeSync(silent));
  const stop = new AbortController();
  const waiting = restore({ ...session, signal: stop.signal }, "pipe", { detach: true });
  stop.abort(new Error("Ctrl-C"));
  await t.rejects(waiting, { message: /Ctrl-C|aborted/ });
});

t.test("a restore brings back owners, except those that the cluster has recorded", async (t) => {
  const directory = t.testdir();
  const [lost, kept] = ["a.example", "b.example"].map((name) => ({
    kind: "host",
    name,
    namespace: "blog",
  }));
  await takeBackup(directory, { services, owners: [lost, kept] });
  const { session, changed } = clusterWith(directory, {
    ...unchanged,
    "GET /v1/owners": [{ ...kept, namespace: "shop", usedBy: [] }],
    "/v1/owners": { index: 9 },
  });
  await restore(session, "all.json", { detach: true });
  t.strictSame(changed().at(-1)?.body, { owners: [lost] });
});

const withPassword = serviceSpec({
  name: "db",
  template: template({ environment: { POSTGRES_PASSWORD: "hunter2", COLOUR: "green" } }),
});

t.test("backup without a passphrase or --no-secrets is refused, and writes nothing", async (t) => {
  const directory = t.testdir();
  const { session } = clusterWith(directory, { "/v1/backup": { ...header, services } });
  await t.rejects(backup(session, "all.json"), { code: "usage", message: /needs a passphrase/ });
  t.strictSame(readdirSync(directory), []);
});

t.test("backup says which passwords are readable, and that volumes are absent", async (t) => {
  const storage = [{ name: "shop_data", kind: "volume", locations: [] }];
  const responses = { "/v1/backup": { ...header, storage, services: [withPassword] } };
  const { session, noted } = clusterWith(t.testdir(), responses);
  await backup(session, "all.json", { secrets: false });
  matchWhole(t, noted, [
    /not encrypted.* such as POSTGRES_PASSWORD of shop\/db\. To/,
    /does not hold the data of volumes/,
  ]);
});

t.test("backup fails if the token may not read a part of the state", async (t) => {
  const responses = { "/v1/backup": { ...header, services, hasObjects: true } };
  const { session } = clusterWith(t.testdir(), responses);
  const call = session.client.call.bind(session.client);
  session.client.call = async (route, request) => {
    if (route === "backupObjects") throw new CodedError("forbidden", "It needs an admin.");
    return await call(route, request);
  };
  await t.rejects(backup(session, "all.json", { secrets: false }), {
    code: "failed",
    message: /incomplete/,
  });
});

t.test("a passphrase encrypts the whole file, and only it opens the file", async (t) => {
  const directory = t.testdir({ phrase: "open sesame", wrong: "open barley" });
  const source = clusterWith(directory, { "/v1/backup": { ...header, services: [withPassword] } });
  await backup(source.session, "all.json", { passphraseFile: "phrase" });
  t.strictSame(source.noted, []);
  const { checksum: _checksum, ...file } = JSON.parse(
    readFileSync(join(directory, "all.json"), "utf8"),
  );
  t.strictSame(Object.keys(file), ["skeinBackup", "lock", "encrypted"]);
  t.notOk(Buffer.from(file.encrypted.box, "base64").includes("hunter2"));

  const altered = { ...file, encrypted: { ...file.encrypted, box: `AAAA${file.encrypted.box}` } };
  writeFileSync(join(directory, "altered.json"), serializeDocument(altered));
  const { session, changed } = clusterWith(directory, unchanged);
  const open = (name: string, flags = {}) => restore(session, name, { detach: true, ...flags });
  await t.rejects(open("all.json"), /it is encrypted. Give its passphrase/);
  await t.rejects(open("all.json", { passphraseFile: "wrong" }), /Wrong passphrase/);
  await t.rejects(open("altered.json", { passphraseFile: "phrase" }), /changed after it was/);
  t.strictSame(changed(), []);
  await open("all.json", { passphraseFile: "phrase" });
  t.strictSame(changed()[0]?.body, { services: [withPassword], dryRun: false });
});
