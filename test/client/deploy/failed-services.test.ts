import t from "tap";
import type { DeployContext } from "../../../src/api/client/deploy-context.ts";
import { findFailedServices } from "../../../src/client/deploy/failed-services.ts";
import { parseValid } from "../../compose/parse.ts";

t.test(
  "up restarts a service with Compose's behavior once all its tasks have failed",
  async (t) => {
    const { services } = parseValid(`
x-behavior: compose
services:
  failed: {image: a}
  partly: {image: a, scale: 2}
  done: {image: a}
  new: {image: a}
  job: {image: a, deploy: {mode: replicated-job}}
  own: {image: a, restart: "no", x-behavior: skein}
`);
    const statuses = {
      failed: ["failed"],
      partly: ["failed", "running"],
      done: ["completed"],
      job: ["failed"],
      own: ["failed"],
    };
    const tasks = Object.entries(statuses).flatMap(([service, all]) =>
      all.map((status) => ({ service, status, desired: "running" })),
    );
    const client = { call: async () => tasks } as unknown as DeployContext["client"];
    const { signal } = new AbortController();
    t.strictSame(await findFailedServices({ client, signal }, services), ["failed"]);
  },
);
