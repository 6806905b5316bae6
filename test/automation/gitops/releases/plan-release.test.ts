import t from "tap";
import { checkSoleSource } from "../../../../src/automation/gitops/releases/io/adoption.ts";
import type { ReleaseSync } from "../../../../src/automation/gitops/releases/io/release-sync.ts";
import { planRelease } from "../../../../src/automation/gitops/releases/plan-release.ts";
import type { Revision } from "../../../../src/automation/gitops/releases/revisions.ts";
import { SyncedCluster } from "../sync/synced-cluster.ts";

const origin = { name: "shop", generation: 1, term: 1, inputs: "same" };
const installed: Revision = {
  namespace: "shop",
  release: "shop",
  number: 1,
  status: "deployed",
  createdAtMs: 0,
  version: 1,
  origin,
  isInterrupted: false,
  signature: undefined,
};

/** The plan for a source that has applied nothing, and a release with these revisions. */
function plan(revisions: readonly Partial<Revision>[], isRequested = false) {
  const history = revisions.map((fields, i) => ({ ...installed, number: i + 1, ...fields }));
  return planRelease({
    history,
    release: "shop",
    inputs: "same",
    inventory: undefined,
    isRequested,
  });
}

t.test("Helm does not run beside a user's, or repeat a failure unless asked", async (t) => {
  t.equal(plan([{}, { status: "pending-upgrade", origin: undefined }], true).kind, "busy");
  t.equal(plan([{}, { status: "failed" }]).kind, "failed");
  t.has(plan([{}, { status: "failed" }], true), { kind: "upgrade", number: 3 });
});

t.test("only an interrupted revision of the same inputs is resumed", async (t) => {
  const interrupted = { status: "failed", isInterrupted: true };
  t.has(plan([{}, interrupted]), { number: 2, resumes: true });
  t.has(plan([{}, { ...interrupted, origin: { ...origin, inputs: "other" } }]), {
    number: 3,
    resumes: false,
  });
});

t.test("a user's revision is neither replaced nor passed over", async (t) => {
  t.strictSame(plan([{ status: "failed", origin: undefined }]), {
    kind: "upgrade",
    number: 2,
    resumes: false,
  });
  t.has(plan([{}, { origin: undefined }]), { kind: "upgrade", number: 3 });
});

t.test("a release belongs to one source", async (t) => {
  await using shop = await SyncedCluster.start();
  shop.kube.sync();
  const check = (name: string) => {
    const sync = { kubernetes: shop.kube.deps, name: installed, request: { source: { name } } };
    checkSoleSource(sync as unknown as ReleaseSync, [installed]);
  };
  t.doesNotThrow(() => check("shop"));
  t.throws(() => check("other"), /belongs to the source shop/);
});
