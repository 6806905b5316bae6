import t from "tap";
import { Cell, CodedError, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { type ClusterState, emptyClusterState } from "../../../src/model/state/index.ts";
import type { Keyring } from "../../../src/model/state/keys/keyring.ts";
import { startCertificateLoop } from "../../../src/node/pki/certificate-loop.ts";
import { lacksHost } from "../../../src/transport/io/pki/certificate-hosts.ts";
import {
  type Credentials,
  createClusterCredentials,
  issueNodeCertificates,
  readCredentialValidity,
} from "../../../src/transport/io/pki/credentials.ts";
import { createTrustRoot, listRoots } from "../../../src/transport/io/pki/trust-roots.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { matchWhole } from "../../match-whole.ts";

const n1 = nodeId("n1");
const hourMs = 3_600_000;
const lifetimeMs = 90 * hourMs;

async function startCertificates(aheadMs = 0, overrides: Partial<Credentials> = {}) {
  const real = new VirtualClock(Date.UTC(2026, 0, 1));
  /** How far the node's wall clock is ahead. */
  const wall = { aheadMs };
  const clock = {
    now: () => real.now() + wall.aheadMs,
    monotonic: () => real.monotonic(),
    sleep: real.sleep.bind(real),
    advance: real.advance.bind(real),
  };
  const cluster = await createClusterCredentials({
    clusterId: "c1",
    self: n1,
    hosts: ["192.0.2.1"],
    nowMs: clock.now(),
    lifetimeMs,
  });
  const credentials = new Cell<Credentials>({ ...cluster, ...overrides });
  const voters = {
    isReachable: true,
    keys: [cluster],
    requests: 0,
    aheadMs: undefined as number | undefined,
    inFlight: Promise.resolve<unknown>(undefined),
  };
  const saved: Credentials[] = [];
  const inProxy: Credentials[] = [];
  const proxy = { isAvailable: true, retirements: 0 };
  const state = new Cell(stateWithAddress("192.0.2.1:7946"));
  const loop = startCertificateLoop({
    self: n1,
    state,
    listHosts: () => [],
    onRootRetired: () => {
      proxy.retirements += 1;
    },
    credentials,
    joinService: {
      renew: async ({ publicKeyPem, hosts, clusterPublicKey }) => {
        voters.requests += 1;
        const signer = voters.keys.find((held) => held.clusterPublicKey === clusterPublicKey);
        if (!voters.isReachable || !signer) throw new CodedError("no_quorum", "No voter answers.");
        const nowMs = real.now() + (voters.aheadMs ?? wall.aheadMs);
        const issued = issueNodeCertificates(signer, {
          hosts,
          nodeId: n1,
          publicKeyPem,
          nowMs,
          lifetimeMs,
        });
        voters.inFlight = issued;
        return await issued;
      },
    },
    save: (renewed) => saved.push(renewed),
    configureProxy: async (latest) => {
      if (!proxy.isAvailable) throw new Error("The proxy process is starting. Try again shortly.");
      inProxy.push(latest);
    },
    clock,
    logger: silentLogger,
  });
  const hours = async (count: number) => {
    for (let hour = 0; hour < count; hour += 1) {
      await clock.advance(hourMs);
      // Signing takes real time.
      await voters.inFlight;
      await clock.advance(0);
    }
  };
  /** Advances past the loop's next poll. */
  const nextPoll = async () => {
    await clock.advance(10_000);
    await voters.inFlight;
    await clock.advance(0);
  };
  return {
    cluster,
    state,
    clock,
    wall,
    credentials,
    voters,
    saved,
    inProxy,
    proxy,
    loop,
    hours,
    nextPoll,
  };
}

function stateWithAddress(address: string): ClusterState {
  const node = { id: n1, name: "n1", address, labels: {}, admittedAtMs: 0 };
  return { ...emptyClusterState, nodes: new Map([[n1, { ...node, eligibility: "active" }]]) };
}

t.test("a stored certificate of 0.3 is replaced at once", async (t) => {
  const { credentials, voters, loop, hours, nextPoll } = await startCertificates(0, {
    clientCaPem: undefined,
  });
  await nextPoll();
  t.ok(credentials.get().clientCaPem);
  await hours(2);
  t.equal(voters.requests, 1);
  await loop[Symbol.asyncDispose]();
});

t.test("a node whose address changes gets a certificate for it", async (t) => {
  const { state, credentials, loop, nextPoll } = await startCertificates();
  for (const host of ["192.0.2.2", "n1.example.com"]) {
    state.set(stateWithAddress(`${host}:7946`));
    await nextPoll();
    t.notOk(lacksHost(credentials.get().tlsCertificatePem, host));
  }
  await loop[Symbol.asyncDispose]();
});

async function startRotation() {
  const node = await startCertificates();
  const { cluster, state, voters, inProxy, loop, nextPoll } = node;
  const { root, key } = await createTrustRoot({ clusterId: "c1", generation: 1, signer: cluster });
  const old = { generation: 0, clusterPublicKey: cluster.clusterPublicKey, caPem: cluster.caPem };
  const keyrings = {
    trusting: { version: 1, lastGeneration: 1, previous: [], active: old, next: root },
    switched: { version: 2, lastGeneration: 1, previous: [old], active: root },
    retired: { version: 3, lastGeneration: 1, previous: [], active: root },
  } satisfies Record<string, Keyring>;
  /** Returns what the proxy has afterwards, and the version that the node confirms. */
  const enter = async (phase: keyof typeof keyrings) => {
    state.set({ ...state.get(), keyring: keyrings[phase] });
    await nextPoll();
    await nextPoll();
    const latest = inProxy.at(-1) ?? cluster;
    const trusted = listRoots(latest).map(({ generation }) => generation);
    return { trusted, issuer: latest.generation, confirmed: loop.rootsRevision.get() };
  };
  return { ...node, enter, shareKey: () => voters.keys.push({ ...cluster, ...root, ...key }) };
}

t.test("a node confirms each phase of a rotation once its proxy has it", async (t) => {
  const { enter, shareKey, proxy, loop } = await startRotation();
  t.strictSame(await enter("trusting"), { trusted: [0, 1], issuer: 0, confirmed: 0 });
  shareKey();
  t.strictSame(await enter("trusting"), { trusted: [0, 1], issuer: 0, confirmed: 1 });
  proxy.isAvailable = false;
  t.strictSame(await enter("switched"), { trusted: [0, 1], issuer: 0, confirmed: 1 });
  proxy.isAvailable = true;
  t.strictSame(await enter("switched"), { trusted: [0, 1], issuer: 1, confirmed: 2 });
  t.equal(proxy.retirements, 0);
  const retired = { trusted: [1], issuer: 1, confirmed: 3 };
  t.strictSame(await enter("retired"), retired);
  t.equal(proxy.retirements, 1);
  t.strictSame(await enter("trusting"), retired, "replaying the log brings no root back");
  await loop[Symbol.asyncDispose]();
});

t.test("a node that missed a rotation goes straight to the new root", async (t) => {
  const { enter, shareKey, loop } = await startRotation();
  shareKey();
  t.strictSame(await enter("retired"), { trusted: [1], issuer: 1, confirmed: 3 });
  await loop[Symbol.asyncDispose]();
});

t.test("certificates and the TLS key are renewed after a third of their lifetime", async (t) => {
  const { clock, credentials, voters, saved, inProxy, loop, hours } = await startCertificates();
  const first = credentials.get();
  await hours(29);
  t.equal(voters.requests, 0);
  await hours(2);
  t.equal(voters.requests, 1, "once");
  t.equal(saved.length, 1);
  t.strictSame(inProxy, saved);
  t.equal(credentials.get(), saved[0]);
  t.not(credentials.get().tlsKeyPem, first.tlsKeyPem);
  t.not(credentials.get().membership, first.membership);
  t.ok(readCredentialValidity(credentials.get()).untilMs - clock.now() > 88 * hourMs);
  t.strictSame(loop.warnings(), []);
  await loop[Symbol.asyncDispose]();
});

t.test("a failed renewal is retried, and raises a warning before expiry", async (t) => {
  const { credentials, voters, loop, hours } = await startCertificates();
  voters.isReachable = false;
  await hours(40);
  t.ok(voters.requests > 5, `${voters.requests} requests`);
  t.strictSame(loop.warnings(), [], "no warning yet");
  await hours(25);
  matchWhole(t, loop.warnings(), [
    { message: /end at .* have not been renewed.*No voter answers/ },
  ]);
  await hours(30);
  matchWhole(t, loop.warnings(), [{ message: /ended at/ }]);
  voters.isReachable = true;
  await hours(1);
  t.strictSame(loop.warnings(), [], "renewal also works after expiry");
  t.ok(readCredentialValidity(credentials.get()));
  await loop[Symbol.asyncDispose]();
});

t.test("an unavailable proxy gets the new certificates later", async (t) => {
  const { credentials, voters, saved, inProxy, proxy, loop, hours } = await startCertificates();
  proxy.isAvailable = false;
  await hours(31);
  t.equal(saved.length, 1);
  t.equal(inProxy.length, 0);
  proxy.isAvailable = true;
  await hours(1);
  t.strictSame(inProxy, [credentials.get()]);
  t.equal(voters.requests, 1, "without another renewal");
  await loop[Symbol.asyncDispose]();
});

t.test("certificates issued under a wrong clock are renewed once it is corrected", async (t) => {
  for (const aheadMs of [8 * hourMs, 3 * 8_760 * hourMs, -95 * hourMs]) {
    const { clock, wall, credentials, voters, inProxy, loop, nextPoll } =
      await startCertificates(aheadMs);
    await nextPoll();
    t.equal(voters.requests, 0, "they are fresh by the wrong clock");
    wall.aheadMs = 0;
    await nextPoll();
    t.equal(voters.requests, 1, `${aheadMs / hourMs} h ahead`);
    const { fromMs, untilMs } = readCredentialValidity(credentials.get());
    t.ok(fromMs <= clock.now() && untilMs > clock.now());
    t.strictSame(inProxy, [credentials.get()]);
    await nextPoll();
    t.equal(voters.requests, 1, "once");
    await loop[Symbol.asyncDispose]();
  }
});

t.test("renewals are rate-limited while the voters' clock differs", async (t) => {
  const { voters, wall, loop, hours, nextPoll } = await startCertificates();
  voters.aheadMs = 0;
  wall.aheadMs = -48 * hourMs;
  await nextPoll();
  t.equal(voters.requests, 1);
  await hours(10);
  t.ok(voters.requests <= 11, `${voters.requests} requests`);
  wall.aheadMs = 0;
  const before = voters.requests;
  await hours(2);
  t.equal(voters.requests, before, "the last certificates are now fresh");
  await loop[Symbol.asyncDispose]();
});
