import t, { type Test } from "tap";
import type { AccessLogItem } from "../../../src/api/contract/observability/access-logs.ts";
import { serveAccessLogs } from "../../../src/features/logs/access-log-peers.ts";
import {
  type AccessLogOptions,
  readAccessLogs,
} from "../../../src/features/logs/access-log-reader.ts";
import { Cell, nodeId, serviceKey } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { AccessBuffer } from "../../../src/proxy/io/access-log/access-buffer.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { clusterOf } from "../../builders.ts";

const service = serviceKey("shop", "web");
const entry = {
  route: "a.test/",
  client: "192.0.2.1",
  protocol: "HTTP/2",
  scheme: "https",
  method: "GET",
  host: "a.test",
  bytes: 0,
  durationMs: 1,
};

function createBuffer(): AccessBuffer {
  const buffer = new AccessBuffer();
  buffer.resize(2 ** 20);
  return buffer;
}

function summarize(item: AccessLogItem | undefined): number | string | undefined {
  if (item?.kind === "request") return Date.parse(item.time);
  return item && `${item.node} ${item.kind === "dropped" ? `dropped ${item.count}` : "missing"}`;
}

function startCluster(t: Test) {
  const hub = createMemoryNetwork();
  const startNode = (name: string) => {
    const proxy = { buffer: createBuffer(), isDown: false, reads: 0 };
    const peers = serveAccessLogs(
      { network: hub.join(nodeId(name)), clock },
      {
        selectAccessLogs: async (selection) => {
          if (proxy.isDown) throw new Error("The proxy is down.");
          return [{ service, ...proxy.buffer.select(selection) }];
        },
        readAccessLog: async (range) => {
          proxy.reads += 1;
          return proxy.buffer.read(range);
        },
      },
    );
    const log = (...times: readonly number[]) => {
      for (const ms of times)
        proxy.buffer.append(ms, { ...entry, path: "/", status: ms % 2 ? 500 : 200 });
    };
    return { proxy, peers, log };
  };
  const [n1, n2, n3] = [startNode("n1"), startNode("n2"), startNode("n3")];
  const ending = new AbortController();
  t.teardown(() => ending.abort());
  const open = (options: Partial<AccessLogOptions> = {}) =>
    readAccessLogs(
      { state: new Cell(clusterOf("n1", "n2", "n3")), clock, peers: n1.peers },
      { follow: false, selectServices: () => [service], signal: ending.signal, ...options },
    );
  return { n1, n2, n3, open };
}

t.test("the entries of all nodes are merged by time, filtered and then counted", async (t) => {
  const { n1, n2, n3, open } = startCluster(t);
  n1.log(1, 5, 6, 8);
  n2.log(2, 7);
  n3.log(3, 4);
  const cases = [
    [{}, [1, 2, 3, 4, 5, 6, 7, 8]],
    [{ tail: 3 }, [6, 7, 8]],
    [{ tail: 0 }, []],
    [{ sinceMs: 4, untilMs: 6 }, [4, 5, 6]],
    [{ untilMs: 5, tail: 1 }, [5]],
    [{ match: '"STATUS":500', tail: 2 }, [5, 7]],
  ] as const;
  for (const [options, times] of cases)
    t.strictSame(await Array.fromAsync(open(options), summarize), times, JSON.stringify(options));
});

t.test("a slow reader holds one page, and learns exactly how many it lost", async (t) => {
  const { n2, open } = startCluster(t);
  const times = Array.from({ length: 9_000 }, (_, i) => i);
  n2.log(...times.slice(0, 3_000));
  const items = open();
  await items.next();
  t.equal(n2.proxy.reads, 1);
  n2.log(...times.slice(3_000));
  const rest = await Array.fromAsync(items, summarize);
  t.strictSame(rest, [...times.slice(1, rest.length), `n2 dropped ${3_000 - rest.length}`]);
  for (const options of [{ tail: 1_000 }, { sinceMs: 8_000 }])
    t.strictSame(await Array.fromAsync(open(options), summarize), times.slice(8_000), "no gap");
});

t.test("follow resumes after an outage and a proxy restart, without repeats", async (t) => {
  const { n1, n2, open } = startCluster(t);
  n1.log(1);
  n2.log(2);
  const items = open({ follow: true, tail: 1 });
  const next = async () => summarize((await items.next()).value);
  t.equal(await next(), 2);
  n2.log(3);
  n2.proxy.isDown = true;
  t.equal(await next(), "n2 missing");
  n1.proxy.buffer = createBuffer();
  n1.log(4, 5);
  t.strictSame([await next(), await next()], [4, 5]);
  n2.proxy.isDown = false;
  t.equal(await next(), 3);
});
