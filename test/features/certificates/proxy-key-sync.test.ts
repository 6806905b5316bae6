import t from "tap";
import { ProxyKeySync } from "../../../src/features/certificates/io/proxy-key-sync.ts";
import { Cell, silentLogger, whenCell } from "../../../src/lib/index.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { stateAfter } from "../../model/state/states.ts";
import { certificate, putHost, routing, rule } from "./states.ts";

const withCertificate = routing(
  [rule("a.test")],
  putHost("a.test", { certificate: certificate() }),
);
const options = { signal: new AbortController().signal };

/** A node that has booted, and has yet to catch up. */
function boot(initial: ClusterState, open: () => Promise<Uint8Array>) {
  const node = {
    state: new Cell(initial),
    isSettled: new Cell(false),
    hasCertificates: new Cell(false),
    clock: new VirtualClock(),
  };
  const served: string[] = [];
  const sync = new ProxyKeySync({
    ...node,
    isReady: new Cell(true),
    servesHttps: true,
    keyService: { open, isGranted: () => true, saveGrants: () => undefined },
    proxy: {
      setKeys: async ({ certificates }) => {
        served.push(...certificates.flatMap(({ names }) => names));
      },
    },
    logger: silentLogger,
  });
  return { ...node, served, [Symbol.asyncDispose]: () => sync[Symbol.asyncDispose]() };
}

t.test(
  "readiness waits for the certificates that the node learns of as it catches up",
  async (t) => {
    const key = Promise.withResolvers<Uint8Array>();
    await using node = boot(stateAfter(), () => key.promise);
    await node.clock.advance(1_000);
    t.notOk(node.hasCertificates.get(), "its old state has none, which proves nothing");
    node.state.set(withCertificate);
    node.isSettled.set(true);
    await node.clock.advance(1_000);
    t.notOk(node.hasCertificates.get(), "the key is not open yet");
    key.resolve(Buffer.from("key"));
    await whenCell(node.hasCertificates, (has) => has, options);
    t.strictSame(node.served, ["a.test"]);
  },
);

t.test("a cluster without HTTPS does not wait", async (t) => {
  await using node = boot(stateAfter(), () => Promise.reject(new Error("There is no key.")));
  node.isSettled.set(true);
  await node.clock.advance(100);
  t.ok(node.hasCertificates.get());
});

t.test("a key that cannot be opened delays readiness for a limited time", async (t) => {
  await using node = boot(withCertificate, () => Promise.reject(new Error("The key is damaged.")));
  node.isSettled.set(true);
  await node.clock.advance(14_000);
  t.notOk(node.hasCertificates.get());
  await node.clock.advance(2_000);
  t.ok(node.hasCertificates.get());
});
