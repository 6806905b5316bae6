import { once } from "node:events";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import { Cell, silentLogger as logger, serviceKey, whenCell } from "../../../../src/lib/index.ts";
import { systemClock as clock } from "../../../../src/lib/io/system.ts";
import { sameValue } from "../../../../src/model/state/index.ts";
import { ControlFrameReader } from "../../../../src/proxy/control-frames.ts";
import { startRouteLoop } from "../../../../src/proxy/controller/route-loop.ts";
import { planRoutes } from "../../../../src/proxy/index.ts";
import { ControlConnection } from "../../../../src/proxy/io/control/control-connection.ts";
import { startProxyClient } from "../../../../src/proxy/io/control/proxy-client.ts";
import { startProxyServer } from "../../../../src/proxy/io/proxy-process.ts";
import { findChanges } from "../../../../src/proxy/route-changes.ts";
import { flattenTable, indexTable } from "../../../../src/proxy/table/indexed-table.ts";
import { noTable, PatchReceiver } from "../../../../src/proxy/table/table-patch.ts";
import { updateTasks } from "../../../builders.ts";
import { notFull } from "../../../tier.ts";
import { defined } from "../../discovery/discovery-fixture.ts";
import {
  backend,
  configuration,
  plan,
  shortDirectory,
  tunnelTarget,
} from "../../fixtures/harness.ts";
import { LargeCluster, replicas } from "../../fixtures/large-cluster.ts";

const { signal } = new AbortController();

/** Starts a proxy behind a relay that records what daemons write to the control socket. */
async function startRecordedProxy(t: Test) {
  const directory = shortDirectory(t);
  const [socketPath, realPath] = [join(directory, "relay.sock"), join(directory, "proxy.sock")];
  const resources = new AsyncDisposableStack();
  t.teardown(() => resources.disposeAsync());
  resources.use(await startProxyServer({ socketPath: realPath, logger }));
  const sent = { bytes: 0, kinds: [] as string[] };
  const relay = createServer((daemon) => {
    const requests = new ControlFrameReader();
    daemon.on("data", (chunk: Buffer) => {
      sent.bytes += chunk.length;
      for (const { body } of requests.push(chunk)) sent.kinds.push((body as { kind: string }).kind);
    });
    daemon.pipe(connect(realPath)).pipe(daemon);
  });
  await once(resources.use(relay).listen(socketPath), "listening");
  const options = {
    socketPath,
    command: [],
    configuration: await configuration("n1"),
    logger,
    clock,
  };
  const attach = async () => resources.use(await startProxyClient(options));
  const direct = resources.use(await ControlConnection.open(realPath));
  const read = async () => {
    const receiver = new PatchReceiver();
    for (let isFirst = true; ; isFirst = false) {
      const { part } = await direct.request({ kind: "readTable", isFirst }, { signal });
      const result = receiver.receive(noTable, defined(part));
      if (typeof result === "object")
        return { ...flattenTable(result.table), version: result.version };
    }
  };
  return { sent, attach, direct, read };
}

for (const size of [500, 5_000, 50_000]) {
  const skip = size > 5_000 && (notFull ?? false);
  t.test(
    `a change among ${size} tasks sends the proxy at most 50 kB`,
    { skip, timeout: 300_000 },
    async (t) => {
      const cluster = new LargeCluster(size);
      const { state, observations } = cluster;
      const { sent, attach, read } = await startRecordedProxy(t);
      const self = cluster.node(0);
      await using loop = startRouteLoop({
        self,
        state,
        observations,
        proxy: await attach(),
        isReady: new Cell(true),
        clock,
        logger,
      });
      const inputs = () => ({ self, state: state.get(), observations: observations.get() });
      const settle = () => {
        cluster.apply({ kind: "set_max_voters", maxVoters: 3 });
        return whenCell(loop.routesIndex, (index) => index === state.get().index, { signal });
      };
      const check = async (name: string, services: number, steps: readonly (() => unknown)[]) => {
        const before = inputs();
        sent.bytes = 0;
        for (const step of steps) {
          step();
          await settle();
        }
        t.ok(sent.bytes > 0 && sent.bytes <= 50_000, `${name} sends ${sent.bytes} bytes`);
        t.equal(
          findChanges(before, inputs()).services.size,
          services,
          "only its services are planned",
        );
      };
      await settle();
      t.ok(
        sent.bytes / sent.kinds.length < 100_000,
        `the first ${sent.bytes} bytes come in small parts`,
      );

      const extra = cluster.listTasks(0, replicas + 1).slice(-1);
      await check("scaling by one", 1, [
        () => cluster.deploy([0], replicas + 1),
        () => cluster.create(extra),
        () => cluster.report(extra, "starting"),
        () => cluster.report(extra),
      ]);
      const added = cluster.listTasks(cluster.size);
      await check("adding a service", 1, [
        () => cluster.deploy([cluster.size]),
        () => cluster.create(added),
        ...added.map((each) => () => cluster.report([each])),
      ]);
      await check("removing a service", 1, [
        () =>
          cluster.apply({
            kind: "remove_services",
            services: [serviceKey("shop", `s${cluster.size}`)],
          }),
        () => cluster.apply(updateTasks({ forget: added.map(({ id }) => id) })),
      ]);
      await check("a node's failure", Math.min(replicas, cluster.size), [
        () => cluster.fail(cluster.node(1)),
      ]);

      const { version: _, ...served } = await read();
      t.equal(
        served.hostRoutes.flatMap(({ backend }) => backend.endpoints).length,
        size + 1 - replicas,
      );
      t.ok(
        sameValue(served, planRoutes(inputs())),
        "the proxy has the planned table, which fits a frame",
      );
      t.ok(
        sameValue(served, flattenTable(defined((await attach()).previous))),
        "the next daemon reads it back",
      );
    },
  );
}

const planWith = (...ids: readonly string[]) =>
  plan({ local: ids.map((id) => tunnelTarget(id, 1)) });

t.test("a proxy whose table is not the patch's base gets the whole table", async (t) => {
  const { sent, attach, direct, read } = await startRecordedProxy(t);
  const client = await attach();
  const first = indexTable(planWith("a"));
  await client.setTable(first, { signal });
  await direct.request({ kind: "table", table: { ...planWith("x"), version: 7 } }, { signal });
  sent.kinds = [];
  await client.setTable(indexTable(planWith("a", "b"), first), { signal });
  t.strictSame(await read(), { ...planWith("a", "b"), version: 8 });
  t.strictSame(sent.kinds, ["patchTable", "patchTable"]);
});

t.test("a new certificate is sent alone, unless the proxy has other keys", async (t) => {
  const { sent, attach, direct } = await startRecordedProxy(t);
  const client = await attach();
  const keysOf = (length: number) => ({
    certificates: Array.from({ length }, (_, i) => ({
      names: [`h${i}.test`],
      chainPem: `${i}`.padEnd(2_000),
      keyPem: "",
    })),
    challenges: { http: [], alpn: [] },
    ticketKeys: new Uint8Array(48).fill(length),
  });
  await client.setKeys(keysOf(100), { signal });
  Object.assign(sent, { bytes: 0, kinds: [] });
  await client.setKeys(keysOf(101), { signal });
  t.ok(sent.bytes < 3_000, `${sent.bytes} bytes`);
  await direct.request({ kind: "keys", keys: keysOf(1) }, { signal });
  await client.setKeys(keysOf(102), { signal });
  t.strictSame(sent.kinds, ["patchKeys", "patchKeys", "keys"]);
});

t.test("a restricted route reaches the proxy whole", async (t) => {
  const route = { host: "a.test", path: "/", backend: backend() };
  const options = { allow: ["private"], forwardAuth: { url: "http://auth" } };
  const hostRoutes = [{ ...route, options, authenticator: backend() }];
  const { attach, read } = await startRecordedProxy(t);
  await (await attach()).setTable(indexTable(plan({ hostRoutes })), { signal });
  t.strictSame((await read()).hostRoutes, hostRoutes);
});
