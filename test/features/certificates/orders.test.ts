import t from "tap";
import { importWithEdit, type SourceEdit } from "../../../sim/planted-source.ts";
import { messageOf } from "../../../src/lib/index.ts";
import { perTier } from "../../tier.ts";
import * as world from "./sim-world.ts";

async function firstFailure({ runOrders }: typeof world, seeds: number) {
  for (let seed = 1; seed <= seeds; seed++) {
    const failure = await runOrders(seed).then(() => undefined, messageOf);
    if (failure !== undefined) return `seed ${seed}: ${failure}`;
  }
  return undefined;
}

t.test(
  "across leader changes, a host name is never ordered twice and gets its certificate",
  async (t) => {
    t.equal(await firstFailure(world, perTier({ gate: 10, full: 60, long: 3_000 })), undefined);
  },
);

const bugs: Readonly<Record<string, SourceEdit & { readonly symptom?: RegExp }>> = {
  "a former leader may still write": {
    file: "model/state/fsm/apply-https.ts",
    find: "getStoredHost(state, host).version !== seen",
    replace: "false",
  },
  "an in-flight order is not awaited": {
    file: "features/certificates/order.ts",
    find: "2 * issuerTimeoutMs",
    replace: "0",
  },
  "a leader orders however late the commit returned": {
    file: "features/certificates/order.ts",
    find: "clock.monotonic() - startedAtMs >= issuerTimeoutMs",
    replace: "false",
  },
  "an order is forgotten when the issuer is unreachable": {
    file: "model/state/certificates/schedule.ts",
    find: "isOrderOver ? withoutOrder",
    replace: "true ? withoutOrder",
  },
  "a second request replaces the account key that the issuer is being given": {
    file: "model/state/fsm/apply-https.ts",
    find: "...(nextAccount && { nextAccount }),",
    replace: "",
    symptom: /account key is lost/,
  },
  "a renewal window is applied to the next certificate": {
    file: "features/certificates/renewal-info-loop.ts",
    find: "certificate?.chainPem !== chainPem",
    replace: "certificate === undefined",
  },
  "a renewal window that moves forward is ignored": {
    file: "features/certificates/renewal-info-loop.ts",
    find: "chosenMs <= endMs",
    replace: "Number.isFinite(chosenMs)",
    symptom: /no certificate/,
  },
};

for (const [name, edit] of Object.entries(bugs)) {
  t.test(`the simulation detects an injected bug: ${name}`, async (t) => {
    const url = new URL("./sim-world.ts", import.meta.url);
    const broken = await importWithEdit(url, edit, /\/certificates\/|apply-https/);
    const failure = await firstFailure(broken as typeof world, 200);
    t.match(failure, edit.symptom ?? /two orders/, String(failure));
  });
}
