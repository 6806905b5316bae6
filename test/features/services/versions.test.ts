import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import t from "tap";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import { endpoints } from "../../../src/api/contract/io/route-index.ts";
import type { RouteName } from "../../../src/api/contract/routes.ts";
import type { Handlers } from "../../../src/api/server/handler.ts";
import { startApiServer } from "../../../src/api/server/io/server.ts";
import { adaptToClusterVersion } from "../../../src/features/services/adapt-to-cluster-version.ts";
import { backupHandlers } from "../../../src/features/services/backup-handlers.ts";
import { adaptToDaemon } from "../../../src/features/services/io/deploy/adapt-to-daemon.ts";
import { serviceHandlers } from "../../../src/features/services/service-handlers.ts";
import { silentLogger } from "../../../src/lib/index.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import { clusterOf } from "../../builders.ts";
import { serviceView } from "../../cli/views.ts";
import { parseValid, web, webFile } from "../../compose/parse.ts";
import { reportEntry } from "../../model/state/reports.ts";
import { sessionOfDaemon } from "./older-daemon.ts";

function servicesOf(lines: string) {
  const networks = "networks: {proxy: {external: true}, back: {internal: true}}";
  return parseValid(`${webFile(lines)}  db: {image: db}\n${networks}`).services;
}

const withDiscovery = servicesOf("container_name: front\nnetworks: [default, proxy]");
const withNewerSettings = [
  "networks: [proxy]",
  "networks: [default, back]",
  "x-network: {allow: []}",
  "network_mode: none",
  "network_mode: host",
  "ports: ['53:53/udp']",
  "post_start: [{command: ready}]",
].map(servicesOf);

t.test(
  "a partly upgraded cluster drops service discovery settings, and rejects other new ones",
  async (t) => {
    const reports = new Map([
      reportEntry("n1", { rules: 6 }),
      reportEntry("n2", { skeinVersion: "0.1.0" }),
    ]);
    const atVersion = (clusterVersion: number) => ({
      state: { ...clusterOf("n1", "n2"), rules: clusterVersion },
      observations: { ...noObservations, reports },
    });
    const message = /Upgrade first: n2 \(0\.1\.0\)\.$/;
    const { specs, notices } = adaptToClusterVersion(withDiscovery, atVersion(1));
    t.strictSame(specs, servicesOf(""));
    t.match(notices[0], message);
    t.strictSame(adaptToClusterVersion(specs, atVersion(1)).notices, []);
    for (const each of withNewerSettings) {
      t.throws(() => adaptToClusterVersion(each, atVersion(2)), { code: "conflict", message });
      t.strictSame(adaptToClusterVersion(each, atVersion(6)), { specs: each, notices: [] });
    }
  },
);

t.test(
  "for a 0.1 daemon, the client drops service discovery settings and rejects other new ones",
  async (t) => {
    const notes: string[] = [];
    const sessionWith = (version: string) => sessionOfDaemon(version, notes);
    t.strictSame(await adaptToDaemon(sessionWith("0.10.0"), withDiscovery), withDiscovery);
    t.strictSame(await adaptToDaemon(sessionWith("0.1.0"), withDiscovery), servicesOf(""));
    t.match(
      notes.join(""),
      /^warning: .* runs Skein 0\.1\.0, so networks and service discovery are ignored.*\n$/,
    );
    for (const each of withNewerSettings) {
      await t.rejects(adaptToDaemon(sessionWith("0.1.0"), each), {
        message: /Upgrade all nodes/,
      });
    }
  },
);

t.test("the client names a setting that the daemon's release lacks", async (t) => {
  const allowList = servicesOf("x-ingress: [{host: a.test, port: 80, allow: [10.0.0.0/8]}]");
  await t.rejects(adaptToDaemon(sessionOfDaemon("0.3.2"), allowList), {
    message:
      /^An address allow-list .* is not supported: .* runs Skein 0\.3\.2\. Upgrade all nodes/,
  });
  t.strictSame(await adaptToDaemon(sessionOfDaemon("0.4.0"), allowList), allowList);
});

t.test("a 0.1 client receives no field that it would reject", async (t) => {
  const spec = web("network_mode: host\ncontainer_name: a\nx-healthcheck: {http: ':80/', host: b}");
  const view = serviceView({ spec });
  const services = [web("x-healthcheck: {http: ':80/'}")];
  const handlers = {
    listServices: { ...serviceHandlers.listServices, handle: async () => [view] },
    backup: { ...backupHandlers.backup, handle: async () => ({ services }) },
    getService: { ...serviceHandlers.getService, handle: async () => view },
    watchServices: { ...serviceHandlers.watchServices, handle: () => Readable.from([[view]]) },
  } as unknown as Handlers;
  const directory = mkdtempSync(join(tmpdir(), "skein-versions-"));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const socketPath = join(directory, "api.sock");
  await using _server = await startApiServer({ handlers, socketPath, logger: silentLogger });
  const known = web("x-healthcheck: {http: ':80/'}\ndeploy: {update_config: {order: stop-first}}");
  const request = async (route: RouteName) => {
    const path = endpoints[route].path.replaceAll(":", "");
    const [response] = await once(get({ socketPath, path }), "response");
    return JSON.parse(await text(response));
  };
  for (const route of ["listServices", "getService", "watchServices"] as const) {
    t.strictSame([await request(route)].flat()[0].spec, known, route);
  }
  t.strictSame(await request("backup"), { services });
  services.push(spec);
  t.match(await request("backup"), { detail: /default\/web .* Upgrade this client/ });
  const client = createApiClient(socketTransport(socketPath));
  const [whole] = await client.call("listServices", { signal: new AbortController().signal });
  t.strictSame(whole?.spec, spec);
});
