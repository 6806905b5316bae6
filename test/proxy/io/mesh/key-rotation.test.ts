import { once } from "node:events";
import { connect } from "node:tls";
import t, { type Test } from "tap";
import { tlsTransport } from "../../../../src/api/client/io/http-transport.ts";
import { codeOf, nodeId } from "../../../../src/lib/index.ts";
import { tlsFiles } from "../../../../src/node/start-proxy.ts";
import { createTlsIdentity, meshProtocol } from "../../../../src/proxy/io/mesh/data-path.ts";
import { caFingerprint, type Root } from "../../../../src/transport/io/pki/credentials.ts";
import { issuePhases, newRoot, oldRoot, type Phase } from "../../../transport/rotation-phases.ts";
import { configurations, echo, startEcho, startMeshPair } from "../../fixtures/mesh-pair.ts";

const client = await issuePhases(nodeId("a"));
const server = await issuePhases(nodeId("b"));

async function startPair(t: Test) {
  const pair = await startMeshPair(t);
  const port = await startEcho(t);
  const enter = (clientPhase: Phase, serverPhase: Phase) => {
    pair.dialer.configure(createTlsIdentity(tlsFiles(client[clientPhase])), undefined);
    pair.clusterPort.reconfigure({ ...configurations.b, tls: tlsFiles(server[serverPhase]) });
  };
  return { ...pair, enter, dial: () => pair.dial(port), tryDial: () => pair.tryDial(port) };
}

for (const [one, other, failure] of [
  ["before", "trusting", undefined],
  ["trusting", "switched", undefined],
  ["switched", "retired", undefined],
  ["before", "retired", "unreachable"],
] as const) {
  t.test(`nodes in the phases ${one} and ${other} are ${failure ?? "connected"}`, async (t) => {
    const forward = await startPair(t);
    forward.enter(one, other);
    t.equal(await forward.tryDial(), failure);
    const backward = await startPair(t);
    backward.enter(other, one);
    t.equal(await backward.tryDial(), failure);
  });
}

t.test("a service connection outlives a rotation, and new ones get a new link", async (t) => {
  const { enter, dial, tryDial, links } = await startPair(t);
  enter("before", "before");
  const kept = await dial();
  for (const phase of ["trusting", "switched", "retired"] as const) {
    enter(phase, phase);
    t.equal(await tryDial(), undefined);
    t.equal(await echo(kept.client, phase), phase);
  }
  t.equal(links.length, 2);
});

t.test("a certificate of the retired CA opens nothing, on an old link or a new one", async (t) => {
  const linked = await startPair(t);
  linked.enter("trusting", "trusting");
  t.equal(await linked.tryDial(), undefined);
  linked.enter("trusting", "retired");
  t.equal(await linked.tryDial(), "absent");
  const unlinked = await startPair(t);
  unlinked.enter("trusting", "retired");
  t.equal(await unlinked.tryDial(), "unreachable");
  t.equal(unlinked.links.length, 0);
});

t.test("an API client that resumes its TLS session does not become a node", async (t) => {
  const { edgePort, links } = await startPair(t);
  const target = { host: "127.0.0.1", port: edgePort, rejectUnauthorized: false };
  const first = connect({ ...target, ALPNProtocols: ["http/1.1"] }).resume();
  const [session] = await once(first, "session");
  const second = connect({ ...target, session, ALPNProtocols: [meshProtocol] });
  second.on("error", () => undefined);
  await once(second, "secureConnect");
  t.ok(second.isSessionReused());
  await new Promise((resolve) => second.resume().end().once("close", resolve));
  t.equal(links.length, 0);
});

t.test("tokens of both CAs verify a node until the old CA is retired", async (t) => {
  const { enter, edgePort } = await startPair(t);
  const { signal } = new AbortController();
  const verify = ({ caPem }: Root) => {
    const token = { tokenId: "a1", secret: "secret", caFingerprint: caFingerprint(caPem) };
    return tlsTransport({ host: "127.0.0.1", port: edgePort, ...token })
      .send({ method: "GET", path: "/", body: undefined, signal, onSent: () => undefined })
      .then(({ lines }) => Array.fromAsync(lines))
      .then(() => "trusted", codeOf);
  };
  for (const [phase, expected] of [
    ["before", { old: "trusted", new: "not_trusted" }],
    ["trusting", { old: "trusted", new: "trusted" }],
    ["switched", { old: "trusted", new: "trusted" }],
    ["retired", { old: "not_trusted", new: "trusted" }],
  ] as const) {
    enter(phase, phase);
    t.strictSame({ old: await verify(oldRoot), new: await verify(newRoot) }, expected, phase);
  }
});
