import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import t, { type Test } from "tap";
import { containerLabels } from "../../../src/agent/runtime/index.ts";
import { chooseRuntime } from "../../../src/agent/runtime/io/choose-runtime.ts";
import { rejoin } from "../../../src/cli/install/rejoin.ts";
import { mergeInstalledVariables } from "../../../src/cli/install/variables.ts";
import type { Session } from "../../../src/cli/session/session.ts";
import { standBack } from "../../../src/daemon/stand-back.ts";
import { Cell, type NodeId, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import { addressFileName } from "../../../src/node/identity/duplicate-guard.ts";
import { finishRejoin, prepareRejoin } from "../../../src/node/identity/rejoin.ts";
import { isMarkedStale, markStale } from "../../../src/node/identity/stale-disk/stale-marker.ts";
import { resolveNodePaths } from "../../../src/node/paths.ts";
import { createNodeAdmitter } from "../../../src/node/pki/admit.ts";
import { hashSecret } from "../../../src/node/pki/tokens.ts";
import { readSettings } from "../../../src/node/settings.ts";
import { lockDirectory } from "../../../src/raft/io/directory-lock.ts";
import { encodeToken } from "../../../src/transport/index.ts";
import { startLibp2pNetwork } from "../../../src/transport/io/libp2p-network.ts";
import {
  caFingerprint,
  createClusterCredentials,
} from "../../../src/transport/io/pki/credentials.ts";
import { type Identity, loadOrCreateIdentity } from "../../../src/transport/io/pki/identity.ts";
import { containerRequest, taskTemplate } from "../../agent/runtime/container-runtime.contract.ts";
import { applyAll, clusterOf } from "../../builders.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { newIdentity, startJoinService } from "../../transport/real-nodes.ts";
import { quietSession, statusWith } from "../views.ts";

const secret = "the-secret-of-the-token";
const expiresAtMs = 4e12;

/** Starts a voter on loopback that admits nodes, and takes every other node for down. */
async function startSeed(t: Test, identity: Identity) {
  const self = identity.nodeId;
  const credentials = await createClusterCredentials({ clusterId: "c1", self, nowMs: Date.now() });
  const network = await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: () => undefined,
    members: new Cell<ReadonlySet<NodeId>>(new Set([self])),
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  t.teardown(() => network[Symbol.asyncDispose]());
  const secretHash = hashSecret(secret);
  const stored = { id: "ab", role: "node", secretHash, expiresAtMs, createdAtMs: 0 } as const;
  const state = new Cell(applyAll([{ kind: "put_token", token: stored }], clusterOf("n1")));
  const admit = createNodeAdmitter({
    state,
    submit: async (command) => {
      const { state: next, outcome } = apply(state.get(), state.get().index + 1, command);
      state.set(next);
      return outcome;
    },
    isDown: async () => true,
    now: () => 0,
  });
  startJoinService(network, { identity, holds: credentials, admit });
  const token = encodeToken({
    clusterId: "c1",
    role: "node",
    tokenId: stored.id,
    secret,
    clusterPublicKey: credentials.clusterPublicKey,
    caFingerprint: caFingerprint(credentials.caPem),
    expiresAtMs,
  });
  return { state, token, address: `127.0.0.1:${network.listenPort}` };
}

/** A host that stands back with the key of n2, while the cluster gets no response from n2. */
async function createClone(t: Test) {
  const { state, token, address } = await startSeed(t, await newIdentity(t));
  const dataDir = shortDirectory(t);
  const host = { dataDir, listen: "127.0.0.1:7946", names: "off", runtime: "process" };
  const flags = { ...host, name: "n2", join: address, token };
  await prepareRejoin(readSettings(flags, {}), new AbortController());
  await finishRejoin(dataDir);
  markStale(dataDir, "a test says so");
  const { nodeId } = await loadOrCreateIdentity(dataDir);
  return {
    dataDir,
    settings: readSettings(flags, {}),
    hasOriginal: () => state.get().nodes.has(nodeId),
    listNames: () => [...state.get().nodes.values()].map(({ name }) => name).sort(),
    run: (more: Parameters<typeof rejoin>[1], terminal: Partial<Session> = {}) => {
      const session = quietSession({} as Session["client"], terminal);
      return rejoin(session, { ...flags, ...more }, { root: "", options: [] });
    },
  };
}

t.test("a rejoin removes a silent node of the same name only when confirmed", async (t) => {
  const { dataDir, hasOriginal, listNames, run } = await createClone(t);
  await t.rejects(run({}), { code: "usage", message: /still has a node n2.*--name.*--yes/s });

  const notes: string[] = [];
  const note = (text: string) => void notes.push(text);
  await t.rejects(run({}, { note, ask: async () => "n" }), { code: "interrupted" });
  t.match(notes.join(""), /removes it for good.*may only be switched off or cut off/s);
  t.ok(hasOriginal());
  t.ok(isMarkedStale(dataDir), "the host is unchanged too");

  await run({}, { ask: async () => "y" });
  t.notOk(hasOriginal());
  t.strictSame(listNames(), ["n1", "n2"]);
});

t.test("a script confirms the removal with --yes", async (t) => {
  const { hasOriginal, listNames, run } = await createClone(t);
  await run({ yes: true });
  t.notOk(hasOriginal());
  t.strictSame(listNames(), ["n1", "n2"]);
});

t.test("a clone with another name needs no confirmation, and removes nothing", async (t) => {
  const { listNames, run } = await createClone(t);
  await run({ name: "n3" });
  t.strictSame(listNames(), ["n1", "n2", "n3"]);
});

t.test("a rejoin changes nothing in a directory that is not its to change", async (t) => {
  const { dataDir, hasOriginal, run } = await createClone(t);
  const { log, apiSocket } = resolveNodePaths(dataDir);
  await t.rejects(run({ yes: true, dataDir: shortDirectory(t) }), /has no data of a node/);
  mkdirSync(log, { recursive: true });
  {
    using _daemon = lockDirectory(log);
    await t.rejects(run({ yes: true }), /The daemon is running/);
  }
  {
    await using daemon = createServer((_, response) =>
      response.end(JSON.stringify(statusWith({ hasQuorum: true }))),
    );
    await once(daemon.listen(apiSocket), "listening");
    await t.rejects(run({ yes: true }), /The daemon is running/, "it responds");
  }
  t.capture(process as Required<typeof process>, "getuid", () => 4711);
  await t.rejects(run({ yes: true }), /belongs to user \d+. Run this command as that user/);
  t.ok(hasOriginal());
});

/** A clone with a running container, on a host where its original may run too. */
async function createCloneWithContainer(
  t: Test,
  { isOriginalRunning }: { isOriginalRunning: boolean },
) {
  const clone = await createClone(t);
  const { data, containers } = resolveNodePaths(clone.dataDir);
  const identity = await loadOrCreateIdentity(data);
  if (isOriginalRunning)
    writeFileSync(join(data, addressFileName), (await startSeed(t, identity)).address);
  const { signal } = new AbortController();
  const owner = { nodeId: identity.nodeId, clusterId: "c1", dataDir: containers };
  const open = async () => {
    const options = { ...owner, logger: silentLogger, clock: systemClock, signal };
    return (await chooseRuntime("process", options)).runtime;
  };
  const runtime = await open();
  const request = containerRequest(taskTemplate({ image: "/bin/sleep", command: ["600"] }));
  const labels = {
    ...request.labels,
    [containerLabels.nodeId]: owner.nodeId,
    [containerLabels.clusterId]: "c1",
  };
  const id = await runtime.run({ ...request, labels }, { signal });
  await runtime[Symbol.asyncDispose]();
  /** Returns whether the container was still running. */
  const stopContainer = async () => {
    await using reopened = await open();
    const found = await reopened.list({ signal });
    const isRunning = found.some(({ state }) => state.kind === "running");
    if (isRunning) await reopened.stop(id, { graceMs: 0, signal });
    return isRunning;
  };
  return { ...clone, stopContainer };
}

for (const isOriginalRunning of [true, false]) {
  const outcome = isOriginalRunning
    ? "leaves the containers of its original on this host"
    : "stops its own containers";

  t.test(`a clone that stands back ${outcome}`, async (t) => {
    const { settings, stopContainer } = await createCloneWithContainer(t, { isOriginalRunning });
    await standBack(settings, silentLogger);
    t.equal(await stopContainer(), isOriginalRunning);
  });

  t.test(`a clone that rejoins ${outcome}`, async (t) => {
    const { run, stopContainer } = await createCloneWithContainer(t, { isOriginalRunning });
    await run({ name: "n3" });
    t.equal(await stopContainer(), isOriginalRunning);
  });
}

t.test("a rejoin of another data directory does not act on the installed service", async (t) => {
  const installed = { SKEIN_DATA_DIR: "/srv/a", SKEIN_NAME: "n1", SKEIN_TOKEN_FILE: "/gone" };
  t.equal(mergeInstalledVariables(installed, { SKEIN_DATA_DIR: "/srv/b" }), undefined);
  t.strictSame(mergeInstalledVariables(installed, { SKEIN_JOIN: "n2" }), {
    SKEIN_DATA_DIR: "/srv/a",
    SKEIN_NAME: "n1",
    SKEIN_JOIN: "n2",
  });
});
