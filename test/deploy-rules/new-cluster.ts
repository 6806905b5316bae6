// What a cluster without a past makes of an input.

import { codeOf, messageOf } from "../../src/lib/index.ts";
import { type Observation, observe } from "./observe.ts";
import { Site } from "./site.ts";
import type { Version } from "./versions.ts";
import type { Way } from "./ways.ts";

const results = new Map<string, Promise<Observation | undefined>>();

/** Undefined if a new cluster refuses the version. */
export function observeVersion(way: Way, version: Version): Promise<Observation | undefined> {
  return results.getOrInsertComputed(JSON.stringify([way.name, version]), async () => {
    const observation = await observeNewCluster((site) =>
      way.connect(site).deploy(version, { user: "ann" }),
    );
    // Two clusters that run nothing would be equal too.
    const replica = `container shop/${version.name} #${version.replicas}`;
    if (observation?.has(`${replica} .image`) === false)
      throw new Error(`A new cluster lacks the ${replica}.`);
    return observation;
  });
}

/** Undefined if `deploy` is refused. */
export async function observeNewCluster(
  deploy: (site: Site) => Promise<void>,
): Promise<Observation | undefined> {
  await using site = await Site.start();
  if ((await findRefusal(deploy(site))) !== undefined) return undefined;
  await site.settle();
  return await observe(site.cluster);
}

/** Returns the message of a refusal. Other errors are bugs, and are thrown. */
export async function findRefusal(request: Promise<unknown>): Promise<string | undefined> {
  try {
    await request;
    return undefined;
  } catch (error) {
    if (!["usage", "invalid", "conflict", "forbidden", "not_found"].includes(codeOf(error) ?? ""))
      throw error;
    return messageOf(error);
  }
}
