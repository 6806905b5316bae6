import { once } from "node:events";
import t from "tap";
import { retiredIdleMs, retiredNoticeMs } from "../../../../src/proxy/io/limits.ts";
import { until } from "../../fixtures/harness.ts";
import { echo, startEcho, startMeshPair } from "../../fixtures/mesh-pair.ts";

t.test(
  "a retired proxy keeps its streams, and its peer opens new ones on a new link",
  async (t) => {
    const { b, dial, network } = await startMeshPair(t);
    const port = await startEcho(t);
    const { client } = await dial(port);
    const nowMs = performance.now();
    b.retire(nowMs);
    b.sweep(nowMs + retiredNoticeMs);
    // The notice precedes this reply on the link.
    t.equal(await echo(client, "kept"), "kept");

    await dial(port);
    t.equal(network.connections, 2);
  },
);

t.test("a retired proxy soon admits nothing, and ends a link with its last stream", async (t) => {
  const { b, dial, tryDial, links, open } = await startMeshPair(t);
  const port = await startEcho(t);
  const { client } = await dial(port);
  const nowMs = performance.now();
  b.retire(nowMs - retiredIdleMs);
  b.sweep(nowMs);
  t.equal(await echo(client, "kept"), "kept");
  t.equal(await tryDial(port), "absent");
  t.equal(open.b, 1, "its outdated table authorized no other connection");

  client.end();
  await once(client.resume(), "close");
  await until(() => b.countInbound().streams === 0, "the stream ends");
  const closing = links.map((link) => once(link, "close"));
  b.sweep(performance.now());
  await Promise.all(closing);
  t.equal(b.countInbound().links, 0);
});
