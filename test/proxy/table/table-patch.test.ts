import t from "tap";
import { indexTable } from "../../../src/proxy/table/indexed-table.ts";
import { diffTables, noTable, PatchReceiver } from "../../../src/proxy/table/table-patch.ts";
import { diffValues, patchValue } from "../../../src/proxy/table/value-patch.ts";
import { defined } from "../discovery/discovery-fixture.ts";
import {
  backend,
  local,
  plan,
  sendRequest,
  startBackend,
  startProxyHarness,
  web,
} from "../fixtures/harness.ts";

function tableOf(version: number, hosts: number, port = 1) {
  const hostRoutes = Array.from({ length: hosts }, (_, i) => ({
    host: `h${i}.test`,
    path: "/",
    backend: backend(local("a", port)),
  }));
  return { version, table: indexTable(plan({ hostRoutes })) };
}

t.test("a value patch restores the new value, and omits unchanged items", async (t) => {
  const values = [
    1,
    [],
    [1, 2, 3],
    [3, 1],
    [[1], [2]],
    {},
    { a: [{ b: 1 }] },
    { a: [{ c: 1 }, 2] },
    { a: new Uint8Array([1]) },
    { a: new Uint8Array([2]) },
  ];
  for (const before of values)
    t.strictSame(
      values.map((after) => patchValue(before, diffValues(before, after))),
      values,
    );
  t.strictSame(diffValues([1, 2, 3, 4, 5], [1, 2, 4, 5]), {
    items: [
      { from: 0, count: 2 },
      { from: 3, count: 2 },
    ],
  });
});

t.test("a receiver rejects another base, an old version, a gap and an invalid entry", async (t) => {
  const receiver = new PatchReceiver();
  const base = tableOf(1, 1);
  const parts = [...diffTables(base, tableOf(5, 600))];
  const receive = (at: number, current = base) => receiver.receive(current, defined(parts[at]));
  t.equal(receive(0, tableOf(2, 1)), "mismatch");
  t.strictSame([receive(0), receive(2), receive(1)], ["incomplete", "mismatch", "mismatch"]);
  t.strictSame([receive(0), receive(1, tableOf(1, 2))], ["incomplete", "mismatch"]);
  t.equal(receiver.receive(base, defined(diffTables(noTable, base).next().value)), "mismatch");
  t.throws(
    () => receiver.receive(base, defined(diffTables(base, tableOf(2, 1, 70_000)).next().value)),
    /65535/,
  );
});

t.test("traffic sees a patch only once its last part has arrived", async (t) => {
  const { engine, configuration } = await startProxyHarness(t);
  const [old, fresh] = [await startBackend(t, "old"), await startBackend(t, "new")];
  const base = tableOf(1, 1, old.port);
  const bodies: string[] = [];
  for (const part of [
    ...diffTables(noTable, base),
    ...diffTables(base, tableOf(2, 600, fresh.port)),
  ]) {
    await engine.patch(part);
    bodies.push(`${(await sendRequest(configuration.httpPort, { host: "h0.test" })).body}`);
  }
  t.strictSame(bodies, ["old", "old", "old", "new"]);
});

t.test(
  "a first table serves nothing until it is complete, and an abandoned one leaves no route",
  async (t) => {
    const { engine, configuration } = await startProxyHarness(t);
    const [old, fresh] = [await startBackend(t, "old"), await startBackend(t, "new")];
    const request = (host: string) => sendRequest(configuration.httpPort, { host });
    const abandoned = [...diffTables(noTable, tableOf(1, 600, old.port))].slice(0, -1);
    for (const part of abandoned) await engine.patch(part);
    await t.rejects(request("h0.test"), /ECONNREFUSED/);
    for (const part of diffTables(noTable, tableOf(1, 300, fresh.port))) await engine.patch(part);
    for (const host of ["h0.test", "h299.test"]) t.equal(`${(await request(host)).body}`, "new");
    t.equal((await request("h300.test")).status, 404);
  },
);

t.test("an unchanged route is metered once its service is, on the same connection", async (t) => {
  const { engine, configuration, route } = await startProxyHarness(t);
  const server = await startBackend(t, "a");
  const hostRoutes = [{ host: "a.example", path: "/", backend: backend(local("a", server.port)) }];
  await route({ hostRoutes });
  await sendRequest(configuration.httpPort);
  await route({ hostRoutes, metered: [{ service: web }] });
  engine.demands.take();
  await sendRequest(configuration.httpPort);
  t.equal(engine.demands.take()[web]?.isUsed, true);
  t.equal(server.seen.connections, 1);
});
