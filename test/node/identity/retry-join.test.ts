import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import t, { type Test } from "tap";
import { type Clock, seededRandom } from "../../../src/lib/index.ts";
import { retryJoinWhileSlow } from "../../../src/node/identity/retry-join.ts";
import { NetworkError } from "../../../src/transport/index.ts";
import { IncompleteJoinError } from "../../../src/transport/io/join/join.ts";

type FailureKind = IncompleteJoinError["failures"][number]["kind"];

function failWith(kind: FailureKind, seed = "127.0.0.1:1"): IncompleteJoinError {
  return new IncompleteJoinError([{ seed, kind, message: "timed out" }]);
}

/** Runs a join that fails with the errors in turn, on a clock whose sleeps end at once. */
function startJoin(errors: Error | Error[], failures: number, stop = new AbortController()) {
  const pausesMs: number[] = [];
  let nowMs = 0;
  const clock: Clock = {
    now: () => nowMs,
    monotonic: () => nowMs,
    sleep: async (ms, { signal }) => {
      signal.throwIfAborted();
      pausesMs.push(ms);
      nowMs += ms;
    },
  };
  const messages: string[] = [];
  const join = async () => {
    const cycle = [errors].flat();
    if (pausesMs.length < failures) throw cycle[pausesMs.length % cycle.length];
    return "joined";
  };
  const onRetry = (message: string) => messages.push(message);
  const options = { clock, random: seededRandom(1), onRetry, signal: stop.signal };
  return { result: retryJoinWhileSlow(join, options), pausesMs, messages, clock };
}

async function listen(t: Test, serve: (socket: Socket) => void): Promise<string> {
  const server = createServer((socket) => serve(socket.on("error", () => undefined)));
  t.teardown(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

t.test("a join that a daemon did not finish is repeated with backoff", async (t) => {
  const { result, pausesMs, messages } = startJoin(failWith("interrupted"), 6);
  t.equal(await result, "joined");
  t.ok(Number(pausesMs[0]) <= 1_500, "the first pause is short");
  t.ok(Number(pausesMs[5]) >= 7_500, "later ones are long");
  t.match(messages[0], /slow to admit this node: 127\.0\.0\.1:1 \(timed out\)/);
});

t.test("a stalled handshake is repeated if the address is a cluster port", async (t) => {
  const seed = await listen(t, (socket) => socket.pipe(socket));
  t.equal(await startJoin(failWith("stalled", seed), 1).result, "joined");
});

t.test("a wrong address and a wrong token fail at once", async (t) => {
  const mailServer = await listen(t, (socket) => socket.resume().end("220 ready\r\n"));
  const closing = await listen(t, (socket) => socket.resume().end());
  for (const [name, error] of Object.entries({
    "a closed port": failWith("refused"),
    "an address that accepts no connection": failWith("stalled"),
    "another program": failWith("stalled", mailServer),
    "a program that closes the connection": failWith("stalled", closing),
    "a wrong token": new NetworkError("bad_token", "The token has expired."),
  })) {
    await t.rejects(startJoin(error, 1).result, { message: error.message }, name);
  }
});

t.test("a cluster that stays slow fails the join after ten minutes", async (t) => {
  const { result } = startJoin(failWith("interrupted"), Number.POSITIVE_INFINITY);
  await t.rejects(result, { code: "unreachable", message: /too slow .* within 10 minutes/ });
});

t.test("the wait for a slow cluster can be cancelled", async (t) => {
  const stop = new AbortController();
  const silent = await listen(t, (socket) => {
    socket.resume();
    stop.abort(new Error("stopped by SIGINT"));
  });
  await t.rejects(startJoin(failWith("stalled", silent), 1, stop).result, /stopped by SIGINT/);
});

t.test("a join is repeated until the cluster has elected a leader", async (t) => {
  const { result, messages } = startJoin(failWith("no_quorum"), 4);
  t.equal(await result, "joined");
  t.match(messages[0], /no leader to admit this node: 127\.0\.0\.1:1 \(timed out\)/);
});

t.test("a cluster that elects no leader fails the join after two minutes", async (t) => {
  const { result, clock } = startJoin(failWith("no_quorum"), Number.POSITIVE_INFINITY);
  await t.rejects(result, { code: "no_quorum", message: /has no quorum: 127\.0\.0\.1:1/ });
  t.equal(Math.floor(clock.monotonic() / 60_000), 2);
});

t.test("a cluster that keeps losing its leader fails the join after ten minutes", async (t) => {
  const errors = [failWith("no_quorum"), failWith("interrupted")];
  const { result, clock } = startJoin(errors, Number.POSITIVE_INFINITY);
  await t.rejects(result);
  t.equal(Math.floor(clock.monotonic() / 60_000), 10);
});

t.test("the wait for a leader ends with a refused token, or when it is cancelled", async (t) => {
  const refusal = new NetworkError("bad_token", "The token has expired.");
  await t.rejects(startJoin([failWith("no_quorum"), refusal], 2).result, { code: "bad_token" });
  const stop = new AbortController();
  const { result } = startJoin(failWith("no_quorum"), Number.POSITIVE_INFINITY, stop);
  stop.abort(new Error("stopped by SIGINT"));
  await t.rejects(result, /stopped by SIGINT/);
});
