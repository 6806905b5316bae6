// `former-voter.ts COPY MEMBER_ID ADDRESS CA_PEM` prints whether a member accepts certificates that
// were issued with the keys in a copied data directory.

import { mkdtempSync } from "node:fs";
import { Cell, nodeId, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { tlsFiles } from "../../../src/node/start-proxy.ts";
import { createTlsIdentity } from "../../../src/proxy/io/mesh/data-path.ts";
import { MeshLink } from "../../../src/proxy/io/mesh/link.ts";
import { Dialer } from "../../../src/proxy/io/upstream/dialer.ts";
import { startLibp2pNetwork } from "../../../src/transport/io/libp2p-network.ts";
import { splitPeerAddress } from "../../../src/transport/io/peer-address.ts";
import { loadClusterKey } from "../../../src/transport/io/pki/cluster-key.ts";
import { loadCredentials } from "../../../src/transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../../src/transport/io/pki/identity.ts";
import { issueCredentials } from "../../transport/real-nodes.ts";

const [copy = "", memberId = "", address = "", ca = ""] = process.argv.slice(2);
const member = nodeId(memberId);
const copied = loadCredentials(copy);
const key = loadClusterKey(copy);
if (copied === undefined || key === undefined) throw new Error(`${copy} is not a voter's`);
// The copy's own identity is refused since its removal.
const identity = await loadOrCreateIdentity(mkdtempSync(`${copy}-identity-`));
const credentials = await issueCredentials({ ...copied, ...key }, identity.nodeId);

async function isAcceptedByDaemon(): Promise<boolean> {
  await using network = await startLibp2pNetwork({
    identity,
    credentials,
    listen: { host: "127.0.0.1", port: 0 },
    addressOf: () => address,
    members: new Cell(new Set([member])),
    clock: systemClock,
    random: seededRandom(1),
    logger: silentLogger,
  });
  try {
    await network.openStream(member, "/ipfs/ping/1.0.0", { signal: AbortSignal.timeout(30_000) });
    return true;
  } catch (error) {
    if (String(error).includes("not issued by this cluster")) return false;
    throw error;
  }
}

async function isAcceptedByProxy(): Promise<boolean> {
  const dialer = new Dialer();
  // With the member's current CA, only the member can refuse.
  dialer.configure(createTlsIdentity({ ...tlsFiles(credentials), ca }), undefined);
  const socket = await dialer.dialMesh({ nodeId: member, ...splitPeerAddress(address) });
  const { promise, resolve } = Promise.withResolvers<boolean>();
  const link = new MeshLink(socket, { onPong: () => resolve(true), onClose: () => resolve(false) });
  link.ping();
  return await promise.finally(() => link.destroy());
}

const accepted = { daemon: await isAcceptedByDaemon(), proxy: await isAcceptedByProxy() };
process.stdout.write(JSON.stringify(accepted));
