import { deepStrictEqual, ok } from "node:assert";
import t from "tap";
import { seededRandom, serviceKey } from "../../../src/lib/index.ts";
import {
  diffNftTables,
  resolveDnsName,
  ServiceDirectory,
} from "../../../src/proxy/discovery/index.ts";
import { buildIptablesRules } from "../../../src/proxy/discovery/iptables-rules.ts";
import { countRules, formatUpdateScript } from "../../../src/proxy/discovery/iptables-script.ts";
import type { NatUpdate } from "../../../src/proxy/discovery/nat-plan.ts";
import { buildBridgeTable, buildIpTable } from "../../../src/proxy/discovery/nft-rules.ts";
import {
  type NatInputs,
  planNat,
  planNatUpdate,
  planPolicies,
} from "../../../src/proxy/discovery/plan-nat.ts";
import { type HostRoute, type PublishedPort, planRoutes } from "../../../src/proxy/index.ts";
import {
  discoveryOf,
  flattenTable,
  indexTable,
  replaceEntries,
} from "../../../src/proxy/table/indexed-table.ts";
import {
  diffTables,
  noTable,
  PatchReceiver,
  patchPartSchema,
} from "../../../src/proxy/table/table-patch.ts";
import { tableSchema } from "../../../src/proxy/table/table-schema.ts";
import { freshSeed, perTier } from "../../tier.ts";
import { defined, directoryOf, natInputsOf } from "../discovery/discovery-fixture.ts";
import {
  freePort,
  local,
  type ProxyHarness,
  plan,
  sendRequest,
  startBackend,
  startProxyHarness,
} from "../fixtures/harness.ts";
import { pickFrom, planRandomChanges, serviceNames } from "./random-cluster.ts";

const firstSeed = freshSeed();
const seeds = Array.from(
  { length: perTier({ gate: 4, full: 40, long: 400 }) },
  (_, i) => firstSeed + i,
);
const someSeeds = seeds.slice(0, seeds.length / 4);
const steps = 200;

/** Drops undefined fields, which equal absent ones. */
const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value));

t.test("incremental planning equals full planning after random changes", async (t) => {
  const missing = new Set([
    "narrowPorts",
    "hasNoTls",
    "redirectsToHttps",
    "users",
    "tiers",
    "canary",
    "metered",
    "isRemoved",
    "isInternal",
    "expects",
    "removedNodes",
    "httpsPortHolder",
    "targets",
  ]);
  for (const seed of seeds) {
    for (const { inputs, table, label } of planRandomChanges(seed, steps)) {
      const full = planRoutes(inputs);
      deepStrictEqual(
        plain({ ...flattenTable(table), stateIndex: full.stateIndex }),
        plain(full),
        label,
      );
      for (const key of missing) if (JSON.stringify(full).includes(`"${key}"`)) missing.delete(key);
    }
  }
  t.strictSame([...missing], [], "the changes reach the rarer parts of a table");
});

function describeDirectory(directory: ServiceDirectory) {
  const services = directory.listServices();
  const names = serviceNames.flatMap((name) => [
    name,
    `${name}.2`,
    `${name}.blog`,
    `tasks.${name}`,
  ]);
  return {
    entries: new Map(directory.entries),
    tasks: new Map(directory.tasks),
    containers: [...directory.containers],
    answers: [undefined, ...services].flatMap((client) =>
      [...names, "alias", "box", "outside"].map((name) => resolveDnsName(directory, client, name)),
    ),
    hostDenials: services.map((to) => directory.findHostDenial(directory.table.self, to)),
    policies: planPolicies(directory),
  };
}

t.test("patches give the same table, DNS answers and policy as a whole table", async () => {
  for (const seed of someSeeds) {
    const receiver = new PatchReceiver();
    let [sent, received] = [noTable, noTable];
    for (const { table, label } of planRandomChanges(seed, steps)) {
      const next = { version: sent.version + 1, table };
      for (const part of diffTables(next.version % 10 === 0 ? noTable : sent, next)) {
        const result = receiver.receive(received, patchPartSchema.parse(plain(part)));
        if (typeof result === "object") received = result;
      }
      sent = next;
      const whole = tableSchema.parse(plain({ ...flattenTable(table), version: next.version }));
      deepStrictEqual({ ...flattenTable(received.table), version: received.version }, whole, label);
      if (whole.names === undefined) continue;
      const patched = new ServiceDirectory(defined(discoveryOf(received.table)));
      deepStrictEqual(
        describeDirectory(patched),
        describeDirectory(directoryOf(whole.names)),
        label,
      );
    }
  }
});

/** Lists the commands of both backends, with one set element in each. */
function listCommands({ before, after }: NatUpdate): readonly string[] {
  const nft = [buildIpTable, buildBridgeTable]
    .flatMap((build) => diffNftTables(build(before), build(after)))
    .flatMap((line) => {
      const [, command, elements] = /^(\w+ element .*) \{ (.*) \}$/.exec(line) ?? [];
      return elements?.split(", ").map((element) => `${command} ${element}`) ?? line;
    });
  const iptables = formatUpdateScript(buildIptablesRules(before), buildIptablesRules(after));
  return [...nft, ...iptables.split("\n")].sort();
}

t.test("a NAT update of the changed services equals the difference of whole plans", async () => {
  for (const seed of someSeeds) {
    let before: NatInputs | undefined;
    for (const { table, label } of planRandomChanges(seed, steps)) {
      const discovery = discoveryOf(table);
      if (discovery === undefined) continue;
      const fresh = natInputsOf(new ServiceDirectory(discovery));
      before ??= fresh;
      const after: NatInputs = {
        ...fresh,
        policies: planPolicies(fresh.directory, before.policies),
        ports: replaceEntries(before.ports, fresh.ports),
      };
      const [update, whole] = [
        planNatUpdate(before, after),
        { before: planNat(before), after: planNat(after) },
      ];
      deepStrictEqual(listCommands(update), listCommands(whole), label);
      const base = {
        counts: countRules(buildIptablesRules(whole.before)),
        before: buildIptablesRules(update.before),
      };
      deepStrictEqual(
        countRules(buildIptablesRules(update.after), base),
        countRules(buildIptablesRules(whole.after)),
        label,
      );
      deepStrictEqual(
        new Set(whole.after.groups.map(({ id }) => id)).size,
        after.policies.size,
        label,
      );
      before = after;
    }
  }
});

t.test("a patched proxy routes requests like one that got the whole table", async (t) => {
  const random = seededRandom(firstSeed);
  const pick = <const T>(...all: readonly T[]) => pickFrom(random, all);
  const backends = await Promise.all(
    serviceNames.map(async (name) => ({
      service: serviceKey("shop", name),
      endpoints: [local(name, (await startBackend(t, name)).port)],
    })),
  );
  const ask = (port: number, host = "a.test", path = "/") =>
    sendRequest(port, { host, path }).then(
      ({ status, body }) => (status === 200 ? `${body}` : status),
      () => "closed",
    );
  const askHosts = ({ configuration: { httpPort } }: ProxyHarness) =>
    Promise.all(
      ["a.test", "b.test", "c.test"].flatMap((host) =>
        ["/", "/x"].map((path) => ask(httpPort, host, path)),
      ),
    );
  const [patched, port] = [await startProxyHarness(t), await freePort()];
  const routes = new Map<string, HostRoute[]>();
  let sent = noTable;
  for (let step = 0; step < 30; step += 1) {
    const [host, path] = [pick("a.test", "b.test", "*.test"), pick("/", "/x")];
    const route = { host, path, backend: pick(...backends) };
    const standby = { ...route, backend: defined(backends.find((each) => each !== route.backend)) };
    routes.set(
      host + path,
      pick<HostRoute[]>(
        [],
        [route],
        [{ ...route, options: { isInMaintenance: true } }],
        [standby, { ...route, options: { weight: 1 } }],
      ),
    );
    const hostRoutes = [...routes.values()].flat();
    const publishedPorts = pick<PublishedPort[]>(
      [],
      [{ port, appProtocol: pick("http", "tcp"), backend: route.backend }],
    );
    const metered = pick([], [{ service: route.backend.service }]);
    const next = {
      version: step + 1,
      table: indexTable(plan({ hostRoutes, publishedPorts, metered }), sent.table),
    };
    for (const part of diffTables(sent, next)) ok(await patched.engine.patch(part));
    sent = next;
    const fresh = await startProxyHarness(t);
    await fresh.route({ hostRoutes, metered });
    const label = `seed ${firstSeed}, step ${step}`;
    deepStrictEqual(await askHosts(patched), await askHosts(fresh), label);
    deepStrictEqual(
      await ask(port),
      publishedPorts[0]?.backend.endpoints[0]?.taskId ?? "closed",
      label,
    );
  }
});
