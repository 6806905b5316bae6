import { createHash } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Test } from "tap";
import { type Clock, nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { ContentService } from "../../../src/transport/blobs/index.ts";
import { openFileBlobStore } from "../../../src/transport/blobs/io/file-store.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";

export function describeBlob(bytes: Uint8Array) {
  const digest = `sha256:${createHash("sha256").update(bytes).digest("hex")}`;
  return { digest, size: bytes.byteLength };
}

/**
 * Starts three voters with real stores. `served` records the offset of each blob that one sends.
 */
export async function threeMembers(t: Test, clock: Clock = systemClock) {
  const root = mkdtempSync(join(tmpdir(), "skein-content-"));
  const ending = new AbortController();
  const signal: AbortSignal = ending.signal;
  t.teardown(() => {
    ending.abort();
    rmSync(root, { recursive: true, maxRetries: 3 });
  });
  const hub = createMemoryNetwork();
  const voters = () => ["a", "b", "c"].map(nodeId);
  async function member(name: string) {
    const id = nodeId(name);
    const directory = join(root, name);
    const store = await openFileBlobStore(directory);
    const served: number[] = [];
    const readFrom = store.readFrom.bind(store);
    store.readFrom = (digest, offset) => {
      served.push(offset);
      return readFrom(digest, offset);
    };
    const network = hub.join(id);
    const content = new ContentService({ store, network, voters, nameOf: String, clock, signal });
    const fileOf = ({ digest }: { digest: string }) => join(directory, digest.slice(7));
    return { id, network, content, store, served, directory, fileOf };
  }
  return { root, hub, signal, a: await member("a"), b: await member("b"), c: await member("c") };
}
