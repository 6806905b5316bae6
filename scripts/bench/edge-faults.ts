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
/** Until the machine is given up, and its replica replaced. */
const aftermathMs = 12_000;
const socketLifeMs = 3_600_000;

/** An update a round, with WebSockets that last until their replica closes them. */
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
  rig.say(`The slowest answer took ${seen.longestMs} ms.`);
  rig.say(`WebSockets were closed with: ${seen.closings.join(", ")}`);
  return [
    neverCase("updates: failed requests and messages", seen.failures.length),
    neverCase("updates: WebSockets cut", seen.closings.filter((code) => code === 1006).length),
  ];
}

/** Of the third machine, while the other two are asked. Measured once. */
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
  if (failures.length === 0) throw new UnableToRun("Nothing was under way to the lost machine.");
  rig.say([`${seen.count} requests`, ...failureKinds(seen)].join("\n"));
  const lastMs = Math.max(...failures.map(({ atMs, tookMs }) => atMs + tookMs)) - lostAtMs;
  const bound = { unit: "ms", limit: errorsMaxMs };
  return [
    limitCase("power-loss: until the last error", [lastMs], bound),
    limitCase("power-loss: slowest answer", [longestMs], { ...bound, isBar: false }),
    neverCase("power-loss: GETs not sent again", unrepeated(seen).length),
  ];
}

/** Gives the certificate by which clients trust it. */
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
