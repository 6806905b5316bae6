// Runs the oldest and the newest supported keepalived, in a network namespace of this process.

import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, realpathSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import t, { type Test } from "tap";
import {
  versionEnds,
  versionedToolPath,
  versionedToolsMissing,
} from "../../../scripts/versioned-tools.ts";
import { Keepalived } from "../../../src/features/public-address/io/keepalived.ts";
import type { VrrpRank } from "../../../src/features/public-address/vrrp-rank.ts";
import { addressAddedTarget } from "../../../src/proxy/readiness.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { until } from "../../until.ts";

const address = "192.0.2.100";
const source = "192.0.2.1";
const options = { signal: new AbortController().signal };
const originalPath = process.env["PATH"];
const setUpNetwork = `ip link set lo up
  ip link add eth0 up type veth peer name uplink
  ip link set uplink up
  ip address add ${source}/24 dev eth0
  exec "$@"`;

const canIsolate = spawnSync("unshare", ["--net", "ip", "link"]).status === 0;
if (canIsolate && process.env["SKEIN_OWN_NETWORK"] === undefined) {
  const self = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const argv = ["unshare", "--net", "sh", "-ec", setUpNetwork, "sh", ...self];
  process.execve?.("/usr/bin/unshare", argv, { ...process.env, SKEIN_OWN_NETWORK: "1" });
}
const notIsolated = process.env["SKEIN_OWN_NETWORK"] === undefined && "needs root and ip";

function holdsAddress(): boolean {
  return execFileSync("ip", ["address", "show", "to", address]).length > 0;
}

/** Starts keepalived beside a proxy that is ready. `prelude` runs first, in keepalived's directory. */
async function startHolder(t: Test, program: string, prelude = "") {
  const directory = shortDirectory(t);
  const paths = { keepalived: join(directory, "run"), keepalivedLog: join(directory, "log") };
  const launcher = `#!/bin/sh -e\ncd ${paths.keepalived}\n${prelude}\nexec ${program} "$@"\n`;
  writeFileSync(join(directory, "keepalived"), launcher, { mode: 0o755 });
  process.env["PATH"] = `${directory}:${originalPath}`;

  const proxy = { readiness: "ready", targets: new Set<string | undefined>() };
  const server = createServer((request, response) => {
    proxy.targets.add(request.url);
    response.end(`${proxy.readiness}\n`);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const settings = {
    address,
    source,
    peers: ["192.0.2.2"],
    priority: 200,
    preempts: false,
    device: "eth0",
    sourceDevice: "eth0",
    holdsWhileDrained: false,
    proxy: { host: "127.0.0.1", port: (server.address() as AddressInfo).port },
  };
  const keepalived = new Keepalived(paths);
  t.teardown(async () => {
    await keepalived.stop(options);
    server.close();
  });
  await keepalived.start(settings, options);
  const readLog = () => readFileSync(paths.keepalivedLog, "utf8");
  const waitFor = (what: string, probe: () => boolean) =>
    until(what, probe, { timeoutMs: 20_000, describe: readLog });
  await waitFor("the host takes the address", holdsAddress);
  const update = (rank?: VrrpRank) => keepalived.update({ ...settings, ...rank });
  return { proxy, readLog, waitFor, update };
}

for (const end of versionEnds) {
  const skip = notIsolated || (versionedToolsMissing(end) ?? false);
  const program = versionedToolPath(end, "keepalived");

  t.test(`the ${end} keepalived holds the address only while ready`, { skip }, async (t) => {
    const { proxy, readLog, waitFor } = await startHolder(t, program);
    await waitFor("the proxy hears of the address", () => proxy.targets.has(addressAddedTarget));
    proxy.readiness = "drained";
    await waitFor("the address leaves", () => !holdsAddress());
    proxy.readiness = "ready";
    await waitFor("the address returns", holdsAddress);
    t.notMatch(readLog(), /unknown|invalid|deprecated|disabling/i, "it accepts every setting");
  });

  t.test(`the ${end} keepalived keeps the address when its rank changes`, { skip }, async (t) => {
    const { proxy, readLog, waitFor, update } = await startHolder(t, program);
    for (const rank of [
      { priority: 1, preempts: true },
      { priority: 200, preempts: false },
    ]) {
      const logLength = readLog().length;
      update(rank);
      await waitFor("keepalived reloads", () => readLog().slice(logLength).includes("Reloading"));
      proxy.targets.clear();
      await waitFor("the check runs", () => proxy.targets.size > 0);
    }
    t.notMatch(readLog(), /Entering MASTER.*Entering/s);
    t.notMatch(readLog(), /unknown|invalid|deprecated|disabling/i, "it accepts every setting");
  });

  t.test(`the ${end} keepalived needs the host's own address`, { skip }, async (t) => {
    const { waitFor } = await startHolder(t, program);
    execFileSync("ip", ["address", "del", `${source}/24`, "dev", "eth0"]);
    await waitFor("the address leaves", () => !holdsAddress());
    execFileSync("ip", ["address", "add", `${source}/24`, "dev", "eth0"]);
    await t.resolves(waitFor("the address returns", holdsAddress));
  });

  t.test(`the ${end} keepalived that 0.4 started gets the check`, { skip }, async (t) => {
    const useLinkedBash = `sed -i 's|${realpathSync("/bin/bash")}|/bin/bash|g' keepalived.conf applied.json`;
    const { proxy, readLog, waitFor, update } = await startHolder(t, program, useLinkedBash);
    update();
    await waitFor("keepalived reloads", () => readLog().includes("Reloading"));
    proxy.targets.clear();
    await waitFor("the check runs", () => proxy.targets.size > 0);
    t.notMatch(readLog(), /Entering MASTER.*Entering/s, "the holder keeps the address");
    proxy.readiness = "drained";
    await waitFor("the address leaves", () => !holdsAddress());
  });
}
