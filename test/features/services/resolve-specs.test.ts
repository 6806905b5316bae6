// What a deploy stores for an unchanged file, during and after the upgrade from 0.6.

import t from "tap";
import type { DeployContext } from "../../../src/api/client/deploy-context.ts";
import { adaptToDaemon } from "../../../src/client/deploy/prepare.ts";
import { type ResolveDeps, resolveSpecs } from "../../../src/features/services/resolve-specs.ts";
import { maxClusterVersion, noObservations } from "../../../src/model/state/index.ts";
import { clusterOf } from "../../builders.ts";
import { parseValid } from "../../compose/parse.ts";

const { signal } = new AbortController();
const manifest = parseValid(`name: shop
services:
  web:
    image: web:1
    volumes: [static:/www]
    mem_reservation: 1g
    deploy: {mode: global, update_config: {order: start-first}}
    pre_start: [{command: build}]
volumes: {static: {}}`);

async function resolveAt(rules: number) {
  const facts = { state: { ...clusterOf("n1"), rules }, observations: noObservations };
  const deps: ResolveDeps = {
    facts: () => facts as ReturnType<ResolveDeps["facts"]>,
    pinImage: async () => undefined,
    isPortTaken: async () => false,
  };
  const specs = await resolveSpecs(deps, manifest.services, { signal, isDryRun: false });
  return specs.map(({ mode, update }) => [mode.kind, update.waitsForRoom]);
}

t.test("a written order and a step per node are stored once all nodes know them", async (t) => {
  t.strictSame(await resolveAt(10), [
    ["global", undefined],
    ["replicated-job", undefined],
  ]);
  t.strictSame(await resolveAt(maxClusterVersion), [
    ["global", true],
    ["global-job", undefined],
  ]);
});

t.test("a daemon of 0.6 is not sent the written order", async (t) => {
  const sendTo = async (version: string) => {
    const context = { client: { call: async () => ({ version }) }, signal };
    const { services } = await adaptToDaemon(context as unknown as DeployContext, manifest);
    return services[0]?.update.waitsForRoom;
  };
  t.strictSame([await sendTo("0.6.0"), await sendTo("0.7.0")], [undefined, true]);
});
