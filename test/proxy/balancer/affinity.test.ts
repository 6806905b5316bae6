import { Agent } from "node:http";
import t, { type Test } from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import type { Balancing, Endpoint, HostRoute } from "../../../src/proxy/route-table.ts";
import {
  backend,
  freePort,
  type HttpBackend,
  type HttpRequestOptions,
  local,
  sendRequest,
  startBackend,
  startProxyHarness,
} from "../fixtures/harness.ts";
import { http2Request, openSession } from "../fixtures/http2.ts";
import { hostRoute, startTlsHarness } from "../fixtures/tls-harness.ts";

const names = ["a", "b", "c"];
const replicas = (t: Test) =>
  Promise.all(names.map(async (name) => local(name, (await startBackend(t, name)).port)));

function route(endpoints: readonly Endpoint[], balancing?: Balancing): HostRoute {
  return { host: "a.example", path: "/", backend: { ...backend(...endpoints), balancing } };
}

async function proxyWith(t: Test, ...hostRoutes: readonly HostRoute[]) {
  const harness = await startProxyHarness(t);
  await harness.route({ hostRoutes });
  return { ...harness, port: harness.configuration.httpPort };
}

/** Sends requests in sequence and concatenates the responders' names. */
async function collectResponders(
  port: number,
  count: number,
  options?: HttpRequestOptions,
): Promise<string> {
  let all = "";
  for (let i = 0; i < count; i += 1) all += (await sendRequest(port, options)).body;
  return all;
}

async function session(port: number, options?: HttpRequestOptions) {
  const { body, headers } = await sendRequest(port, options);
  return { name: `${body}`, headers: { cookie: headers["set-cookie"]?.[0]?.split(";")[0] ?? "" } };
}

t.test(
  "an affinity cookie works on every proxy, and is replaced when its replica is removed",
  async (t) => {
    const all = await replicas(t);
    const sticky = { affinity: "cookie" } as const;
    const one = await proxyWith(t, route(all, sticky));
    const other = await proxyWith(t, route(all.toReversed(), sticky));
    const first = await session(one.port);
    t.equal(await collectResponders(other.port, 4, first), first.name.repeat(4));
    t.equal((await session(other.port, first)).headers.cookie, "", "the cookie is set only once");
    await other.route({
      hostRoutes: [
        route(
          all.filter(({ taskId }) => taskId !== first.name),
          sticky,
        ),
      ],
    });
    const second = await session(other.port, first);
    t.not(second.name, first.name);
    t.equal(await collectResponders(one.port, 4, second), second.name.repeat(4));
  },
);

t.test("address affinity picks the same replica on tcp, http and auto ports", async (t) => {
  const harness = await startProxyHarness(t);
  const sticky = route(await replicas(t), { affinity: "address" }).backend;
  let all = "";
  for (const appProtocol of ["tcp", "http", "auto"] as const) {
    const port = await freePort();
    await harness.route({ publishedPorts: [{ port, appProtocol, backend: sticky }] });
    all += await collectResponders(port, 3);
  }
  t.match(all, /^(.)\1{8}$/);
});

t.test(
  "a weighted route splits requests, honours cookies and treats weight 0 as standby",
  async (t) => {
    const all = await replicas(t);
    const routes = (serving: string) =>
      all.map((endpoint, i) => {
        const plain = route(serving.includes(endpoint.taskId) ? [endpoint] : [], {
          affinity: "cookie",
        });
        const service = serviceKey("shop", endpoint.taskId);
        return {
          ...plain,
          backend: { ...plain.backend, service },
          options: { weight: [3, 1, 0][i] },
        };
      });
    const proxy = await proxyWith(t, ...routes("abc"));
    const agent = new Agent({ keepAlive: true });
    t.teardown(() => agent.destroy());
    t.match(
      [...(await collectResponders(proxy.port, 40, { agent }))].sort().join(""),
      /^a+b{9,11}$/,
    );
    await proxy.route({ hostRoutes: routes("c") });
    const late = await session(proxy.port);
    await proxy.route({ hostRoutes: routes("abc") });
    t.equal(await collectResponders(proxy.port, 3, late), "ccc");
  },
);

t.test(
  "with no retry budget, requests are still retried when replicas die, but only once when dropped",
  async (t) => {
    for (const [dies, status, attempts] of [
      [true, 200, 3],
      [false, 502, 2],
    ] as const) {
      let count = 0;
      const endpoints = names.map(async (name) => {
        const server: HttpBackend = await startBackend(t, name, (request, response) => {
          count += 1;
          if (count > 2) response.end();
          else if (dies) server.close();
          else request.socket.destroy();
        });
        return local(name, server.port);
      });
      const { port } = await proxyWith(t, route(await Promise.all(endpoints), { retryBudget: 0 }));
      t.strictSame([(await sendRequest(port)).status, count], [status, attempts]);
    }
  },
);

t.test("an HTTP/2 connection stays on one replica, and excess streams are balanced", async (t) => {
  const { port } = await startTlsHarness(t, [hostRoute("a.test", ...(await replicas(t)))]);
  const connection = await openSession(t, port);
  const reached = async (length: number) => {
    const all = await Promise.all(Array.from({ length }, () => http2Request(connection, {})));
    return new Set(all.map(({ body }) => body)).size;
  };
  t.strictSame([await reached(6), await reached(40)], [1, 3]);
});
