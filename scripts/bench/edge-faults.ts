// Measures the errors that clients see during rolling updates and a node's power loss.

import { setTimeout as sleep } from "node:timers/promises";
import { echoService, failureKinds, loadDuring, unrepeated } from "../../test/e2e/edge/load.ts";
import { neighbour } from "../../test/e2e/machines.ts";
import { numbers, untilService, up } from "./edge-rig.ts";
import { UnableToRun } from "./errors.ts";
import { limitCase, neverCase } from "./limit-case.ts";
import { image, type NamesRig, runOn } from "./names-rig.ts";
import { untilWorks } from "./orchestrate-sides.ts";
import type { Case } from "./report.ts";

const errorsMaxMs = 1_500;
/** Long enough for the node to be marked failed and its replica replaced. */
const aftermathMs = 12_000;
const socketLifeMs = 3_600_000;

/** Runs one update per round, with WebSockets that stay open until their replica closes them. */
export async function measureUpdates(rig: NamesRig): Promise<readonly Case[]> {
  const job = { through: numbers, ca: await serve(rig), socketLifeMs };
  const seen = await loadDuring(rig.machines, job, async () => {
    for (let version = 1; version <= rig.rounds; version += 1) {
      const fromMs = Date.now();
      await up(rig, "web", echoService(image, version));
      await untilService(rig, "web", ({ stopping }) => stopping === 0);
      rig.say(`update ${version}: ${Date.now() - fromMs} ms`);
    }
  });
  rig.say([`${seen.count} requests`, ...failureKinds(seen)].join("\n"));
  rig.say(`The slowest response took ${seen.longestMs} ms.`);
  rig.say(`WebSockets were closed with: ${seen.closings.join(", ")}`);
  return [
    neverCase("updates: failed requests and messages", seen.failures.length),
    neverCase("updates: WebSockets cut", seen.closings.filter((code) => code === 1006).length),
  ];
}

/** Powers off the third node while clients use the other two. Measured once. */
export async function measurePowerLoss(rig: NamesRig): Promise<readonly Case[]> {
  const { machines, seconds, signal } = rig;
  let lostAtMs = 0;
  const seen = await loadDuring(machines, { through: [1, 2], ca: await serve(rig) }, async () => {
    await sleep(seconds * 1_000, undefined, { signal });
    machines.cut(3);
    lostAtMs = Date.now();
    await machines.kill(3);
    await sleep(aftermathMs, undefined, { signal });
  });
  const { failures, longestMs } = seen;
  if (failures.length === 0) throw new UnableToRun("No request was in flight to the lost node.");
  rig.say([`${seen.count} requests`, ...failureKinds(seen)].join("\n"));
  const lastMs = Math.max(...failures.map(({ atMs, tookMs }) => atMs + tookMs)) - lostAtMs;
  const bound = { unit: "ms", limit: errorsMaxMs };
  return [
    limitCase("power-loss: until the last error", [lastMs], bound),
    limitCase("power-loss: slowest response", [longestMs], { ...bound, isBar: false }),
    neverCase("power-loss: GETs not retried", unrepeated(seen).length),
  ];
}

/** Deploys the echo service and returns the CA certificate for clients. */
async function serve(rig: NamesRig): Promise<string> {
  await up(rig, "web", echoService(image, 0));
  for (const number of numbers) {
    for (const host of ["web.test", "h2c.test"]) {
      const place = ["--resolve", `${host}:443:${rig.machines.address(number)}`, `https://${host}`];
      const argv = ["curl", "-ksSfm8", "--noproxy", "*", ...place];
      const ask = async () => void (await runOn(rig, neighbour.number, ...argv));
      await untilWorks(`m${number} does not serve ${host}`, ask, rig);
    }
  }
  return await runOn(rig, 1, rig.skein, "ca", "--pem");
}
