import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { connectTimeoutMs, handshakeTimeoutMs } from "../../../../src/proxy/io/limits.ts";
import { echo, startEcho, startMeshPair } from "../../fixtures/mesh-pair.ts";

/** More turns of the event loop than it takes to connect a link and open a stream on it. */
const setupTurns = 20;

function pauseProcess(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

t.test("a pause of the proxy fails no connection, at any step of its setup", async (t) => {
  const port = await startEcho(t);
  const connections = [];
  for (const kind of [...Array<"node">(setupTurns).fill("node"), "local"] as const) {
    const pair = await startMeshPair(t);
    connections.push({ ...(await pair.accept()), route: pair.routeTo(port, kind) });
  }
  // One starts in each turn, so that the pause finds each at another step.
  const results = [];
  for (const { carry, route } of connections) {
    await nextTurn();
    results.push(carry(route));
  }
  pauseProcess(handshakeTimeoutMs);
  const failures = (await Promise.all(results)).filter((failure) => failure !== undefined);
  if (!t.strictSame(failures, [])) return;
  for (const { client } of connections) t.equal(await echo(client, "carried"), "carried");
});

t.test("a link that is slow to connect leaves its first stream the whole timeout", async (t) => {
  const delayMs = 0.55 * connectTimeoutMs;
  const { dialer, tryDial } = await startMeshPair(t, () => sleep(delayMs, undefined));
  const dialMesh = dialer.dialMesh.bind(dialer);
  dialer.dialMesh = async (node) => await sleep(delayMs, await dialMesh(node));
  t.equal(await tryDial(await startEcho(t)), undefined);
});
