import net from "node:net";
import tls from "node:tls";
import { pack, unpack } from "msgpackr";
import type { Test } from "tap";
import t from "tap";
import {
  Cell,
  CodedError,
  type NodeId,
  seededRandom,
  silentLogger,
  whenCell,
} from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { isCertificateForNode } from "../../src/proxy/index.ts";
import { encodeToken, type PeerNetwork } from "../../src/transport/index.ts";
import { joinCluster } from "../../src/transport/io/join/join.ts";
import type { NodeAdmission } from "../../src/transport/io/join/join-messages.ts";
import { createLibp2pHost } from "../../src/transport/io/libp2p-host.ts";
import { startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import { toMultiaddr } from "../../src/transport/io/peer-address.ts";
import {
  type Credentials,
  caFingerprint,
  createClusterCredentials,
  generateTlsKey,
  readCredentialValidity,
  verifyMembership,
} from "../../src/transport/io/pki/credentials.ts";
import type { Identity } from "../../src/transport/io/pki/identity.ts";
import { seal } from "../../src/transport/io/pki/seal.ts";
import { sendUnaryRequest, serveUnaryRequest } from "../../src/transport/io/unary-request.ts";
import { matchWhole } from "../match-whole.ts";
import { issueCredentials, newIdentity, startJoinService } from "./real-nodes.ts";
import { findSigner, issuePhases, newRoot, oldRoot, type Phase } from "./rotation-phases.ts";

const never = new AbortController().signal;
const soon = () => AbortSignal.timeout(20_000);
const secret = "the-secret-of-the-token";
const dayMs = 86_400_000;

/** Starts a node with its own view of the membership. */
async function startNode(
  t: Test,
  { identity, credentials }: { readonly identity: Identity; readonly credentials: Credentials },
) {
  const members = new Cell<ReadonlySet<NodeId>>(new Set());
  const removed = new Cell<ReadonlySet<NodeId>>(new Set());
  const removalReportedBy = new Cell<NodeId | undefined>(undefined);
  const addresses = new Map<NodeId, string>();
  const network = await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: (node) => addresses.get(node),
    members,
    removed,
    onRemoved: (by) => removalReportedBy.set(by),
    clock: systemClock,
    random: seededRandom(3),
    logger: silentLogger,
  });
  t.teardown(() => network[Symbol.asyncDispose]());
  const addMember = (other: { readonly network: PeerNetwork; readonly address: string }) => {
    addresses.set(other.network.self, other.address);
    members.set(new Set([...members.get(), other.network.self]));
  };
  const address = `127.0.0.1:${network.listenPort}`;
  return { network, members, removed, removalReportedBy, addresses, address, identity, addMember };
}

async function startSeed(t: Test, damage: { readonly caKeyPem?: string } = {}) {
  const identity = await newIdentity(t);
  const self = identity.nodeId;
  const credentials = await createClusterCredentials({ clusterId: "c1", self, nowMs: Date.now() });
  const seed = await startNode(t, { identity, credentials });
  const admissions: NodeAdmission[] = [];
  const formerMembers = new Set<NodeId>();
  const joinService = startJoinService(seed.network, {
    identity,
    holds: { ...credentials, ...damage },
    voters: () => [self],
    isMember: (node) => !formerMembers.has(node),
    admit: async (admission) => {
      admissions.push(admission);
      if (admission.tokenId === "e0") throw new CodedError("token_invalid", "The token expired.");
      if (admission.tokenId === "f0") throw new CodedError("no_quorum", "There is no leader.");
      if (admission.secret !== secret) throw new CodedError("token_invalid", "Wrong secret.");
      return [{ nodeId: self, address: seed.address }];
    },
  });
  return { ...seed, credentials, admissions, formerMembers, joinService };
}

/** Two nodes of one cluster that know nothing of each other yet. */
async function startTwo(t: Test) {
  const seed = await startSeed(t);
  const identity = await newIdentity(t);
  const credentials = await issueCredentials(seed.credentials, identity.nodeId);
  const other = await startNode(t, { identity, credentials });
  return { seed, other: { ...other, credentials } };
}

function tokenFor(credentials: Credentials, overrides: Partial<Parameters<typeof encodeToken>[0]>) {
  return encodeToken({
    clusterId: credentials.clusterId,
    role: "node",
    tokenId: "ab",
    secret,
    clusterPublicKey: credentials.clusterPublicKey,
    caFingerprint: caFingerprint(credentials.caPem),
    expiresAtMs: 4e12,
    ...overrides,
  });
}

async function joinWith(
  t: Test,
  options: { readonly seeds: readonly string[]; readonly token: string },
) {
  const identity = await newIdentity(t);
  const joined = await joinCluster({
    ...options,
    identity,
    name: "joiner",
    advertise: undefined,
    port: 7946,
    labels: { zone: "a" },
    rules: 1,
    signal: never,
  });
  return { ...joined, identity };
}

t.test(
  "a joining node receives a certificate for its own key from the token's cluster",
  async (t) => {
    const seed = await startSeed(t);
    const token = tokenFor(seed.credentials, {});
    const silent = net.createServer();
    silent.listen(0, "127.0.0.1");
    await new Promise((resolve) => silent.once("listening", resolve));
    silent.close();
    const { credentials, identity, address } = await joinWith(t, {
      seeds: ["127.0.0.1:1", "no address", seed.address],
      token,
    });
    t.equal(address, "127.0.0.1:7946", "the address as the seed sees it");
    matchWhole(t, seed.admissions, [
      { nodeId: identity.nodeId, name: "joiner", address, labels: { zone: "a" }, tokenId: "ab" },
    ]);
    const { membership, clusterPublicKey } = credentials;
    t.equal(verifyMembership(membership, clusterPublicKey), identity.nodeId);
    t.same(credentials.seeds, [{ nodeId: seed.identity.nodeId, address: seed.address }]);

    const server = tls.createServer({
      key: credentials.tlsKeyPem,
      cert: credentials.tlsCertificatePem,
      ca: credentials.caPem,
      requestCert: true,
      minVersion: "TLSv1.3",
    });
    server.listen(0, "127.0.0.1");
    t.teardown(() => server.close());
    await new Promise((resolve) => server.once("listening", resolve));
    const listening = server.address();
    if (listening === null || typeof listening === "string") throw new Error("no port");
    const requested = new Promise<tls.TLSSocket>((resolve) =>
      server.once("secureConnection", resolve),
    );
    const socket = tls.connect({
      host: "127.0.0.1",
      port: listening.port,
      key: seed.credentials.tlsKeyPem,
      cert: seed.credentials.tlsCertificatePem,
      ca: seed.credentials.caPem,
      checkServerIdentity: () => undefined,
    });
    await new Promise((resolve, reject) => {
      socket.once("secureConnect", resolve);
      socket.once("error", reject);
    });
    t.ok(isCertificateForNode(socket.getPeerCertificate(), identity.nodeId));
    t.notOk(isCertificateForNode(socket.getPeerCertificate(), seed.identity.nodeId));
    t.ok(isCertificateForNode((await requested).getPeerCertificate(), seed.identity.nodeId));
    socket.destroy();
  },
);

t.test("an invalid join is rejected with the reason", async (t) => {
  const seed = await startSeed(t);
  const other = await startSeed(t);
  const cases: readonly (readonly [
    name: string,
    overrides: Parameters<typeof tokenFor>[1],
    refusal: Record<string, unknown>,
  ])[] = [
    [
      "a wrong secret",
      { secret: "another-secret-altogether" },
      { code: "bad_token", message: /Wrong secret/ },
    ],
    ["an expired token", { tokenId: "e0" }, { code: "bad_token", message: /expired/ }],
    ["no quorum", { tokenId: "f0" }, { code: "no_quorum", message: /There is no leader/ }],
    ["a client's token", { role: "admin" }, { code: "bad_token" }],
    [
      "an altered CA pin",
      { caFingerprint: "0".repeat(64) },
      { code: "not_admitted", message: /CA/ },
    ],
  ];
  for (const [name, overrides, refusal] of cases) {
    const token = tokenFor(seed.credentials, overrides);
    const joining = joinWith(t, { seeds: [seed.address], token });
    t.match(await joining.catch((error: unknown) => error), refusal, name);
  }
  const before = other.admissions.length;
  await t.rejects(
    joinWith(t, { seeds: [other.address], token: tokenFor(seed.credentials, {}) }),
    { code: "not_admitted", message: /not a member of the cluster/ },
    "another cluster's seed",
  );
  t.equal(other.admissions.length, before, "that seed never received the secret");
  await t.rejects(
    joinWith(t, { seeds: ["127.0.0.1:1", "127.0.0.1:2"], token: tokenFor(seed.credentials, {}) }),
    { code: "unreachable", message: /127\.0\.0\.1:1 .*127\.0\.0\.1:2 / },
    "no seed is reachable",
  );
});

t.test("a seed that presents another node's certificate does not receive the secret", async (t) => {
  const seed = await startSeed(t);
  const impostor = await createLibp2pHost({
    identity: await newIdentity(t),
    listen: { host: "127.0.0.1", port: 0 },
    isAdmitted: () => true,
  });
  t.teardown(() => impostor.stop());
  const requested: unknown[] = [];
  await impostor.handle("/skein/join/2", (stream) =>
    serveUnaryRequest(stream, async (body) => {
      requested.push(unpack(body));
      return pack({ membership: seed.credentials.membership });
    }),
  );
  const [address] = impostor.getMultiaddrs();
  const port = /tcp\/(\d+)/.exec(String(address))?.[1];
  const token = tokenFor(seed.credentials, {});
  await t.rejects(joinWith(t, { seeds: [`127.0.0.1:${port}`], token }), { code: "not_admitted" });
  const { clusterPublicKey } = seed.credentials;
  t.same(requested, [{ kind: "who_are_you", clusterPublicKey }]);
});

t.test("an unauthenticated peer gets no access and is disconnected after a timeout", async (t) => {
  const seed = await startSeed(t);
  seed.network.handle("/secret/1", async () => new Uint8Array([1]));
  let isReceived = false;
  seed.network.subscribe("news", () => {
    isReceived = true;
  });
  const identity = await newIdentity(t);
  const host = await createLibp2pHost({
    identity,
    listen: undefined,
    isAdmitted: () => true,
  });
  t.teardown(() => host.stop());
  const leaked: string[] = [];
  host.services.pubsub.addEventListener("message", ({ detail }) => leaked.push(detail.topic));
  host.services.pubsub.subscribe("news");
  const connection = await host.dial(toMultiaddr(seed.address), { signal: soon() });
  const closed = new Promise((resolve) => connection.addEventListener("close", resolve));
  const startedAt = performance.now();
  const requested = sendUnaryRequest(connection, "/secret/1", new Uint8Array(), soon());
  // The protocol appears not to exist.
  await t.rejects(requested, { code: "refused", message: /does not serve/ });
  await t.rejects(sendUnaryRequest(connection, "/skein/join/2", new Uint8Array(20_000), soon()));
  await t.rejects(sendUnaryRequest(connection, "/skein/hello/1", new Uint8Array([0xc1]), soon()), {
    code: "refused",
  });
  const gossiping = setInterval(() => {
    host.services.pubsub.publish("news", new Uint8Array([1])).catch(() => undefined);
    seed.network.publish("news", new Uint8Array([2])).catch(() => undefined);
  }, 50);
  await closed;
  clearInterval(gossiping);
  const afterMs = performance.now() - startedAt;
  t.ok(afterMs > 2_000 && afterMs < 6_000, `closed after ${Math.round(afterMs)} ms`);
  t.equal(isReceived, false);
  t.same(leaked, []);
  t.equal(seed.network.connected.get().size, 0);
});

t.test("a certificate admits a node that the replicated state does not list yet", async (t) => {
  const { seed, other } = await startTwo(t);
  seed.network.handle("/t/1", async (_, body) => body);
  const startedAt = performance.now();
  other.addMember(seed);
  await whenCell(seed.network.connected, (peers) => peers.size === 1, { signal: soon() });
  await whenCell(other.network.connected, (peers) => peers.size === 1, { signal: soon() });
  await other.network.request(seed.network.self, "/t/1", new Uint8Array(), { signal: soon() });
  const received = [seed, other].map(({ network }) => {
    const { promise, resolve } = Promise.withResolvers<NodeId>();
    network.subscribe("news", resolve);
    return promise;
  });
  const again = setInterval(() => {
    for (const { network } of [seed, other]) {
      network.publish("news", new Uint8Array()).catch((error) => t.error(error));
    }
  }, 50);
  t.same(await Promise.all(received), [other.network.self, seed.network.self], "gossip both ways");
  clearInterval(again);
  t.ok(
    performance.now() - startedAt < 4_500,
    "without needing a reconnect by the connection monitor",
  );
});

t.test("a removed node's certificate is rejected", async (t) => {
  const { seed, other } = await startTwo(t);
  other.addMember(seed);
  seed.addMember(other);
  for (const { network } of [seed, other]) {
    await whenCell(network.connected, (peers) => peers.size === 1, { signal: soon() });
  }
  seed.network.handle("/t/1", async (_, body) => body);
  seed.removed.set(new Set([other.network.self]));
  seed.members.set(new Set());
  t.equal(seed.network.connected.get().size, 0, "the member drops it at once");
  // If their dials have crossed, the removed node may keep an unauthenticated connection for 3 s.
  await whenCell(other.network.connected, (peers) => peers.size === 0, { signal: soon() });
  // A dial in flight at the removal is aborted. The next one gets the reason.
  const reporter = await whenCell(other.removalReportedBy, (by) => by !== undefined, {
    signal: soon(),
  });
  t.equal(reporter, seed.network.self, "it learns of its removal");
  await t.rejects(
    other.network.request(seed.network.self, "/t/1", new Uint8Array(), { signal: soon() }),
    { code: "not_admitted", message: /was removed from the cluster/ },
  );
  t.equal(seed.network.connected.get().size, 0);
});

t.test("a non-member's gossip is ignored even if a member relays it", async (t) => {
  const { seed, other } = await startTwo(t);
  const identity = await newIdentity(t);
  const foreign = await createClusterCredentials({
    clusterId: "c1",
    self: identity.nodeId,
    nowMs: Date.now(),
  });
  const forger = await startNode(t, { identity, credentials: foreign });
  other.addMember(seed);
  // The relaying member has wrongly admitted the forger.
  other.network.certify(forger.network.self);
  forger.network.certify(other.network.self);
  const { host } = forger.network;
  await host.dial(toMultiaddr(other.address), { signal: soon() });
  await whenCell(seed.network.connected, (peers) => peers.size === 1, { signal: soon() });
  const authors = new Set<NodeId>();
  const relayed = Promise.withResolvers<void>();
  const received = Promise.withResolvers<void>();
  other.network.subscribe("news", () => relayed.resolve());
  seed.network.subscribe("news", (from) => {
    authors.add(from);
    received.resolve();
  });
  forger.network.subscribe("news", () => undefined);
  const again = setInterval(() => {
    forger.network.publish("news", new Uint8Array([1])).catch((error) => t.error(error));
  }, 20);
  await relayed.promise;
  const honest = setInterval(() => {
    other.network.publish("news", new Uint8Array([2])).catch((error) => t.error(error));
  }, 100);
  await received.promise;
  clearInterval(again);
  clearInterval(honest);
  t.same([...authors], [other.network.self]);
});

t.test("a peer that gossipsub dropped is reconnected", async (t) => {
  const { seed, other } = await startTwo(t);
  other.addMember(seed);
  seed.addMember(other);
  let isReceived = Promise.withResolvers<void>();
  seed.network.subscribe("news", () => isReceived.resolve());
  other.network.subscribe("news", () => undefined);
  const again = setInterval(() => {
    other.network.publish("news", new Uint8Array(3)).catch((error) => t.error(error));
  }, 100);
  t.teardown(() => clearInterval(again));
  await isReceived.promise;
  // Bypass the size limit of publish(), so that receivers drop the author.
  const { pubsub } = other.network.host.services;
  await pubsub.publish("news", new Uint8Array(400 * 2 ** 10));
  while (seed.network.host.services.pubsub.getPeers().length > 0) {
    await systemClock.sleep(20, { signal: soon() });
  }
  isReceived = Promise.withResolvers<void>();
  const droppedAt = performance.now();
  await isReceived.promise;
  t.ok(performance.now() - droppedAt < 10_000);
  t.ok(seed.network.connected.get().has(other.network.self));
});

t.test(
  "a join whose certificate cannot be signed is not committed and spends no token",
  async (t) => {
    const seed = await startSeed(t, { caKeyPem: "no key" });
    const token = tokenFor(seed.credentials, {});
    await t.rejects(joinWith(t, { seeds: [seed.address], token }));
    t.strictSame(seed.admissions, []);
  },
);

t.test("a membership certificate verifies only with its cluster's key", async (t) => {
  const { nodeId: self } = await newIdentity(t);
  const nowMs = Date.now();
  const credentials = await createClusterCredentials({
    clusterId: "c1",
    self,
    nowMs,
    lifetimeMs: dayMs,
  });
  const { fromMs, untilMs } = readCredentialValidity(credentials);
  t.equal(fromMs, nowMs);
  t.ok(Math.abs(untilMs - nowMs - dayMs) < 1_000);
  const foreign = await createClusterCredentials({ clusterId: "c1", self, nowMs });
  t.throws(() => verifyMembership(credentials.membership, foreign.clusterPublicKey), {
    code: "not_admitted",
  });
  t.throws(() => verifyMembership("nonsense", credentials.clusterPublicKey), {
    code: "not_admitted",
  });
});

t.test("an expired certificate admits only a node that the replicated state lists", async (t) => {
  const seed = await startSeed(t);
  const identity = await newIdentity(t);
  const long = { nowMs: Date.now() - 200 * dayMs };
  const credentials = await issueCredentials(seed.credentials, identity.nodeId, long);
  const other = await startNode(t, { identity, credentials });
  seed.network.handle("/t/1", async (_, body) => body);
  other.addMember(seed);
  const send = async () =>
    await other.network.request(seed.network.self, "/t/1", new Uint8Array(), { signal: soon() });
  await t.rejects(send(), { code: "refused", message: /has expired/ });
  seed.addMember(other);
  await send();
});

t.test("a non-voter forwards joins without being able to read their secret", async (t) => {
  const { seed, other } = await startTwo(t);
  other.addMember(seed);
  seed.addMember(other);
  const admit = () => Promise.reject(new Error("it cannot admit"));
  const { identity, credentials, network } = other;
  const voters: NodeId[] = [];
  const joinService = startJoinService(network, {
    identity,
    holds: credentials,
    admit,
    voters: () => voters,
  });
  const token = tokenFor(seed.credentials, {});
  const seeds = [`127.0.0.1:${network.listenPort}`];
  await t.rejects(joinWith(t, { seeds, token }), {
    code: "no_quorum",
    message: /No voter .* is reachable/,
  });
  voters.push(network.self, seed.network.self);
  const joined = await joinWith(t, { seeds, token });
  matchWhole(t, seed.admissions, [{ nodeId: joined.identity.nodeId, secret }]);
  t.ok(network.host.getConnections().length > 0);
  await t.rejects(
    joinWith(t, { seeds, token: tokenFor(seed.credentials, { tokenId: "e0" }) }),
    { code: "bad_token", message: /expired/ },
    "rejections are forwarded too",
  );

  const fields = { nodeId: joined.identity.nodeId, tokenId: "ab", secret, name: "x", address: "" };
  const tls = generateTlsKey();
  const { clusterPublicKey } = seed.credentials;
  const request = pack({
    ...fields,
    labels: {},
    publicKeyPem: tls.publicKeyPem,
    hosts: [],
    rules: 10,
  });
  const clusterKey = Buffer.from(clusterPublicKey, "base64url");
  const sealed = seal(clusterKey, request, "join c1");
  t.notOk(Buffer.from(sealed).includes(secret));
  const asAnother = pack({ nodeId: network.self, sealed, clusterPublicKey });
  await t.rejects(
    network.request(seed.network.self, "/skein/admit/1", asAnother, { signal: soon() }),
    { message: /belongs to another node/ },
    "the forwarder cannot substitute itself",
  );
  t.equal(seed.admissions.length, 2);

  const { publicKeyPem } = generateTlsKey();
  const renewed = await joinService.renew({ publicKeyPem, clusterPublicKey }, { signal: soon() });
  t.equal(verifyMembership(renewed.membership, credentials.clusterPublicKey), network.self);
  seed.formerMembers.add(network.self);
  await t.rejects(joinService.renew({ publicKeyPem, clusterPublicKey }, { signal: soon() }), {
    code: "not_admitted",
  });
});

async function startInPhase(t: Test, phase: Phase) {
  const identity = await newIdentity(t);
  const phases = await issuePhases(identity.nodeId);
  const node = await startNode(t, { identity, credentials: phases[phase] });
  node.network.handle("/echo/1", async (_, body) => body);
  const call = (other: typeof node) => {
    node.addresses.set(other.network.self, other.address);
    return node.network.request(other.network.self, "/echo/1", Buffer.of(1), { signal: soon() });
  };
  return { ...node, phases, call };
}

t.test("a member that missed a rotation connects with one that joined since", async (t) => {
  const absent = await startInPhase(t, "before");
  const newcomer = await startInPhase(t, "retired");
  newcomer.addMember(absent);
  await t.resolves(newcomer.call(absent));
  await t.resolves(absent.call(newcomer));
});

t.test("a key that no trusted key has endorsed admits nobody", async (t) => {
  const absent = await startInPhase(t, "before");
  const other = await startInPhase(t, "retired");
  const endorsements = [
    `${oldRoot.clusterPublicKey}.${newRoot.clusterPublicKey}.${"A".repeat(86)}`,
  ];
  other.network.useCredentials({ ...other.phases.retired, endorsements });
  await t.rejects(other.call(absent), /not issued by this cluster/);
});

t.test("a peer that only the old key vouches for is dropped when that is retired", async (t) => {
  const member = await startInPhase(t, "switched");
  const unlisted = await startInPhase(t, "trusting");
  await unlisted.call(member);
  member.network.useCredentials(member.phases.retired);
  member.network.forgetCertificates();
  await whenCell(unlisted.network.connected, ({ size }) => size === 0, { signal: soon() });
  await t.rejects(unlisted.call(member), /cluster key has been rotated/);
});

t.test("join tokens of both roots work until the old one is retired", async (t) => {
  const { network, identity, address, phases } = await startInPhase(t, "switched");
  let current = phases.switched;
  startJoinService(network, {
    identity,
    holds: current,
    credentials: () => current,
    findKey: findSigner,
    admit: async () => [],
  });
  const join = (phase: Phase) =>
    joinWith(t, { seeds: [address], token: tokenFor(phases[phase], {}) });
  for (const [phase, own, other] of [
    ["before", oldRoot, newRoot],
    ["retired", newRoot, oldRoot],
  ] as const) {
    const { credentials } = await join(phase);
    t.has(credentials, { ...own, keyringVersion: 2 });
    t.strictSame(
      credentials.otherRoots?.map(({ caPem }) => caPem),
      [other.caPem],
    );
  }
  current = phases.retired;
  await t.rejects(join("before"), { code: "not_admitted", message: /has been rotated/ });
  await t.resolves(join("retired"));
});
