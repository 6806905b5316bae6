import { once } from "node:events";
import t from "tap";
import { z } from "zod";
import type { Abortable } from "../../src/lib/async.ts";
import { CodedError, type NodeId, nodeId } from "../../src/lib/index.ts";
import {
  createMemoryNetwork,
  describeRpcFailure,
  fanOut,
  NotServedError,
  openDuplex,
  type PeerStream,
  type RpcHost,
  serveDuplex,
  servePullStream,
  serveStream,
  serveUnary,
  streamProtocol,
  unaryClient,
  unaryProtocol,
} from "../../src/transport/index.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const options = { signal: new AbortController().signal };
const numbers = { id: "/test/1", request: z.int(), response: z.int() };

function twoNodes() {
  const hub = createMemoryNetwork();
  const clock = new VirtualClock();
  const peerDown = new AbortController();
  const watchPeer = (_: NodeId, { signal }: Abortable) => ({
    signal: AbortSignal.any([signal, peerDown.signal]),
    [Symbol.dispose]: () => undefined,
  });
  const join = (node: NodeId) => ({ network: hub.join(node), clock, watchPeer, ...options });
  const [a, b] = [join(n1), join(n2)];
  /** Serves on both nodes and returns the client of n1. */
  const onBoth = <Client>(serve: (host: typeof a) => Client) => {
    serve(b);
    return serve(a);
  };
  return { a, b, hub, clock, peerDown, onBoth };
}

async function hang({ signal }: Abortable): Promise<never> {
  if (!signal.aborted) await once(signal, "abort");
  throw signal.reason;
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString("hex");

/** One end of a stream, with frames in hexadecimal. */
function raw(stream: PeerStream) {
  const frames = stream.frames()[Symbol.asyncIterator]();
  return {
    send: (frame: string) => stream.send(Buffer.from(frame, "hex"), options),
    next: () =>
      frames.next().then(
        ({ done, value }) => (done ? "closed" : hex(value)),
        () => "reset",
      ),
  };
}

const dial = async (host: RpcHost) => raw(await openDuplex(host, numbers, n2, options));

t.test("a unary call reaches a remote or the local handler, which learns the caller", async (t) => {
  const protocol = unaryProtocol({ ...numbers, response: z.string() });
  const call = twoNodes().onBoth((host) =>
    serveUnary(host, protocol, async (n, { from }) => `${n} from ${from} at ${host.network.self}`),
  );
  t.equal(await call(n2, 1, options), "1 from n1 at n2");
  t.equal(await call(n1, 2, options), "2 from n1 at n1");
});

t.test(
  "an invalid request never reaches the handler, nor an invalid response the caller",
  async (t) => {
    const seen: number[] = [];
    const call = twoNodes().onBoth((host) =>
      serveUnary(host, unaryProtocol(numbers), async (n) => seen.push(n) / 2),
    );
    await t.rejects(call(n2, 0.5, options), { code: "refused" });
    await t.rejects(call(n2, 7, options), { name: "ZodError" });
    t.strictSame(seen, [7]);
  },
);

t.test("an undefined request is an empty body, an undefined response is not", async (t) => {
  const { a, b } = twoNodes();
  const protocol = unaryProtocol({
    ...numbers,
    request: z.undefined(),
    response: z.int().optional(),
  });
  b.network.handle(protocol.id, async (_, body) => Uint8Array.of(body.length));
  const call = serveUnary(a, protocol, async () => undefined);
  t.equal(await call(n2, undefined, options), 0);
  t.equal(hex(await b.network.request(n1, protocol.id, new Uint8Array(), options)), "d40000");
});

t.test("caller and handler each have a deadline", async (t) => {
  const { clock, onBoth } = twoNodes();
  const protocol = unaryProtocol({ ...numbers, timeoutMs: 100, handlerTimeoutMs: 200 });
  const call = onBoth((host) => serveUnary(host, protocol, (_, context) => hang(context)));
  await Promise.all([
    t.rejects(call(n2, 1, options), { code: "timed_out" }),
    t.rejects(call(n1, 1, options), { name: "TimeoutError" }),
    t.rejects(call(n2, 1, { ...options, timeoutMs: 300 }), { code: "refused" }),
    clock.advance(200),
  ]);
});

t.test(
  "an unserved protocol, a handler's error and an unreachable peer are distinguished",
  async (t) => {
    const { a, b, hub } = twoNodes();
    const protocol = unaryProtocol(numbers);
    const call = () => unaryClient(a, protocol)(n2, 1, options);
    const described = () => call().catch((error: unknown) => describeRpcFailure(error, "n2"));
    t.equal(await described(), "n2 is still starting, or needs an upgrade.");
    await t.rejects(dial(a), NotServedError);
    serveUnary(b, protocol, () => Promise.reject(new CodedError("forbidden", "No.")));
    await t.rejects(call(), { code: "refused", remoteCode: "forbidden" });
    t.equal(await described(), "No.");
    hub.cut(n1, n2);
    t.equal(await described(), "n2 does not respond. Check its daemon and network.");
  },
);

t.test("a handler whose own call is not served does not look unserved", async (t) => {
  const { a, b } = twoNodes();
  const protocol = unaryProtocol(numbers);
  serveUnary(b, protocol, (n, context) => unaryClient(b, protocol)(n1, n, context));
  await t.rejects(unaryClient(a, protocol)(n2, 1, options), {
    code: "refused",
    remoteCode: "refused",
  });
});

t.test(
  "fanOut limits concurrency, times each call from its start and keeps the order",
  async (t) => {
    const clock = new VirtualClock();
    const sleep = (ms: number, limit: Abortable) =>
      clock.sleep(ms, limit).then(() => clock.monotonic());
    const outcome = fanOut([90, 20, 500, 80], sleep, {
      ...options,
      clock,
      concurrency: 2,
      timeoutMs: 100,
    });
    await clock.advance(1_000);
    const { results, failures } = await outcome;
    t.strictSame([...results.values()], [90, 20, 170]);
    t.strictSame([...failures.keys()], [500]);
  },
);

t.test("fanOut starts no call after an abort", async (t) => {
  const stop = new AbortController();
  const limits = { clock: new VirtualClock(), signal: stop.signal, concurrency: 1 };
  const { failures } = await fanOut([n1, n2], async () => stop.abort("stopped"), limits);
  t.strictSame([...failures], [[n2, "stopped"]]);
});

/** Yields 1 to n; fails for 0. */
async function* count(n: number) {
  if (n === 0) throw new CodedError("busy", "No");
  for (let next = 1; next <= n; next += 1) yield next;
}

t.test(
  "a stream is one request frame and bare response frames, then a close or a reset",
  async (t) => {
    const { a, onBoth } = twoNodes();
    const call = onBoth((host) => serveStream(host, streamProtocol(numbers), count));
    for (const node of [n1, n2])
      t.strictSame(await Array.fromAsync(call(node, 2, options)), [1, 2]);
    await t.rejects(Array.fromAsync(call(n2, 0, options)), { code: "unreachable" });
    const caller = await dial(a);
    await caller.send("02");
    for (const frame of ["01", "02", "closed"]) t.equal(await caller.next(), frame);
  },
);

t.test("leaving the loop, an abort and the deadline each cancel a stream's handler", async (t) => {
  const { clock, onBoth } = twoNodes();
  const signals: AbortSignal[] = [];
  const call = onBoth((host) =>
    serveStream(host, streamProtocol({ ...numbers, timeoutMs: 100 }), async function* (n, context) {
      signals.push(context.signal);
      yield n;
      await hang(context);
    }),
  );
  const stop = new AbortController();
  for await (const _ of call(n2, 1, options)) break;
  await t.rejects(Array.fromAsync(call(n2, 1, stop), () => stop.abort()));
  const late = t.rejects(Array.fromAsync(call(n2, 1, options)));
  await clock.advance(99);
  t.strictSame(
    signals.map(({ aborted }) => aborted),
    [true, true, false],
  );
  await Promise.all([late, clock.advance(1)]);
  t.ok(signals[2]?.aborted);
});

t.test("a slow reader holds a stream's handler back", async (t) => {
  const { clock, onBoth } = twoNodes();
  let sent = 0;
  const call = onBoth((host) =>
    serveStream(host, streamProtocol({ ...numbers, response: z.string() }), async function* (n) {
      for (; sent < n; sent += 1) yield "x".repeat(100_000);
    }),
  );
  for await (const _ of call(n2, 100, options)) {
    await clock.advance(0);
    break;
  }
  t.ok(sent > 0 && sent < 10, `${sent} sent`);
});

t.test("streams over the limit are reset, and a silent caller loses its slot", async (t) => {
  const { a, clock, onBoth } = twoNodes();
  const protocol = streamProtocol({ ...numbers, maxConcurrent: 1, handlerTimeoutMs: 100 });
  const call = onBoth((host) => serveStream(host, protocol, count));
  const silent = await dial(a);
  await t.rejects(Array.fromAsync(call(n2, 1, options)));
  await clock.advance(100);
  t.equal(await silent.next(), "reset");
  t.strictSame(await Array.fromAsync(call(n2, 1, options)), [1]);
});

/** Pull stream frames as release 0.6 encodes them. */
const pullFrames = {
  one: "de0002a46b696e64a6616e73776572a6616e7377657201",
  next: "a46e657874",
  end: "de0001a46b696e64a3656e64",
  failure: "de0003a46b696e64a76661696c757265a4636f6465a462757379a76d657373616765a24e6f",
};

t.test("a pull stream serves a caller of release 0.6", async (t) => {
  const { a, b } = twoNodes();
  servePullStream(b, numbers, count);
  const caller = await dial(a);
  await caller.send("01");
  t.equal(await caller.next(), pullFrames.one);
  await caller.send(pullFrames.next);
  t.equal(await caller.next(), pullFrames.end);
  const refused = await dial(a);
  await refused.send("00");
  t.equal(await refused.next(), pullFrames.failure);
});

t.test("a pull stream calls a server of release 0.6", async (t) => {
  const { a, b } = twoNodes();
  const received = Promise.withResolvers<string[]>();
  serveDuplex(b, numbers, async (stream) => {
    const { send, next } = raw(stream);
    await send(pullFrames.one);
    await send(pullFrames.failure);
    received.resolve([await next(), await next(), await next()]);
  });
  const responses = servePullStream(a, numbers, count)(n2, 5, options)[Symbol.asyncIterator]();
  t.equal((await responses.next()).value, 1);
  await t.rejects(responses.next(), { code: "busy", message: "No" });
  t.strictSame(await received.promise, ["05", pullFrames.next, "reset"]);
});

t.test("a pull stream's handler stays suspended until the caller leaves or is down", async (t) => {
  const { clock, peerDown, onBoth } = twoNodes();
  const held = new Set<number>();
  const call = onBoth((host) =>
    servePullStream(host, numbers, async function* (n) {
      held.add(n);
      using _release = { [Symbol.dispose]: () => void held.delete(n) };
      yield n;
    }),
  );
  const start = (n: number) => call(n2, n, options)[Symbol.asyncIterator]();
  const [first, second] = [start(1), start(2)];
  await Promise.all([first.next(), second.next()]);
  await first.return?.();
  await clock.advance(0);
  t.strictSame([...held], [2]);
  peerDown.abort(new Error("down"));
  await clock.advance(0);
  t.strictSame([...held], []);
  await t.rejects(second.next(), { message: "down" });
});
