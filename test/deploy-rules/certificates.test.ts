// The secret of a certificate changes with its deploy, although no spec names its version.

import t from "tap";
import { seededRandom } from "../../src/lib/index.ts";
import { findViolation } from "./find-violation.ts";
import { observe } from "./observe.ts";
import { Site } from "./site.ts";
import type { Step } from "./steps.ts";
import { drawPool, type Version, withFault } from "./versions.ts";
import { ways } from "./ways.ts";
import { Workstation } from "./workstation.ts";

const [usual] = drawPool({ ...seededRandom(1), next: () => 0 }, 1);
const spring = { ...usual, api: 1, certificate: "spring" } as Version;
const summer: Version = { ...spring, certificate: "summer" };
const deploy = (version: Version): Step => ({ kind: "deploy", version, user: "ann" });
const failing = withFault(summer, "api crashes");

const sequences: Record<string, readonly Step[]> = {
  "a failure": [deploy(spring), deploy(failing), { kind: "restore" }, deploy(spring)],
  "the repair of a failure": [deploy(spring), deploy(failing), deploy({ ...summer, api: 2 })],
  "a rollback": [
    deploy(spring),
    deploy({ ...summer, api: 2 }),
    { kind: "rollback", user: "bob", distance: 0 },
    deploy(spring),
  ],
};
for (const way of ways.filter(({ hasReleases }) => hasReleases))
  for (const [name, steps] of Object.entries(sequences))
    t.test(`by ${way.name}, a certificate follows ${name}`, async (t) => {
      t.equal((await findViolation({ way, steps }))?.message, undefined);
    });

for (const rules of [10, 11])
  t.test(
    `a deploy of only a new certificate takes effect in cluster version ${rules}`,
    async (t) => {
      await using site = await Site.start(rules);
      const computer = new Workstation(site, "bob");
      for (const version of [spring, summer]) {
        await computer.up(version);
        await site.settle();
        const seen = await observe(site.cluster);
        t.equal(seen.get("certificate shop_pem "), JSON.stringify(version.certificate));
      }
    },
  );
