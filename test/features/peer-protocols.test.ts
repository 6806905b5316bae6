import { readFileSync } from "node:fs";
import t from "tap";
import { z } from "zod";
import { auditProtocol } from "../../src/features/audit/io/audit-protocol.ts";
import { loadProtocol, scalingProtocol } from "../../src/features/autoscale/io/start-scaling.ts";
import { challengeProtocol } from "../../src/features/certificates/io/challenge-publisher.ts";
import { debugProtocol } from "../../src/features/diagnostics/debug/io/debug-protocol.ts";
import {
  nodeCheckProtocol,
  pingProtocol,
} from "../../src/features/diagnostics/doctor/io/doctor.ts";
import { remoteProbeProtocol } from "../../src/features/diagnostics/network/io/probe-protocol.ts";
import { eventsProtocol } from "../../src/features/events/io/events-protocol.ts";
import { execProtocols } from "../../src/features/exec/io/exec-router.ts";
import { syncCheckProtocol } from "../../src/features/file-sync/io/check-rpc.ts";
import { syncStateProtocol } from "../../src/features/file-sync/io/sync-state-rpc.ts";
import { imagesProtocol } from "../../src/features/images/io/image-peers.ts";
import { registryPinProtocol } from "../../src/features/images/io/start-registries.ts";
import { logsProtocol, searchProtocolIdsOf06 } from "../../src/features/logs/log-protocols.ts";
import { parseCurrentSample } from "../../src/features/metrics/io/usage-codec.ts";
import { usageProtocol } from "../../src/features/metrics/io/usage-protocol.ts";
import { valueKeyProtocol } from "../../src/features/secrets/io/key-service.ts";
import { upgradeProtocol } from "../../src/features/upgrade/io/start-upgrades.ts";
import { volumeProtocols } from "../../src/features/volumes/io/volume-peers.ts";
import { dialBackProtocol } from "../../src/node/report/reachability.ts";
import { peerRelayProtocol } from "../../src/proxy/controller/io/peer-relay.ts";
import { blobPullProtocol } from "../../src/transport/blobs/content-service.ts";
import { blobTransferProtocol } from "../../src/transport/blobs/transfer.ts";
import { blobVerifyProtocol } from "../../src/transport/blobs/verify-protocol.ts";
import { decodeMessage, encodeMessage } from "../../src/transport/rpc.ts";

const messages = z.array(z.string().transform((hex) => Buffer.from(hex, "hex"))).min(1);
/** Messages as 0.6 encodes them, by protocol id. `rpc.test.ts` pins the frames around them. */
const released = z
  .record(z.string(), z.object({ request: messages, response: messages }))
  .parse(JSON.parse(readFileSync(new URL("peer-messages.json", import.meta.url), "utf8")));

const protocols = [
  auditProtocol,
  challengeProtocol,
  blobVerifyProtocol,
  debugProtocol,
  syncCheckProtocol,
  dialBackProtocol,
  eventsProtocol,
  nodeCheckProtocol,
  imagesProtocol,
  loadProtocol,
  ...searchProtocolIdsOf06.map((id) => ({ ...logsProtocol, id })),
  logsProtocol,
  pingProtocol,
  syncStateProtocol,
  registryPinProtocol,
  scalingProtocol,
  blobPullProtocol,
  blobTransferProtocol,
  upgradeProtocol,
  usageProtocol,
  valueKeyProtocol,
  remoteProbeProtocol,
  ...Object.values(volumeProtocols),
];

for (const [id, samples] of Object.entries(released)) {
  t.test(`${id} reads and writes the messages of 0.6`, async (t) => {
    const protocol = protocols.find((each) => each.id === id);
    if (protocol === undefined) throw new Error(`${id} is no longer defined`);
    for (const direction of ["request", "response"] as const) {
      for (const bytes of samples[direction]) {
        const sent = decodeMessage(z.unknown(), bytes);
        t.strictSame(decodeMessage<unknown>(protocol[direction], bytes), sent, "no field is lost");
        if (bytes.length > 0) t.ok(bytes.equals(encodeMessage(sent)), "the encoding is the same");
      }
    }
  });
}

t.test("the usage rows of 0.6 are decoded", async (t) => {
  const responses = released[usageProtocol.id]?.response ?? [];
  const tasks = responses.map(
    (bytes) => parseCurrentSample(decodeMessage(z.unknown(), bytes)).tasks.size,
  );
  t.strictSame(tasks, [1]);
});

t.test("the duplex protocols keep the ids of 0.6", async (t) => {
  const { exec, attach, stat, download, upload, connect } = execProtocols;
  for (const { id } of [exec, attach]) t.equal(id, "/skein/console/1");
  for (const { id } of [stat, download, upload, connect]) t.equal(id, "/skein/console/2");
  t.equal(peerRelayProtocol.id, "/skein/detour/1");
});
