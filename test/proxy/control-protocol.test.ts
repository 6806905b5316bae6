import t from "tap";
import { nodeWarning } from "../../src/model/reasons/warning.ts";
import { ControlFrameReader, encodeControlFrame } from "../../src/proxy/control-frames.ts";
import { controlRequestSchema, controlResponseSchema } from "../../src/proxy/control-protocol.ts";

const peer = { nodeId: "n2", host: "n2.example", port: 7946 };
const backend = {
  service: "shop/web",
  endpoints: [
    { taskId: "t1", target: 80, via: { kind: "local", address: "172.17.0.2", port: 80 } },
    { taskId: "t2", target: 80, via: { kind: "node", ...peer, isDetour: true } },
  ],
};
const table = {
  version: 1,
  stateIndex: 0,
  publishedPorts: ["auto", "http", "tcp"].map((appProtocol) => ({
    port: 80,
    appProtocol,
    backend,
  })),
  hostRoutes: [{ host: "a.example", path: "/", backend }],
  local: [{ taskId: "t1", target: 80, address: "172.17.0.2", port: 80 }],
  silentNodes: [{ nodeId: "n2", isLost: true }],
  removedNodes: ["n3"],
  unattendedNodes: [peer],
};
const configuration = {
  nodeId: "n1",
  listenAddress: "127.0.0.1",
  isEverywhere: true,
  edgePort: 7946,
  httpPort: 80,
  tls: { key: "key", cert: "cert", ca: "ca" },
  libp2p: { host: "127.0.0.1", port: 4001 },
  apiSocketPath: "api.sock",
  detourSocketPath: "detour.sock",
};

t.test("the request schema preserves every field", async (t) => {
  for (const request of [
    ...["hello", "stats", "stop"].map((kind) => ({ kind })),
    { kind: "configure", configuration },
    { kind: "table", table },
    { kind: "inUse", taskIds: ["t1"] },
  ]) {
    t.strictSame(controlRequestSchema.parse(request), request, request.kind);
  }
});

t.test("the response schema preserves every field", async (t) => {
  const problems = [{ port: 80, ...nodeWarning("port_closed", "taken") }];
  const counts = { tableVersion: 1, connections: 2, requests: 3, retries: 4, refusals: 5 };
  for (const response of [
    { kind: "hello", protocol: 1, revision: 8, pid: 7, tableVersion: 0 },
    { kind: "configure", problems },
    { kind: "table", version: 1, problems },
    { kind: "inUse", counts: { t1: 2 } },
    { kind: "stats", ...counts, problems },
    { kind: "stop" },
    { kind: "refused", message: "no" },
  ]) {
    t.strictSame(controlResponseSchema.parse(response), response, response.kind);
  }
});

t.test("the request schema enforces the limits of ports, ids and strings", async (t) => {
  const configure = (other: object) => ({
    kind: "configure",
    configuration: { ...configuration, ...other },
  });
  const isAccepted = (request: object) => controlRequestSchema.safeParse(request).success;
  for (const [name, max, createRequest] of [
    ["port", 65_535, (n: number) => configure({ httpPort: n })],
    ["node", 128, (n: number) => configure({ nodeId: "n".repeat(n) })],
    ["task", 64, (n: number) => ({ kind: "inUse", taskIds: ["t".repeat(n)] })],
  ] as const) {
    t.strictSame(
      [0, 1, max, max + 1].map((n) => isAccepted(createRequest(n))),
      [false, true, true, false],
      name,
    );
  }
  t.ok(isAccepted(configure({ apiSocketPath: "p".repeat(1_024) })));
  t.notOk(isAccepted(configure({ apiSocketPath: "p".repeat(1_025) })));
});

t.test("a control frame is a length and a plain msgpack map, as in other releases", async (t) => {
  t.equal(
    encodeControlFrame({ id: 7, body: { kind: "stop" } }).toString("latin1"),
    "\0\0\0\x19\xde\0\x02\xa2id\x07\xa4body\xde\0\x01\xa4kind\xa4stop",
  );
});

t.test("the reader returns frames in order for any chunk size", async (t) => {
  const bodies = [{ kind: "hello" }, { kind: "stats" }, { kind: "stop" }] as const;
  const frames = bodies.map((body, id) => ({ id, body }));
  const bytes = Buffer.concat(frames.map(encodeControlFrame));
  for (const size of [1, 2, 3, 4, 5, 29, 30, 31, bytes.length]) {
    const reader = new ControlFrameReader();
    const read: unknown[] = [];
    for (let at = 0; at < bytes.length; at += size)
      read.push(...reader.push(bytes.subarray(at, at + size)));
    t.strictSame(read, frames, `chunks of ${size}`);
  }
});

t.test("the reader rejects a frame over 128 MiB by its length prefix", async (t) => {
  t.strictSame(new ControlFrameReader().push(Buffer.of(8, 0, 0, 0)), []);
  t.throws(() => new ControlFrameReader().push(Buffer.of(8, 0, 0, 1)), {
    message:
      "A control frame of 134217729 bytes exceeds the size limit. Check that the daemon and its proxy run the same version.",
  });
});

t.test("the reader rejects a frame without an envelope", async (t) => {
  t.throws(() => new ControlFrameReader().push(Buffer.of(0, 0, 0, 1, 7)), { name: "ZodError" });
});
