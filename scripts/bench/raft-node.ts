// A child process of the `raft` benchmark: the daemon's network, log storage and Raft runner, with
// a key-value map behind etcd's JSON gateway API. It exits with its parent.

import type { IncomingMessage } from "node:http";
import { flushCompileCache } from "node:module";
import { join } from "node:path";
import { Packr } from "msgpackr";
import { z } from "zod";
import { Cell, nodeId, silentLogger, whenCell } from "../../src/lib/index.ts";
import { http } from "../../src/lib/io/http.ts";
import { systemClock, systemRandom } from "../../src/lib/io/system.ts";
import {
  createPeerTransport,
  type RaftStateMachine,
  raftTimings,
  startRaft,
} from "../../src/raft/index.ts";
import { openFileLogStorage } from "../../src/raft/io/file-log-storage.ts";
import { startLibp2pNetwork } from "../../src/transport/io/libp2p-network.ts";
import { loadCredentials } from "../../src/transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../src/transport/io/pki/identity.ts";

export type RaftNodeConfig = {
  readonly directory: string;
  /** This member's index. Member 0 bootstraps the cluster and adds the others. */
  readonly index: number;
  readonly members: readonly { readonly nodeId: string; readonly port: number }[];
  readonly httpPort: number;
};

export type RaftNodeStatus = {
  readonly self: string;
  readonly leader: string | null;
  readonly voters: number;
  /** Puts applied so far. */
  readonly revision: number;
};

const packr = new Packr({ useRecords: false });
const putSchema = z.object({ key: z.string(), value: z.string() });
const rangeSchema = z.object({ key: z.string() });

/** The snapshot format: all keys and all values, each concatenated. */
type KeyTable = {
  readonly revision: number;
  /** A 32-bit length per key, and per value. */
  readonly keyBytes: Uint8Array;
  readonly valueBytes: Uint8Array;
  readonly keys: Buffer;
  readonly values: Buffer;
};

/** A key-value map. Values from a snapshot stay in its buffer until they are read. */
class KeyMap implements RaftStateMachine {
  revision = 0;
  /** A value, or its index in the snapshot buffer. */
  #values = new Map<string, string | number>();
  #kept: Buffer = Buffer.alloc(0);
  /** The offset of each value in the snapshot buffer, and the end of the last. */
  #starts: Uint32Array = new Uint32Array(1);

  apply({ data }: { readonly data: Uint8Array }): void {
    const { key, value } = putSchema.parse(packr.unpack(data));
    this.#values.set(key, value);
    this.revision += 1;
  }

  get(key: string): string | undefined {
    const value = this.#values.get(key);
    return typeof value === "number" ? this.#bytesOf(value).toString() : value;
  }

  snapshot(): Uint8Array {
    const keys = [...this.#values.keys()].map((key) => Buffer.from(key));
    const values = [...this.#values.values()].map((value) => this.#bytesOf(value));
    const table: KeyTable = {
      revision: this.revision,
      keyBytes: encodeLengths(keys),
      valueBytes: encodeLengths(values),
      keys: Buffer.concat(keys),
      values: Buffer.concat(values),
    };
    return packr.pack(table);
  }

  restore(snapshot: Uint8Array): void {
    const { revision, keyBytes, valueBytes, keys, values } = packr.unpack(snapshot) as KeyTable;
    const keyStarts = computeOffsets(keyBytes);
    this.revision = revision;
    this.#kept = values;
    this.#starts = computeOffsets(valueBytes);
    this.#values = new Map();
    for (let index = 0; index + 1 < keyStarts.length; index += 1) {
      this.#values.set(keys.toString("utf8", keyStarts[index], keyStarts[index + 1]), index);
    }
  }

  #bytesOf(value: string | number): Buffer {
    if (typeof value === "string") return Buffer.from(value);
    return this.#kept.subarray(this.#starts[value], this.#starts[value + 1]);
  }
}

function encodeLengths(parts: readonly Buffer[]): Uint8Array {
  return new Uint8Array(Uint32Array.from(parts, ({ byteLength }) => byteLength).buffer);
}

function computeOffsets(lengths: Uint8Array): Uint32Array {
  const each = new Uint32Array(new Uint8Array(lengths).buffer);
  const starts = new Uint32Array(each.length + 1);
  for (const [index, length] of each.entries()) starts[index + 1] = (starts[index] ?? 0) + length;
  return starts;
}

const config = JSON.parse(process.argv[2] ?? "") as RaftNodeConfig;
const stop = new AbortController();
process.once("SIGTERM", () => stop.abort());
process.once("disconnect", () => stop.abort());
await run(config, stop.signal);
// Do not wait for handles that are still open.
process.exit(0);

async function run({ directory, index, members, httpPort }: RaftNodeConfig, signal: AbortSignal) {
  await using started = new AsyncDisposableStack();
  const onFatal = (error: unknown): never => {
    console.error(error);
    process.exit(1);
  };
  const identity = await loadOrCreateIdentity(directory);
  const credentials = loadCredentials(directory);
  if (credentials === undefined) throw new Error(`There are no credentials in ${directory}.`);
  const parts = { clock: systemClock, random: systemRandom, logger: silentLogger };
  const ids = members.map((member) => nodeId(member.nodeId));
  const ports = new Map(members.map((member) => [nodeId(member.nodeId), member.port]));
  const network = started.use(
    await startLibp2pNetwork({
      ...parts,
      identity,
      credentials,
      listen: { host: "127.0.0.1", port: ports.get(identity.nodeId) ?? 0 },
      addressOf: (node) => `127.0.0.1:${ports.get(node)}`,
      members: new Cell<ReadonlySet<ReturnType<typeof nodeId>>>(new Set(ids)),
    }),
  );
  const transport = started.use(createPeerTransport({ ...parts, network }));
  const storage = started.use(
    await openFileLogStorage({ directory: join(directory, "log"), onFatal }),
  );
  const map = new KeyMap();
  const raft = started.use(
    await startRaft({
      ...parts,
      self: identity.nodeId,
      storage,
      stateMachine: map,
      transport,
      timing: raftTimings.lan,
      bootstrap: index === 0,
      onFatal,
    }),
  );
  const statusOf = (): RaftNodeStatus => {
    const { leader, voters } = raft.status.get();
    const { revision } = map;
    return { self: identity.nodeId, leader: leader ?? null, voters: voters.length, revision };
  };
  const server = http.createServer((request, response) => {
    const handle = async () => {
      if (request.method === "GET") return statusOf();
      const header = () => ({ revision: String(map.revision) });
      if (request.url === "/v3/kv/range") {
        const { key } = rangeSchema.parse(JSON.parse(await readBody(request)));
        await raft.barrier({ signal });
        const value = map.get(key);
        const kvs = value === undefined ? [] : [{ key, value }];
        return { header: header(), kvs, count: String(kvs.length) };
      }
      const put = putSchema.parse(JSON.parse(await readBody(request)));
      await raft.propose(packr.pack(put), { signal });
      return { header: header() };
    };
    handle().then(
      (body) => {
        const text = JSON.stringify(body);
        response.writeHead(200, { "content-type": "application/json" }).end(text);
      },
      (error: unknown) => response.writeHead(500).end(String(error)),
    );
  });
  server.listen(httpPort, "127.0.0.1");
  started.defer(() => server.closeAllConnections());
  if (index === 0 && raft.status.get().voters.length < ids.length) {
    await whenCell(network.connected, (peers) => peers.size === ids.length - 1, { signal });
    await whenCell(raft.status, ({ leader }) => leader === identity.nodeId, { signal });
    // The leader must commit an entry of its own term before it changes the configuration.
    await raft.barrier({ signal });
    await raft.changeConfiguration({ voters: ids, learners: [] }, { signal });
  }
  // The daemon does this too.
  flushCompileCache();
  const { promise, resolve } = Promise.withResolvers<void>();
  signal.addEventListener("abort", () => resolve(), { once: true });
  if (!signal.aborted) await promise;
}

async function readBody(request: IncomingMessage): Promise<string> {
  let body = "";
  request.setEncoding("utf8");
  for await (const chunk of request as AsyncIterable<string>) body += chunk;
  return body;
}
