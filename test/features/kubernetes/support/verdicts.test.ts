import t from "tap";
import { Findings } from "../../../../src/features/kubernetes/findings.ts";
import { checkSupport } from "../../../../src/features/kubernetes/support/check-support.ts";
import { verdicts } from "../../../../src/features/kubernetes/support/verdicts.ts";
import { KubeHarness } from "../harness.ts";
import { findReachableFields } from "./reachable-fields.ts";

t.test(
  "every reachable field of a stored kind has a verdict, and no other field has",
  async (t) => {
    await using harness = await KubeHarness.start();
    const fields = findReachableFields(harness.resources);
    t.strictSame(
      [...fields.keys()].filter((key) => !fields.get(key)?.verdict),
      [],
      "missing",
    );
    t.strictSame(
      Object.keys(verdicts).filter((key) => !fields.has(key)),
      [],
      "stale",
    );
  },
);

function check(spec: object) {
  const findings = new Findings();
  const pod = { apiVersion: "v1", kind: "Pod", spec };
  checkSupport({ group: "", version: "v1", kind: "Pod" }, pod, findings);
  return {
    refused: findings.errors.map(({ field }) => field),
    warned: [...findings.warnings].map((warning) => warning.split(":")[0]),
  };
}

t.test("checkSupport passes empty and default values", async (t) => {
  const spec = {
    schedulerName: "default-scheduler",
    hostUsers: true,
    resourceClaims: [],
    securityContext: { windowsOptions: {} },
  };
  t.strictSame(check(spec), { refused: [], warned: [] });
});

t.test(
  "checkSupport reports paths, also for a false or empty value that has a meaning",
  async (t) => {
    t.strictSame(
      check({ schedulerName: "other", hostUsers: false, volumes: [{ name: "data", csi: {} }] }),
      {
        refused: ["spec.hostUsers", "spec.volumes[0].csi"],
        warned: ["spec.schedulerName"],
      },
    );
  },
);
