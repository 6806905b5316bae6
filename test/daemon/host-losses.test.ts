import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { watchEngineNetwork } from "../../src/features/diagnostics/network/io/engine-network-watch.ts";
import { watchDataDirectory } from "../../src/node/identity/data-watch.ts";
import { matchWhole } from "../match-whole.ts";
import { reportEntry, taskStatus } from "../model/state/reports.ts";
import { virtualCluster } from "./virtual-cluster.ts";

t.test("deleted keys are restored; a deleted socket or Raft log raises a warning", async (t) => {
  const { open, clock } = virtualCluster(t, "a");
  const node = await open("a");
  const { data, log, apiSocket, remoteApiSocket, clientsSocket, relaySocket, bulkSocket } =
    node.paths;
  mkdirSync(log);
  const segment = join(log, "0000000001-0123abcd.log");
  for (const file of [segment, apiSocket, remoteApiSocket, clientsSocket, relaySocket, bulkSocket])
    writeFileSync(file, "");
  const { warnings } = watchDataDirectory(node);
  const remove = async (...files: readonly string[]) => {
    for (const file of files) rmSync(file);
    await clock.advance(20_000);
  };
  const keys = ["identity.key", "credentials.json", "cluster-key.json"].map((name) =>
    join(data, name),
  );
  const before = keys.map((file) => readFileSync(file));
  await remove(...keys);
  t.strictSame(
    keys.map((file) => readFileSync(file)),
    before,
  );
  t.strictSame(warnings(), []);

  await remove(clientsSocket);
  matchWhole(t, warnings(), [{ reason: "node_files_missing", message: /clients\.sock is gone/ }]);
  await remove(segment, ...keys);
  matchWhole(t, warnings(), [{ reason: "node_files_missing", message: /Raft log/ }]);
  t.notOk(readdirSync(data).includes("identity.key"), "no identity is restored without its log");
});

t.test("a lost part of the engine's network raises a warning until it is restored", async (t) => {
  const { open, clock, observations } = virtualCluster(t, "a");
  const present = { bridge: true, "IP forwarding": false, "masquerade rule": true };
  const warnings = watchEngineNetwork(await open("a"), async () => present);
  const tasks = [taskStatus({ network: { address: "172.17.0.2", tcp: [], udp: [] } })];
  observations.set({ ...observations.get(), reports: new Map([reportEntry("a", { tasks })]) });
  await clock.advance(70_000);
  t.strictSame(warnings(), [], "a part that never existed raises none");
  present["masquerade rule"] = false;
  await clock.advance(70_000);
  matchWhole(t, warnings(), [{ reason: "engine_network_broken", message: /masquerade rule/ }]);
  present["masquerade rule"] = true;
  await clock.advance(70_000);
  t.strictSame(warnings(), []);
});
