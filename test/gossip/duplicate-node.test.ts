import t from "tap";
import { simSigner } from "../../sim/gossip/signer.ts";
import { gossipTimings, startGossip } from "../../src/gossip/index.ts";
import { encodeGossip } from "../../src/gossip/message.ts";
import { recordSigningBytes } from "../../src/gossip/record-table.ts";
import {
  Cell,
  type Logger,
  type NodeId,
  nodeId,
  seededRandom,
  silentLogger,
} from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { createMemoryNetwork } from "../../src/transport/index.ts";
import { matchWhole } from "../match-whole.ts";

const { signal } = new AbortController();

t.test("a node that receives a newer record with its own signature warns once", async (t) => {
  const [self, peer] = [nodeId("a"), nodeId("b")];
  const errors: string[] = [];
  let laterMs = 0;
  const logger: Logger = { ...silentLogger, error: (_, message) => errors.push(message) };
  const network = createMemoryNetwork();
  await using other = network.join(peer);
  await using own = network.join(self);
  await using gossip = await startGossip({
    network: own,
    signer: simSigner(self),
    admitted: new Cell<ReadonlySet<NodeId>>(new Set([self, peer])),
    incarnation: { load: () => 4, save: () => undefined },
    clock: { ...systemClock, monotonic: () => systemClock.monotonic() + laterMs },
    random: seededRandom(1),
    logger,
    timing: gossipTimings.lan,
  });
  gossip.publish(Buffer.from("mine"));
  const sendRecord = async (by: NodeId, { epoch, version }: { epoch: number; version: number }) => {
    const unsigned = { owner: self, epoch, version, body: Buffer.from("duplicate") };
    const record = { ...unsigned, signature: simSigner(by).sign(recordSigningBytes(unsigned)) };
    const body = encodeGossip({ claims: [], digest: [], records: [record] });
    await other.request(self, "/skein/sync/1", body, { signal });
  };
  await sendRecord(self, { epoch: 3, version: 900 });
  await sendRecord(self, { epoch: 5, version: 1 });
  t.strictSame(errors, [], "its own older records are ignored");
  await sendRecord(peer, { epoch: 5, version: 50 });
  t.strictSame(errors, [], "a forged record is ignored");
  t.strictSame(gossip.warnings(), []);
  await sendRecord(self, { epoch: 5, version: 100 });
  t.equal(errors.length, 1, "logged on the first evidence");
  await sendRecord(self, { epoch: 6, version: 1 });
  t.equal(errors.length, 1);
  t.match(errors[0], /in this node's name/);
  matchWhole(t, gossip.warnings(), [
    { message: /in this node's name.*stop one of the two daemons/ },
  ]);
  laterMs = 600_000;
  t.strictSame(gossip.warnings(), [], "the warning expires");
});
