// The three rules of a deploy, for sequences that few seeds draw.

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

const withoutApi: Version = { ...spring, api: undefined };
const rollback: Step = { kind: "rollback", user: "bob", distance: 0 };

const sequences: Record<string, readonly Step[]> = {
  "a certificate follows a failure": [
    deploy(spring),
    deploy(failing),
    { kind: "restore" },
    deploy(spring),
  ],
  "a certificate follows the repair of a failure": [
    deploy(spring),
    deploy(failing),
    deploy({ ...summer, api: 2 }),
  ],
  "a certificate follows a rollback": [
    deploy(spring),
    deploy({ ...summer, api: 2 }),
    rollback,
    deploy(spring),
  ],
  "a service that a rollback returned goes again": [
    deploy(spring),
    deploy(withoutApi),
    rollback,
    deploy(withoutApi),
  ],
  "it also goes after a restore": [
    deploy(spring),
    deploy({ ...withoutApi, release: 2 }),
    rollback,
    { kind: "restore" },
    deploy({ ...withoutApi, release: 2 }),
  ],
};
for (const way of ways.filter(({ hasReleases }) => hasReleases))
  for (const [name, steps] of Object.entries(sequences))
    t.test(`by ${way.name}, ${name}`, async (t) => {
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
